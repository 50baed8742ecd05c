package blob

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

const (
	collectEvery = 2 * time.Second
	// collectRowsMax bounds the marks, and the objects, of one round.
	collectRowsMax = 1000
	// removeAgainAfter is when a deletion that failed is tried again.
	removeAgainAfter = time.Minute
	// failuresMax ends a round: the object store is probably away.
	failuresMax = 3
)

// Run removes content without a head until ctx ends. Objects have a loop of their own, so that
// chunks do not wait for an object store that is away.
func (s *Store) Run(ctx context.Context) error {
	var objects sync.WaitGroup
	defer objects.Wait()
	objects.Go(func() {
		s.repeat(ctx, nil, func(period context.Context) error { return s.collectObjects(period, s.fence()) })
	})
	s.repeat(ctx, s.wake, s.collectRows)
	return nil
}

// repeat calls collect at intervals and when it is woken, while this node leads.
func (s *Store) repeat(ctx context.Context, wake <-chan struct{}, collect func(context.Context) error) {
	lead.Every(ctx, s.options.Group, collectEvery, wake, func(period context.Context) {
		if err := collect(period); err != nil && period.Err() == nil && !errors.Is(err, kv.ErrNotLeader) {
			s.options.Log.Warn("content of large values is not removed yet", "error", err)
		}
	})
}

// Collect does one round of Run: it removes what failed uploads and lost heads have left, and the
// objects that are due. In a cluster only the leader does.
func (s *Store) Collect(ctx context.Context) error {
	if s.options.Replicated != nil && !s.options.Replicated.Leads() {
		return nil
	}
	return errors.Join(s.collectRows(ctx), s.collectObjects(ctx, s.fence()))
}

func (s *Store) collectRows(ctx context.Context) error {
	_, attempt := health.BeginJob(ctx, "removal of large values", health.Long)
	defer attempt.End()
	err := errors.Join(s.collectUploads(s.fence()), s.collectOrphans(s.fence()))
	attempt.Note(err)
	return err
}

// note is a mark, or the row of a retired object.
type note struct {
	key     []byte
	id      id
	address string
}

// notes returns the rows of a kind below upper that are wanted. A damaged one stays, and
// varve check reports it.
func notes(r kv.Reader, kind byte, upper []byte, wanted func(note) bool) (found []note, err error) {
	err = kv.Walk(r, prefix(kind), upper, func([]byte, error) {}, func(key, value []byte) bool {
		if blob, address, err := decodeNote(key, value); err == nil && wanted(note{key, blob, address}) {
			found = append(found, note{bytes.Clone(key), blob, address})
		}
		return len(found) < collectRowsMax
	})
	return found, err
}

// settle returns once every batch that was handed to the store before is applied and durable,
// or void. It deletes a key that no row has.
func settle(store kv.Store) error {
	var b kv.Batch
	b.Delete([]byte{keyspace.Blobs})
	return store.Apply(&b, kv.Sync)
}

// collectUploads removes the uploads that have a mark and do not run in this process.
//
//  1. It finds the marks of uploads that have ended here, or that never ran here. None of them
//     can begin a commit any more: that of another node is void once this one leads.
//  2. It waits for commits that were begun.
//  3. A mark that is still there has no head. One batch removes it with its chunks.
func (s *Store) collectUploads(store kv.Store) error {
	ended, err := notes(store, kindUpload, keyspace.PrefixEnd(prefix(kindUpload)), func(mark note) bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		_, goesOn := s.uploads[mark.id]
		return !goesOn
	})
	if err == nil && len(ended) > 0 {
		err = settle(store)
	}
	for i := 0; err == nil && i < len(ended); i++ {
		err = s.removeUpload(store, ended[i])
	}
	if err != nil {
		return fmt.Errorf("remove unfinished uploads: %w", err)
	}
	return nil
}

func (s *Store) removeUpload(store kv.Store, mark note) error {
	if _, err := store.Get(mark.key); err != nil {
		if errors.Is(err, kv.ErrNotFound) {
			return nil
		}
		return err
	}
	var b kv.Batch
	b.Delete(mark.key)
	s.retireContent(&b, mark.id, mark.address) // a request that timed out may still create the object
	if err := store.Apply(&b, kv.NoSync); err != nil {
		return err
	}
	s.metrics.abandoned.Inc()
	return nil
}

// collectObjects deletes the objects that dueObjects names. A row
// goes after its object; after a failure it moves to a later time, so that it blocks no others.
func (s *Store) collectObjects(ctx context.Context, store kv.Store) error {
	ctx, attempt := health.BeginJob(ctx, "removal of objects in S3", health.Brief)
	defer attempt.End()
	if s.options.Objects == nil || s.held() {
		attempt.Note(nil)
		return nil
	}
	due, looked, err := s.dueObjects(ctx, store)
	if !looked { // The result of the last round still holds.
		return nil
	}
	if err == nil && len(due) > 0 {
		err = settle(store) // a crash must not bring back the heads
	}
	var failures []error
	for i := 0; err == nil && i < len(due) && len(failures) < failuresMax && ctx.Err() == nil; i++ {
		var b kv.Batch
		b.Delete(due[i].key)
		if err := s.options.Objects.Remove(ctx, due[i].address); err != nil {
			failures = append(failures, s.objectsFailed(err))
			again := s.retireObject(&b, due[i].id, due[i].address, removeAgainAfter)
			s.unremoved.Store(&again)
		} else {
			s.metrics.objectsRemoved.Inc()
			health.Progress(ctx)
		}
		err = store.Apply(&b, kv.NoSync)
	}
	err = errors.Join(append(failures, err)...)
	if err != nil || !s.awaitsRetry(store) {
		attempt.Note(err)
	}
	if err != nil {
		return fmt.Errorf("remove objects: %w", err)
	}
	return nil
}

// awaitsRetry reports whether the last object whose deletion failed still waits for the next attempt.
func (s *Store) awaitsRetry(store kv.Store) bool {
	key := s.unremoved.Load()
	if key == nil {
		return false
	}
	_, err := store.Get(*key)
	return err == nil
}

func (s *Store) beingRead(blob id) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.readers {
		if r.head.id == blob {
			return true
		}
	}
	return false
}
