package txn

import (
	"sync"
	"testing"
	"testing/synctest"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

// syncing shows a batch at once, and returns when the test lets its fsync end.
type syncing struct {
	kv.Store
	synced chan struct{}
}

func (s syncing) Apply(b *kv.Batch, d kv.Durability) error {
	defer func() { <-s.synced }()
	return s.Store.Apply(b, d)
}

func TestJoinedLaneWaitsForTheBatch(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, key, rows := t.Context(), []byte("k"), syncing{memkv.New(memkv.Options{}), make(chan struct{})}
		s := New(rows, nil, Options{})
		var all sync.WaitGroup
		add := func(lane string, letter byte, first func(*Tx) error) {
			all.Go(func() {
				if err := s.Update(ctx, lane, func(tx *Tx) error {
					err := first(tx)
					before, _ := tx.Get(key)
					tx.Set(key, append(before, letter))
					return err
				}); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		queued := make(chan error)
		join := func(tx *Tx) error { return s.Join(ctx, tx, "b") }
		add("b", '1', func(*Tx) error { return <-queued }) // its group is open when the turn passes
		add("a", '2', join)
		add("b", '4', func(*Tx) error { return nil })
		add("a", '3', join)
		close(queued)
		rows.synced <- struct{}{}
		synctest.Wait()

		views := make(chan kv.Snapshot, 2)
		all.Go(func() { v, _ := s.View(ctx, "b"); views <- v })
		all.Go(func() { v, _ := s.ViewAll(ctx); views <- v })
		if synctest.Wait(); len(views) > 0 {
			t.Error("a view shows a batch before its fsync")
		}
		close(rows.synced)
		all.Wait()
		seen, _ := (<-views).Get(key)
		if last, _ := rows.Get(key); string(seen) != "123" || string(last) != "1234" {
			t.Errorf("a view has %s and the store %s, want 123 and 1234", seen, last)
		}
		s.Close()
	})
}
