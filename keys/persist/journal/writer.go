package journal

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/varve-db/varve/kv"
)

// keptBytesMax bounds the buffers that a Writer keeps between records.
const keptBytesMax = 4 << 20

// Position counts the calls of Append. Everything up to position 0 is synced.
type Position uint64

// Target takes the rows of a Writer.
type Target interface {
	// Write commits a batch, which is empty if only empty data was appended. After kv.ErrFull
	// the Writer tries again later; any other error ends it.
	Write(b *kv.Batch) error
	// Sync makes all earlier batches durable.
	Sync() error
}

// Writer appends to the log. It has no goroutine:
//
//  1. Append adds data to a buffer, in the order of the callers' own lock.
//  2. The first caller of Write commits the whole buffer as one record. Others wait for it.
//  3. The first caller of Sync writes, then syncs. Writes go on meanwhile.
type Writer struct {
	target Target
	bytes  atomic.Int64
	next   atomic.Uint64 // the number of the next row

	mu              sync.Mutex
	pending         []byte
	stamp           int64
	appended        Position
	offered         Position // Nothing behind it can have reached the target.
	written, synced stage
	crowd           crowd
	err             error

	// These belong to the goroutine that made written busy.
	spare, key, value []byte
	batch             kv.Batch
}

// stage is a step that one goroutine takes for all who wait.
type stage struct {
	reached atomic.Uint64
	busy    bool
	changed sync.Cond
}

// NewWriter returns a Writer whose first row has the number next, which is above 0.
func NewWriter(target Target, next uint64) *Writer {
	w := &Writer{target: target}
	w.next.Store(next)
	w.written.changed.L, w.synced.changed.L = &w.mu, &w.mu
	return w
}

// Append adds data, which is never split between records, and returns its position.
func (w *Writer) Append(data []byte, stamp int64) Position {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err == nil {
		w.pending, w.stamp = append(w.pending, data...), stamp
	}
	return w.advanceLocked()
}

// Adopt is Append for a buffer that the caller gives up. A large one is not copied.
func (w *Writer) Adopt(data []byte, stamp int64) Position {
	if len(data) <= keptBytesMax {
		return w.Append(data, stamp)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err == nil {
		w.pending = slices.Insert(data, 0, w.pending...)
		w.stamp = stamp
	}
	return w.advanceLocked()
}

func (w *Writer) advanceLocked() Position {
	w.appended++
	if !w.written.busy { // somebody may have waited for this position before it existed
		w.written.changed.Broadcast()
	}
	if !w.synced.busy {
		w.synced.changed.Broadcast()
	}
	return w.appended
}

// Appended returns the last position.
func (w *Writer) Appended() Position {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.appended
}

// Written returns the position up to which the target has the data.
func (w *Writer) Written() Position { return Position(w.written.reached.Load()) }

// Synced returns the position up to which the data is durable.
func (w *Writer) Synced() Position { return Position(w.synced.reached.Load()) }

// Dropped reports whether the Writer has ended, and the data at p is surely not in the log.
func (w *Writer) Dropped(p Position) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err != nil && p > w.offered
}

// NextRow returns the number behind those of all rows written.
func (w *Writer) NextRow() uint64 { return w.next.Load() }

// Bytes returns the size of all rows written, counted like Segment.Bytes.
func (w *Writer) Bytes() int64 { return w.bytes.Load() }

// Write returns once the target has the data up to p.
func (w *Writer) Write(p Position) error { return w.reach(&w.written, p, (*Writer).write) }

// Sync returns once the data up to p is durable.
func (w *Writer) Sync(p Position) error { return w.reach(&w.synced, p, (*Writer).sync) }

// Close fails all waiters with cause, and returns when the target is no longer in use.
func (w *Writer) Close(cause error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failLocked(cause)
	for _, s := range []*stage{&w.written, &w.synced} {
		for s.busy {
			s.changed.Wait()
		}
	}
}

func (w *Writer) reach(s *stage, p Position, step func(*Writer) (Position, error)) error {
	if Position(s.reached.Load()) >= p {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if s == &w.written {
		w.crowd.join(p)
	}
	for Position(s.reached.Load()) < p {
		if w.err != nil {
			return w.err
		}
		if s.busy || w.appended < p {
			s.changed.Wait()
			continue
		}
		s.busy = true
		w.mu.Unlock()
		reached, err := step(w)
		w.mu.Lock()
		s.busy = false
		if s == &w.written {
			w.crowd.release()
		}
		s.changed.Broadcast()
		if err != nil {
			if !errors.Is(err, kv.ErrFull) {
				w.failLocked(err)
			}
			return err
		}
		s.reached.Store(uint64(reached))
	}
	return nil
}

func (w *Writer) failLocked(cause error) {
	if w.err == nil {
		w.err = cause
	}
	w.written.changed.Broadcast()
	w.synced.changed.Broadcast()
}

func (w *Writer) sync() (Position, error) {
	if err := w.Write(w.Appended()); err != nil {
		return 0, err
	}
	reached := w.Written()
	if err := w.target.Sync(); err != nil {
		return 0, fmt.Errorf("sync the log: %w", err)
	}
	return reached, nil
}

func (w *Writer) write() (Position, error) {
	w.mu.Lock()
	w.gatherLocked()
	if w.err != nil { // Close came meanwhile, and Dropped may have spoken for the pending data.
		defer w.mu.Unlock()
		return 0, w.err
	}
	record, stamp, reached := w.pending, w.stamp, w.appended
	w.offered = reached
	w.pending, w.spare = w.spare[:0], nil
	w.mu.Unlock()
	if err := w.writeRecord(record, stamp); err != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.pending = append(record, w.pending...) // the next try begins a new record
		if errors.Is(err, kv.ErrNotLeader) && !errors.Is(err, kv.ErrUnconfirmed) {
			w.offered = w.Written() // A record without its last row does not count.
		}
		return 0, fmt.Errorf("write the log: %w", err)
	}
	if cap(record) <= keptBytesMax {
		w.spare = record
	}
	return reached, nil
}

func (w *Writer) writeRecord(record []byte, stamp int64) error {
	if len(record) == 0 {
		w.batch.Reset()
		return w.target.Write(&w.batch)
	}
	for flags := byte(flagFirst); len(record) > 0; flags = 0 {
		size := min(len(record), rowBytesMax)
		if size == len(record) {
			flags |= flagLast
		}
		w.key = appendKey(w.key[:0], w.next.Load())
		w.value = row{flags: flags, stamp: stamp, bytes: record[:size]}.encode(w.value)
		w.batch.Reset()
		w.batch.Set(w.key, w.value)
		w.batch.UseReserve() // memory has changed already
		if err := w.target.Write(&w.batch); err != nil {
			return err
		}
		w.next.Add(1)
		w.bytes.Add(int64(len(w.value)) + rowOverhead)
		record = record[size:]
	}
	return nil
}
