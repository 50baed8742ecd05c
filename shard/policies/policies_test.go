package policies

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/call/calltest"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/record"
	"github.com/varve-db/varve/keys/unit"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/kv/txn"
)

// node is the only one of its shard.
type node struct {
	*calltest.Node
	own *Shard
}

var carts = record.NewKeyspace([]byte("carts"))

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func withShards(t *testing.T, f func(t *testing.T, first, second node)) {
	bubble.Test(t, func(t *testing.T) {
		m := placement.Initial()
		m.Shards = append(m.Shards, placement.Shard{Number: 2, State: placement.Active})
		nodes := calltest.New(t, m)
		start := func(shard placement.Number) node {
			n := nodes.Add(shard)
			store := txn.New(memkv.New(memkv.Options{}), nil, txn.Options{})
			t.Cleanup(store.Close)
			log := slog.New(slog.DiscardHandler)
			o := Options{
				Directory: n.Directory, Client: n.Client, Samples: &n.Group, Keys: &n.Group,
				Policies: policy.NewCatalog(store, log), Units: unit.NewCatalog(store, shard), Log: log,
			}
			records := record.New(store.Rows(), record.Options{Transactions: store, Policies: o.Policies, Units: o.Units})
			return node{n, New(o).Serve(n.Server, Stores{Records: records})}
		}
		f(t, start(1), start(2))
	})
}

// declare stores a policy that places carts on shard 2.
func (n node) declare(t *testing.T, rate float64) {
	p, err := policy.Policy{Shard: 2, Rate: rate}.Complete(carts.Name())
	must(t, errors.Join(err, n.own.stores.Records.CopyPolicy(t.Context(), carts, &p)))
}

func (n node) wantsRate(t *testing.T, want float64) {
	t.Helper()
	if p, declared, err := n.own.o.Policies.Get(carts.Name()); err != nil || p.Rate != want || declared != (want > 0) {
		t.Errorf("shard %d has the policy %+v, want the rate %g: %v", n.Shard(), p, want, err)
	}
}

func TestTheMapAndTheShardsFollowAPolicy(t *testing.T) {
	withShards(t, func(t *testing.T, first, second node) {
		first.declare(t, 1)
		must(t, first.own.Settle(t.Context(), carts))
		second.wantsRate(t, 1)
		if placed := first.Logged().PlaceOf(carts.Unit()); placed == nil || placed.Wanted != 2 {
			t.Errorf("the map has %+v", placed)
		}

		second.Group.Resign()
		must(t, first.own.stores.Records.CopyPolicy(t.Context(), carts, nil))
		var running sync.WaitGroup
		running.Go(func() { _ = second.own.Run(t.Context()) })
		t.Cleanup(running.Wait)
		time.Sleep(2 * followInterval)
		second.wantsRate(t, 1)
		second.Group.Lead()
		time.Sleep(followInterval)
		second.wantsRate(t, 0)
	})
}

func TestADeclarationFailsWithoutTheShardOfItsKeys(t *testing.T) {
	withShards(t, func(t *testing.T, first, second node) {
		second.Stop()
		first.declare(t, 1)
		if err := first.own.Settle(t.Context(), carts); err == nil || !strings.Contains(err.Error(), "shard 2 has no leader") {
			t.Errorf("the declaration: %v", err)
		}
		must(t, first.own.Settle(t.Context(), record.NewKeyspace([]byte("on-shard-1"))))
	})
}

func TestALateListReplacesNoNewerPolicy(t *testing.T) {
	withShards(t, func(t *testing.T, first, second node) {
		first.declare(t, 1)
		methodPolicies.Serve(first.Server, func(ctx context.Context, known call.Raw) (policyList, error) {
			defer second.Group.Lead() // Meanwhile another node has led, and has copied a newer policy.
			defer second.declare(t, 2)
			return first.own.servePolicies(ctx, known)
		})
		if err := second.own.Copy(t.Context(), second.own.stores.Records); !errors.Is(err, kv.ErrNotLeader) {
			t.Errorf("the copy of an earlier term: %v", err)
		}
		second.wantsRate(t, 2)
	})
}

func TestADeletionFollowsKeysThatMove(t *testing.T) {
	withShards(t, func(t *testing.T, first, second node) {
		methodClear.Serve(first.Server, func(context.Context, keyspacePart) (struct{}, error) { return struct{}{}, errKeysMoved })
		asked := make(chan keyspacePart, 1)
		methodClear.Serve(second.Server, func(_ context.Context, part keyspacePart) (struct{}, error) {
			asked <- part
			return struct{}{}, nil
		})
		if err := first.own.Clear(t.Context(), carts); err == nil || !strings.Contains(err.Error(), "not deleted whole: shard 1") {
			t.Errorf("without a newer map: %v", err)
		}
		moved, err := first.Logged().Next(func(next *placement.Map) error {
			err := next.Want(carts.Unit(), 2)
			next.Placed[0].Parts[0].Shard = 2
			return err
		})
		must(t, err)
		time.AfterFunc(time.Second, func() { first.Hear(moved) })
		must(t, first.own.Clear(t.Context(), carts))
		if part := <-asked; part.Name != carts.Name() || part.Slots != placement.Everything {
			t.Errorf("shard 2 has cleared %+v", part)
		}

		must(t, first.own.Dropped(t.Context(), carts))
		if drops := first.Logged().Drops; len(drops) != 1 || drops[0].Keyspace != carts.Name() {
			t.Errorf("the map records the deletions %v", drops)
		}
	})
}
