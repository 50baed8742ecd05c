package log

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

// marked is a machine that has everything in the store.
type marked struct {
	store   kv.Store
	applied []Entry
}

func (m *marked) Apply(e *Entry) (any, error) {
	m.applied = append(m.applied, *e)
	var b kv.Batch
	if !e.Again {
		e.Mark(&b)
	}
	return nil, m.store.Apply(&b, kv.NoSync)
}

// alone runs a lone voter on a store until f returns.
func alone(t *testing.T, store kv.Store, id uint64, f func(ctx context.Context, g *Group)) *marked {
	t.Helper()
	m := &marked{store: store}
	h, err := Open(Options{ID: id, Store: store, Send: func(uint64, []byte) {}})
	if err != nil {
		t.Fatal(err)
	}
	g, err := h.Group(1, m)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	done := make(chan error)
	go func() { done <- h.Run(ctx) }()
	for who, _ := g.Leader(); who != id && ctx.Err() == nil; who, _ = g.Leader() {
		time.Sleep(5 * time.Millisecond)
	}
	f(ctx, g)
	cancel()
	if err := errors.Join(<-done, h.Close()); err != nil {
		t.Fatal(err)
	}
	return m
}

func foundAlone(t *testing.T, id uint64) kv.Store {
	t.Helper()
	store := memkv.New(memkv.Options{})
	var b kv.Batch
	if err := errors.Join(Found(&b, 1, 100, Member{ID: id, Name: "a"}), store.Apply(&b, kv.Sync)); err != nil {
		t.Fatal(err)
	}
	return store
}

func propose(t *testing.T, n int) func(context.Context, *Group) {
	return func(ctx context.Context, g *Group) {
		for i := range n {
			if _, err := g.Propose(ctx, []byte{byte(i + 1)}, nil); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func editState(t *testing.T, store kv.Store, edit func(*state)) {
	t.Helper()
	row, err := store.Get(groupKey(1, rowState))
	if err != nil {
		t.Fatal(err)
	}
	s, err := decodeState(row)
	if err != nil {
		t.Fatal(err)
	}
	edit(&s)
	var b kv.Batch
	b.Set(groupKey(1, rowState), s.encode())
	if err := store.Apply(&b, kv.Sync); err != nil {
		t.Fatal(err)
	}
}

// TestAppliedAheadOfCommit starts on a store in which the machine's mark outlived the
// row that says how far the log is committed.
func TestAppliedAheadOfCommit(t *testing.T) { bubble.Test(t, testAppliedAheadOfCommit) }

func testAppliedAheadOfCommit(t *testing.T) {
	store := foundAlone(t, 7)
	alone(t, store, 7, propose(t, 20))
	editState(t, store, func(s *state) { s.commit, s.taken, s.released = 100, 100, 100 })
	m := alone(t, store, 7, func(ctx context.Context, g *Group) {
		if err := g.Barrier(ctx); err != nil {
			t.Error(err)
		}
		propose(t, 3)(ctx, g)
	})
	var again, anew int
	for i, e := range m.applied {
		if e.Index != uint64(101+i) {
			t.Fatalf("entry %d is applied as number %d", e.Index, i)
		}
		if e.Again {
			again++
		} else {
			anew++
		}
	}
	if again != 21 || anew != 4 { // with an empty one of each term
		t.Errorf("%d entries again, %d anew", again, anew)
	}
}

// TestForgotten refuses a store that lacks entries that were committed.
func TestForgotten(t *testing.T) { bubble.Test(t, testForgotten) }

func testForgotten(t *testing.T) {
	store := foundAlone(t, 7)
	alone(t, store, 7, propose(t, 5))
	var b kv.Batch
	b.DeleteRange(indexKey(1, rowEntry, 104), indexKey(1, rowEntry, 200))
	if err := store.Apply(&b, kv.Sync); err != nil {
		t.Fatal(err)
	}
	h, err := Open(Options{ID: 7, Store: store, Send: func(uint64, []byte) {}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := h.Group(1, &marked{store: store}); !errors.Is(err, ErrForgotten) {
		t.Errorf("the group opens: %v", err)
	}
}

// TestReset makes one of three members, which never saw a majority again, the founder
// of a new cluster: a change of members that was not made yet must not come back.
func TestReset(t *testing.T) { bubble.Test(t, testReset) }

func testReset(t *testing.T) {
	store := foundAlone(t, 7)
	alone(t, store, 7, propose(t, 5))
	change, err := proto.Marshal(confChange([]Member{{ID: 8, Name: "b"}, {ID: 9, Name: "c"}}))
	if err != nil {
		t.Fatal(err)
	}
	var b kv.Batch
	b.Set(append(indexKey(1, rowEntry, 107), kindMembers), change)
	b.Set(append(indexKey(1, rowEntry, 108), kindData), []byte("last"))
	if err := store.Apply(&b, kv.Sync); err != nil {
		t.Fatal(err)
	}
	if err := Reset(store, Member{ID: 20, Name: "a"}); err != nil {
		t.Fatal(err)
	}
	m := alone(t, store, 20, func(ctx context.Context, g *Group) {
		propose(t, 1)(ctx, g)
		s := g.Status()
		if len(s.Members) != 1 || s.Members[0].ID != 20 || s.Members[0].Name != "a" || s.Leader != 20 {
			t.Errorf("after the reset: %+v", s)
		}
	})
	if !slices.ContainsFunc(m.applied, func(e Entry) bool { return string(e.Data) == "last" }) {
		t.Error("the last entry is lost")
	}
	groups, err := Groups(store)
	if err != nil || !slices.Equal(groups, []uint16{1}) {
		t.Errorf("groups %v, %v", groups, err)
	}
}

// TestOtherIdentity checks that a copy under another id has not voted.
func TestOtherIdentity(t *testing.T) { bubble.Test(t, testOtherIdentity) }

func testOtherIdentity(t *testing.T) {
	store := foundAlone(t, 7)
	alone(t, store, 7, propose(t, 1))
	for id, vote := range map[uint64]uint64{7: 7, 8: 0} {
		h, err := Open(Options{ID: id, Store: store, Send: func(uint64, []byte) {}})
		if err != nil {
			t.Fatal(err)
		}
		g, err := h.load(1, &marked{store: store})
		if err != nil {
			t.Fatal(err)
		}
		if got := g.raw.BasicStatus().GetVote(); got != vote {
			t.Errorf("id %d has voted for %d", id, got)
		}
	}
}

func FuzzReceive(f *testing.F) {
	f.Add(encodeNotice(1, notice{5, true}))
	f.Add(appendNumbers([]byte{frameChain, 0, 1}, 1, 1, 1, 0))
	f.Add([]byte{frameEntries, 0, 1, 4, 8, 3, 40, 7, kindData, 1, 2, 'a', 'b'})
	f.Add([]byte{frameMessage, 0, 1, 8, 8, 24, 2, 32, 1})
	f.Fuzz(func(t *testing.T, frame []byte) {
		if len(frame) < frameHeadBytes {
			return
		}
		body := frame[frameHeadBytes:]
		if _, err := decodeNotice(body); err != nil && !errors.Is(err, errFrame) {
			t.Error(err)
		}
		m, err := decodeMessage(frame[0], body)
		if err != nil {
			if !errors.Is(err, errFrame) {
				t.Error(err)
			}
			return
		}
		again, err := encodeMessage(binary.BigEndian.Uint16(frame[1:]), m)
		if err != nil {
			return // Raft would not make it
		}
		if _, err := decodeMessage(again[0], again[frameHeadBytes:]); err != nil {
			t.Errorf("%x does not come back: %v", again, err)
		}
	})
}
