package txn

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/kvtest"
	"github.com/varve-db/varve/kv/memkv"
)

// gated is a store whose batches are visible at once, and answered when the test says so.
type gated struct {
	kv.Store
	answers chan error
	batches atomic.Int64
}

func newGated() *gated { return &gated{Store: memkv.New(memkv.Options{}), answers: make(chan error)} }

func (g *gated) Apply(b *kv.Batch, durability kv.Durability) error {
	g.batches.Add(1)
	return errors.Join(g.Store.Apply(b, durability), <-g.answers)
}

func start(ctx context.Context, s *Store, change func(*Tx) error) chan error {
	result := make(chan error, 1)
	go func() { result <- s.Update(ctx, "lane", change) }()
	synctest.Wait()
	return result
}

func appendTo(text string) func(*Tx) error {
	return func(tx *Tx) error {
		before, _ := tx.Get([]byte("k"))
		tx.Set([]byte("k"), append(before, text...))
		return nil
	}
}

func wantValue(t *testing.T, r kv.Reader, want string) {
	t.Helper()
	if got, err := r.Get([]byte("k")); string(got) != want {
		t.Errorf("the value is %q, %v; want %q", got, err, want)
	}
}

func TestWaitersShareABatch(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		store, refusal := newGated(), errors.New("refused")
		s := New(store, nil, Options{WaitingMax: 4})
		defer s.Close()
		first := start(t.Context(), s, appendTo("a"))
		second := start(t.Context(), s, appendTo("b"))
		refused := start(t.Context(), s, func(tx *Tx) error { return errors.Join(appendTo("x")(tx), refusal) })
		go func() {
			defer func() { _ = recover() }()
			_ = s.Update(t.Context(), "lane", func(tx *Tx) error { _ = appendTo("y")(tx); panic("a bug") })
		}()
		synctest.Wait()
		third := start(t.Context(), s, appendTo("c"))
		if err := <-start(t.Context(), s, appendTo("z")); !errors.Is(err, ErrBusy) {
			t.Errorf("a full queue: %v", err)
		}
		store.answers <- nil
		synctest.Wait()
		if len(first) != 1 || len(second)+len(refused)+len(third) > 0 {
			t.Error("a result has left its group before the group was durable")
		}
		store.answers <- nil
		if err := errors.Join(<-first, <-second, <-third); err != nil || !errors.Is(<-refused, refusal) || store.batches.Load() != 2 {
			t.Errorf("%d batches, %v", store.batches.Load(), err)
		}
		wantValue(t, store, "abc")
	})
}

func TestCallersThatLeave(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		store := newGated()
		s := New(store, nil, Options{})
		ctx, leave := context.WithCancel(t.Context())
		running, waiting := start(ctx, s, appendTo("a")), start(ctx, s, appendTo("x"))
		staying := start(t.Context(), s, appendTo("b"))
		leave()
		if a, b := <-running, <-waiting; !errors.Is(a, kv.ErrUnconfirmed) || !errors.Is(b, ErrBusy) {
			t.Errorf("got %v and %v", a, b)
		}
		store.answers <- nil
		store.answers <- kv.ErrFull
		if err := <-staying; !errors.Is(err, kv.ErrFull) {
			t.Errorf("got %v", err)
		}
		wantValue(t, store, "ab")
		s.Close()
		if err := s.Update(t.Context(), "lane", appendTo("c")); !errors.Is(err, kv.ErrClosed) || len(s.lanes) > 0 {
			t.Errorf("after Close: %v, %d lanes", err, len(s.lanes))
		}
	})
}

// fullDisk takes only batches that free space, each when the test says so.
type fullDisk struct {
	kv.Store
	turns chan struct{}
}

func (d fullDisk) Apply(b *kv.Batch, durability kv.Durability) error {
	if <-d.turns; !b.Relieves() {
		return kv.ErrFull
	}
	return d.Store.Apply(b, durability)
}

func TestFullDiskRefusesOnlyWhatNeedsSpace(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		disk := fullDisk{memkv.New(memkv.Options{}), make(chan struct{})}
		s := New(disk, nil, Options{})
		defer s.Close()
		put := appendTo(string(make([]byte, 8<<10)))
		read := func(tx *Tx) error { wantValue(t, tx, ""); return nil }
		remove := func(tx *Tx) error { tx.Delete([]byte("other")); return nil }
		var results []chan error
		for _, change := range []func(*Tx) error{put, read, put, remove, appendTo("small"), read} {
			results = append(results, start(t.Context(), s, change))
		}
		close(disk.turns)
		for i, want := range []error{kv.ErrFull, nil, kv.ErrFull, nil, kv.ErrFull, nil} {
			if err := <-results[i]; !errors.Is(err, want) {
				t.Errorf("transaction %d ends with %v, want %v", i, err, want)
			}
		}
	})
}

