package quorum

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/policy/sites"
	"github.com/varve-db/varve/keys/record"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/kv/txn"
)

// idle is a Service whose Maintain does not run, as if the node crashed before each of its steps.
type idle struct {
	*Service
	t *testing.T
}

func withIdle(t *testing.T, c *Cluster, test func(idle)) {
	bubble.Test(t, func(t *testing.T) {
		rows := memkv.New(memkv.Options{})
		transactions := txn.New(rows, nil, txn.Options{})
		defer transactions.Close()
		log := slog.New(slog.DiscardHandler)
		s := New(rows, Options{
			Name: "n1", Cluster: c, Policies: policy.NewCatalog(transactions, log),
			Transactions: transactions, Now: time.Now, Random: rand.Uint64, Log: log,
		})
		defer s.Close()
		test(idle{s, t})
	})
}

func (s idle) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s idle) edit(change func(*txn.Tx)) error {
	return s.options.Transactions.Update(context.Background(), "", func(tx *txn.Tx) error {
		change(tx)
		return nil
	})
}

func oneCopy(id string) policy.Policy {
	return policy.Policy{Engine: policy.CRDT, Sites: sites.Sites{Copies: 1, ID: id}}
}

// declare returns the ID that a declaration gets, which asks for one.
func (s idle) declare(name, asked string) (id string, err error) {
	err = s.Declare(context.Background(), name, oneCopy(asked), false, func(p policy.Policy) error {
		id = p.ID
		return s.edit(func(tx *txn.Tx) { policy.Set(tx, name, p) })
	})
	return id, err
}

func (s idle) addRows(stored string) {
	s.must(s.store.Update(context.Background(), stored, func(tx *crdt.Tx) error {
		tx.Create("", crdt.State{Life: 1})
		return nil
	}))
}

func (s idle) expectRows(want ...string) {
	s.t.Helper()
	s.leave(context.Background(), true)
	if got, err := crdt.StoredAs(s.store.Transactions().Rows(), keyspace.Copies, "s"); err != nil || !slices.Equal(got, want) {
		s.t.Errorf("there are rows of %v, want %v: %v", got, want, err)
	}
}

func TestOnlyAMarkDeletesRows(t *testing.T) {
	withIdle(t, nil, func(s idle) {
		forget := func() error { return s.edit(func(tx *txn.Tx) { policy.Delete(tx, "s") }) }
		s.addRows("s/a")
		s.addRows("s/b")
		s.expectRows("s/a", "s/b")
		if _, err := s.declare("s", ""); !errors.Is(err, record.ErrConflict) {
			t.Errorf("a declaration over two keyspaces: %v", err)
		}
		if id, err := s.declare("s", "b"); id != "b" {
			t.Errorf("the declaration of b has the id %q: %v", id, err)
		}
		s.must(s.Discard(context.Background(), "s"))
		s.expectRows("s/b")

		s.must(s.Drop(context.Background(), "s", false, func() error { return nil })) // It breaks off behind the mark.
		s.expectRows("s/b")
		s.must(s.Drop(context.Background(), "s", false, forget))
		if id, err := s.declare("s", "b"); err != nil || id == "b" {
			t.Errorf("a declaration before the deleted rows have gone has the id %q: %v", id, err)
		}
		s.expectRows()
	})
}

func TestADamagedPolicyCostsAMemberOnlyItsKeyspace(t *testing.T) {
	member := &Cluster{
		Settled: func() bool { return true },
		Map:     func() *placement.Map { return new(placement.Map) },
		Client:  call.NewClient(call.Options{Replicas: func(placement.Number) []call.Replica { return nil }}),
	}
	withIdle(t, member, func(s idle) {
		p := oneCopy("a")
		p.Nodes = []string{"n1"}
		s.addRows("s/b")
		s.must(s.edit(func(tx *txn.Tx) {
			policy.Set(tx, "whole", p)
			tx.Set(keyspace.AppendString([]byte{keyspace.Policies}, "s"), []byte("damage"))
		}))
		if _, _, err := s.options.Policies.Get("s"); !errors.Is(err, kv.ErrCorrupt) {
			t.Fatalf("the policy is not damaged: %v", err)
		}
		if h := s.current(); h.unsure || !h.lists("whole/a") || len(h.held) != 1 {
			t.Errorf("the node holds %+v", h)
		}
		s.expectRows("s/b")
	})
}

func TestTheLimitOfKeyspaces(t *testing.T) {
	withIdle(t, nil, func(s idle) {
		s.must(s.edit(func(tx *txn.Tx) {
			for i := range 255 {
				policy.Set(tx, fmt.Sprint(i), oneCopy("a"))
			}
		}))
		for _, name := range []string{"last", "last"} {
			_, err := s.declare(name, "")
			s.must(err)
		}
		if _, err := s.declare("more", ""); !errors.Is(err, record.ErrConflict) {
			t.Errorf("keyspace 257: %v", err)
		}
	})
}
