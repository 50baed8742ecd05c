package strong_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/entry"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/strong"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/kvtest"
	"github.com/varve-db/varve/kv/memkv"
)

const group = 2

// alone is the only member of a group.
type alone struct {
	*strong.Store
	host *log.Host
	base kv.Store
	stop func()
}

func (a *alone) Close() error {
	a.stop()
	return a.base.Close()
}

func found(t *testing.T, store kv.Store) {
	t.Helper()
	var b kv.Batch
	if err := errors.Join(log.Found(&b, group, 0, log.Member{ID: 1}), store.Apply(&b, kv.Sync)); err != nil {
		t.Fatal(err)
	}
}

// open starts the member on what the stores have. It leads when open returns.
func open(t *testing.T, logs, base kv.Store) *alone {
	t.Helper()
	ahead := time.Duration(0)
	now := func() time.Time { return time.Now().Add(ahead) }
	host, err := log.Open(log.Options{ID: 1, Store: logs, Send: func(uint64, []byte) {}, Now: now})
	if err != nil {
		t.Fatal(err)
	}
	s, err := strong.Open(host, group, base)
	if err != nil {
		t.Fatal(err)
	}
	for range 30 { // an election takes up to two seconds
		ahead += 100 * time.Millisecond
		if err := host.Step(now()); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := host.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	a := &alone{Store: s, host: host, base: base, stop: sync.OnceFunc(func() {
		cancel()
		running.Wait()
		if err := host.Close(); err != nil {
			t.Error(err)
		}
	})}
	t.Cleanup(a.stop)
	if err := s.Group().Barrier(t.Context()); err != nil || !s.Leads() {
		t.Fatalf("it does not lead: %v", err)
	}
	return a
}

// apart is a store that keeps the rows of the log in another one.
type apart struct {
	kv.Store
	logs kv.Store
}

func (s apart) Apply(b *kv.Batch, durability kv.Durability) error {
	var rows, logs kv.Batch
	for _, op := range b.Ops() {
		to := &rows
		if bytes.HasPrefix(op.Key, []byte{keyspace.Replicated, 0, group}) {
			to = &logs
		}
		switch op.Kind {
		case kv.OpSet:
			to.Set(op.Key, op.Value)
		case kv.OpDelete:
			to.Delete(op.Key)
		case kv.OpDeleteRange:
			to.DeleteRange(op.Key, op.Value)
		}
	}
	return errors.Join(s.Store.Apply(&rows, durability), s.logs.Apply(&logs, durability))
}

func openOn(t *testing.T, base kv.Store) *alone {
	logs := memkv.New(memkv.Options{})
	found(t, logs)
	return open(t, logs, apart{base, logs})
}

func TestConformance(t *testing.T) {
	kvtest.RunWrapper(t, func(t *testing.T, base kv.Store) kv.Store { return openOn(t, base) })
}

func TestConformanceOfAFence(t *testing.T) {
	kvtest.RunWrapper(t, func(t *testing.T, base kv.Store) kv.Store { return openOn(t, base).Fence() })
}

func TestConformanceAsReplicated(t *testing.T) {
	s := openOn(t, memkv.New(memkv.Options{}))
	kvtest.RunReplicated(t, s, s)
}

// TestLargeBatch has a batch travel in parts, and restarts the node between them.
func TestLargeBatch(t *testing.T) {
	store := memkv.New(memkv.Options{})
	found(t, store)
	s := open(t, store, store)
	large := func(fill string) *kv.Batch {
		var b kv.Batch
		b.Set([]byte("Ka"), []byte(strings.Repeat(fill, 5<<20)))
		b.Set([]byte("Kb"), []byte(strings.Repeat(fill, 4<<20)))
		return &b
	}
	check := func(s *alone, fill string) {
		t.Helper()
		for key, size := range map[string]int{"Ka": 5 << 20, "Kb": 4 << 20} {
			if got, err := s.Get([]byte(key)); err != nil || string(got) != strings.Repeat(fill, size) {
				t.Fatalf("%s has %d bytes, %.3q, not %d of %s: %v", key, len(got), got, size, fill, err)
			}
		}
	}
	if err := s.Apply(large("1"), kv.Sync); err != nil {
		t.Fatal(err)
	}
	check(s, "1")

	parts := strong.Parts(large("2"))
	if len(parts) != 3 {
		t.Fatalf("%d parts", len(parts))
	}
	propose := func(s *alone, part []byte) (void any) {
		t.Helper()
		void, err := s.Group().Propose(t.Context(), part, nil)
		if err != nil {
			t.Fatal(err)
		}
		return void
	}
	for _, part := range parts[:2] {
		if void := propose(s, part); void != nil {
			t.Fatal(void)
		}
	}
	check(s, "1")
	s.stop()
	s = open(t, store, store)
	if void := propose(s, parts[2]); void != kv.ErrNotLeader {
		t.Errorf("parts of two terms were joined: %v", void)
	}
	check(s, "1")
	if err := s.Apply(large("3"), kv.Sync); err != nil {
		t.Fatal(err)
	}
	check(s, "3")
	s.stop()
	check(open(t, store, store), "3")
	if err := s.Apply(large("4"), kv.Sync); !errors.Is(err, kv.ErrClosed) {
		t.Errorf("after the end: %v", err)
	}
}

// TestUnknownEntries has a later version write to the log.
func TestUnknownEntries(t *testing.T) {
	for name, data := range map[string][]byte{
		"version":       {9, byte(entry.Rows)},
		"kind":          entry.Begin(nil, entry.Effects),
		"another group": entry.Begin(nil, entry.Samples),
		"write":         append(entry.Begin(nil, entry.Rows), 0, 9, 1, 'K', 1, 'v'),
	} {
		store := memkv.New(memkv.Options{})
		found(t, store)
		s := open(t, store, store)
		if _, err := s.Group().Propose(t.Context(), data, nil); !errors.Is(err, entry.ErrUnknown) {
			t.Errorf("%s: %v", name, err)
		}
		if err := s.Group().Status().Err; !errors.Is(err, entry.ErrUnknown) || s.Leads() {
			t.Errorf("%s: the group goes on: %v", name, err)
		}
		var b kv.Batch
		b.Set([]byte("Ka"), []byte("v"))
		if err := s.Apply(&b, kv.Sync); err == nil {
			t.Errorf("%s: a write is accepted", name)
		}
	}
}
