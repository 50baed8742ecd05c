package pebblekv

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/varve-db/varve/kv"
)

// batchBytesMax bounds one batch: Pebble cannot hold 4 GiB, and a batch is
// copied into the log in one piece.
const batchBytesMax = 1 << 30

// Apply makes batch visible and, with kv.Sync, durable. Concurrent calls share
// one fsync.
func (s *Store) Apply(batch *kv.Batch, durability kv.Durability) error {
	if err := s.enter("apply batch"); err != nil {
		return err
	}
	defer s.leave()
	if s.options.ReadOnly {
		return errors.New("apply batch: the store is open for reading only")
	}
	size, err := weigh(batch)
	if err != nil {
		return fmt.Errorf("apply batch: %w", err)
	}
	s.space.flying.Add(size)
	defer s.space.flying.Add(-size)
	if err := s.space.admit(size, batch); err != nil {
		return fmt.Errorf("apply batch: %w", err)
	}
	err = s.commit(batch, size, durability)
	if batch.Relieves() {
		s.reclaimer.deleted.Store(true)
	}
	if err == nil {
		s.markDeletedValues(batch)
	}
	return wrap("apply batch", err)
}

// weigh returns the bytes of batch, with what the log adds, roughly.
func weigh(batch *kv.Batch) (size int64, err error) {
	for _, op := range batch.Ops() {
		if op.Kind == kv.OpDeleteRange && len(op.Value) == 0 {
			return 0, errors.New("a range deletion has no upper bound")
		}
		size += int64(len(op.Key) + len(op.Value) + 16)
	}
	if size > batchBytesMax {
		return 0, fmt.Errorf("it has %d bytes, more than %d", size, batchBytesMax)
	}
	return size, nil
}

func (s *Store) commit(batch *kv.Batch, size int64, durability kv.Durability) error {
	b := s.db.NewBatchWithSize(int(size)+64, pebble.WithMaxRetainedSizeBytes(4<<20))
	for _, op := range batch.Ops() {
		var err error
		switch op.Kind {
		case kv.OpSet:
			err = b.Set(op.Key, op.Value, nil)
		case kv.OpDelete:
			err = b.Delete(op.Key, nil)
		case kv.OpDeleteRange:
			if bytes.Compare(op.Key, op.Value) < 0 {
				err = b.DeleteRange(op.Key, op.Value, nil)
			}
		}
		if err != nil {
			return errors.Join(err, b.Close())
		}
	}
	options := pebble.NoSync
	if durability == kv.Sync && s.options.SyncInterval == 0 {
		options = pebble.Sync
	}
	if err := b.Commit(options); err != nil {
		return errors.Join(err, b.Close())
	}
	if durability == kv.Sync && s.options.SyncInterval > 0 {
		s.syncLoop.dirty.Store(true)
	}
	s.events.commits.Add(1)
	s.events.commitBytes.Add(uint64(size))
	return b.Close()
}

// SyncLog makes all that was applied before durable. With Options.SyncInterval
// the store calls it itself; a caller of kv.NoSync may.
func (s *Store) SyncLog() error {
	if err := s.enter("sync log"); err != nil {
		return err
	}
	defer s.leave()
	return wrap("sync log", s.db.LogData(nil, pebble.Sync))
}

// syncBefore makes durable what waits for the interval to pass. Whatever becomes
// durable by itself, past the log, comes after it: rows must not go while a crash
// can still take back the batch that put others in their place.
func (s *Store) syncBefore() error {
	if s.options.SyncInterval == 0 {
		return nil
	}
	return s.db.LogData(nil, pebble.Sync)
}

// syncLoop fsyncs the log every interval in which something was written.
type syncLoop struct {
	dirty atomic.Bool // set behind the commit of a batch, cleared before the fsync
	end   chan struct{}
	done  sync.WaitGroup
}

func (l *syncLoop) start(s *Store) {
	l.end = make(chan struct{})
	l.done.Go(func() {
		ticker := time.NewTicker(s.options.SyncInterval)
		defer ticker.Stop()
		for {
			select {
			case <-l.end:
				return
			case <-ticker.C:
			}
			if l.dirty.Swap(false) {
				// A failed fsync never comes back from here: see events.Fatalf.
				if err := s.db.LogData(nil, pebble.Sync); err != nil {
					s.events.fail(fmt.Errorf("sync log: %w", err))
				}
			}
		}
	})
}

// stop ends the loop. Closing the engine makes durable what is left.
func (l *syncLoop) stop() {
	if l.end != nil {
		close(l.end)
		l.done.Wait()
	}
}