func TestNobodySeesWhatIsNotSynced(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		store := newGated()
		s := New(store, nil, Options{})
		defer s.Close()
		changed, stop := s.Changed([]byte("k"))
		defer stop()
		other, stopOther := s.Changed([]byte("other"))
		var observed atomic.Int64
		s.Observe(func(*kv.Batch) func() { observed.Add(1); return func() { observed.Add(1) } })
		start(t.Context(), s, appendTo("a"))
		views := make(chan kv.Snapshot, 1)
		go func() { view, _ := s.View(t.Context(), "lane"); views <- view }()
		synctest.Wait()
		select {
		case <-views:
			t.Fatal("a view has returned before the fsync")
		case <-changed:
			t.Fatal("a watcher was woken before the fsync")
		default:
		}
		store.answers <- nil
		view := <-views
		defer view.Close()
		wantValue(t, view, "a")
		select {
		case <-other:
			t.Error("another row's watcher was woken")
		case <-changed:
		}
		if stopOther(); observed.Load() != 2 || len(s.observers.awaited) > 0 {
			t.Errorf("%d calls of the observer, %d rows awaited", observed.Load(), len(s.observers.awaited))
		}
	})
}

func TestCancelledWaitersLoseNoTurn(t *testing.T) {
	s := New(memkv.New(memkv.Options{}), nil, Options{})
	var ran atomic.Int64
	var clients sync.WaitGroup
	for range 16 {
		clients.Go(func() {
			for range 200 {
				ctx, cancel := context.WithCancel(t.Context())
				go cancel()
				_ = s.Update(ctx, "lane", func(tx *Tx) error { ran.Add(1); return appendTo("x")(tx) })
			}
		})
	}
	clients.Wait()
	s.Close()
	wantValue(t, s.Rows(), string(bytes.Repeat([]byte("x"), int(ran.Load()))))
}

func TestReadsEqualAModel(t *testing.T) {
	random := rand.New(rand.NewPCG(seeds.Of(t), 0))
	key := func() []byte { return fmt.Appendf(nil, "%02d", random.IntN(60)) }
	model := memkv.New(memkv.Options{})
	s := New(memkv.New(memkv.Options{}), nil, Options{})
	for range 300 {
		err := s.Update(t.Context(), "lane", func(tx *Tx) error {
			for range random.IntN(40) {
				var b kv.Batch
				switch n := random.IntN(20); {
				case n == 0:
					b.DeleteRange(key(), key())
				case n < 5:
					b.Delete(key())
				default:
					b.Set(key(), key()[:random.IntN(3)])
				}
				tx.Add(&b)
				if err := errors.Join(model.Apply(&b, kv.Sync), compareReads(random, key, tx, model)); err != nil {
					return err
				}
			}
			return nil
		})
		if err := errors.Join(err, compareReads(random, key, s.Rows(), model)); err != nil {
			t.Fatal(err)
		}
	}
}

func compareReads(random *rand.Rand, key func() []byte, got, want kv.Reader) error {
	lower, upper := key(), key()
	a, errA := got.Get(lower)
	b, errB := want.Get(lower)
	if !bytes.Equal(a, b) || (errA == nil) != (errB == nil) {
		return fmt.Errorf("%s is %q, %v; want %q, %v", lower, a, errA, b, errB)
	}
	if bytes.Compare(lower, upper) >= 0 {
		upper = nil
	}
	var its [2]kv.Iterator
	for i, r := range []kv.Reader{got, want} {
		its[i], _ = r.Scan(lower, upper)
		defer its[i].Close()
	}
	for range 12 {
		move, to := random.IntN(7), key()
		var seen [2]string
		for i, it := range its {
			moves := []func() bool{it.Next, it.Next, it.Prev, it.Prev,
				func() bool { return it.SeekGE(to) }, func() bool { return it.SeekLT(to) }, func() bool { return it.SeekLT(nil) }}
			ok := moves[move]()
			seen[i] = fmt.Sprintf("%v %s=%s", ok, it.Key(), it.Value())
		}
		if seen[0] != seen[1] {
			return fmt.Errorf("move %d to %s in [%s, %s): %s, want %s", move, to, lower, upper, seen[0], seen[1])
		}
	}
	return nil
}

func TestRowsKeepTheContract(t *testing.T) {
	kvtest.RunWrapper(t, func(_ *testing.T, base kv.Store) kv.Store { return New(base, nil, Options{}).Rows() })
}
