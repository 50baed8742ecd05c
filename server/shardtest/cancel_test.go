package shardtest

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/server"
)

// awaitCommand repeats a command until the cluster takes it.
func (f *fleet) awaitCommand(i int, command string) (r response) {
	f.t.Helper()
	f.await(command, func() bool {
		r = f.ask(i, http.MethodPost, commands+command, "")
		return r.code == http.StatusOK
	})
	return r
}

func TestACancelledDrainSurvivesRestartsAndARestoreAndRunsAgain(t *testing.T) {
	l, place := backedUp(t, 0, 1, 1)
	l.flags = append(l.flags, slowCopies)
	withFleet(t, l, func(f *fleet) {
		f.share(false)
		f.awaitMoves()
		f.declareAt(1, "whole", `{"shard":2}`)
		f.demand(1, http.MethodPost, commands+"place?database=shop&shard=2", "")
		f.awaitKeysAtRest()
		paths := []string{"/kv/v1/whole/k", "/kv/docs/shop.c/1"}
		slow := strings.Repeat("x", 30_000)
		for _, path := range paths {
			f.demand(1, http.MethodPut, path, `{"v":"`+slow+`"}`)
		}
		f.writePast(1, "m", 4)
		now := time.Now()
		complete := func(i int) {
			f.t.Helper()
			f.same(i, everything(now))
			f.same(i, instant("sum(count_over_time(m[10d]))", now))
			for _, path := range paths {
				f.await(path, func() bool { return strings.Contains(f.get(i, path).body, slow) })
			}
		}

		f.awaitCommand(1, "drain?shard=2")
		f.await("a move of keys", func() bool { return f.current().Placed[0].Move != nil })
		f.contains("a dry run", f.demand(2, http.MethodPost, commands+"cancel?dry_run=true", ""), `"drains":[2]`)
		f.contains("the cancel", f.demand(2, http.MethodPost, commands+"cancel", ""), `"drains":[2]`, `"name":"shop"`, `"name":"whole"`)
		f.await("the return", func() bool { return f.atRest(1, 2) })
		if m := f.current(); len(m.KeysOn(2)) != 2 || m.Shard(2).Slots.Len() != placement.Slots/2 {
			f.t.Fatalf("the map is %s", m.Encode())
		}
		complete(2)

		// The map records the first day at once, and the second only after a minute. So both shards have that day.
		f.awaitCommand(1, "drain?shard=2")
		f.await("two days", func() bool {
			moves := f.sharding(1).Moves
			return len(moves) == 1 && moves[0].DaysDone >= 2
		})
		f.kill(2)
		f.contains("the cancel without the shard", f.awaitCommand(1, "cancel"), `"holders":[2]`)
		f.restart(1)
		f.start(2)
		f.await("the return", func() bool { return f.atRest(1, 2) })
		f.writePast(2, "more", 1)
		complete(2)

		f.backUp(1, place)
		f.stop(1, 2)
		f.layout.flags = l.flags[:len(l.flags)-1]
		folder, _ := f.restoredFolder(place)
		first := f.addRestored(folder, 1, 1)
		f.orderRestore(first, "")
		complete(first)
		f.awaitCommand(first, "drain?shard=2")
		f.await("the end of the drain", func() bool { return f.atRest(first, 1) })
		complete(first)
	})
}

func TestADedicatedShard1HasNoSamplesAndNoSplitKeys(t *testing.T) {
	l, place := backedUp(t, 0, 1, 1, 1)
	var ahead atomic.Int64
	l.options = func(o *server.Options) {
		by := time.Duration(ahead.Load())
		o.Now = func() time.Time { return time.Now().Add(by) }
	}
	withFleet(t, withRedisListeners(l, 3), func(f *fleet) {
		f.share(false)
		f.writePast(1, "m", 2)
		f.declareAt(1, "split", `{"shard":"all"}`)
		f.demand(1, http.MethodPut, "/kv/v1/split/b", "split")
		f.demand(1, http.MethodPut, "/kv/v1/stays/k?ttl=100h", "stays")
		f.awaitRedisOn(3)
		redis := func(want string, args ...string) {
			c := f.redisAt(1)
			defer c.leave()
			f.await("Redis", func() bool { return c.do(args...) == want })
		}
		redis("+OK", "SET", "b", "1")
		complete := func(i int) {
			f.t.Helper()
			f.await("rest", func() bool { return f.atRest(i, 3) })
			f.writePast(i, "m", 1)
			f.same(i, everything(time.Now()))
			f.contains("a split key", f.get(i, "/kv/v1/split/b"), "200 split")
			f.contains("a key of shard 1", f.get(i, "/kv/v1/stays/k"), "200 stays")
		}
		f.awaitCommand(2, "drain?shard=1")
		complete(1)
		redis(":2", "INCR", "b")
		if m := f.current(); len(m.Gives(1))+len(m.KeysOn(1)) > 0 || !f.sharding(3).Shards[0].Dedicated {
			f.t.Fatalf("the map is %s", m.Encode())
		}

		// It has no sample that tells a wrong clock, by which the key has expired.
		time.Sleep(time.Minute)
		for _, by := range []time.Duration{200 * time.Hour, 0} {
			ahead.Store(int64(by))
			f.restart(1)
			time.Sleep(5 * time.Second)
		}
		complete(2)

		f.backUp(1, place)
		f.stop(1)
		f.nodes[1].folder, _ = f.restoredFolder(place)
		f.start(1)
		f.awaitReady(1)
		f.contains("the cancel", f.awaitCommand(3, "cancel?shard=1"), `"drains":[1]`)
		f.await("rest", func() bool { return f.atRest(1, 3) })
		f.contains("the samples", f.get(1, instant("sum(count_over_time(m[10d]))", time.Now())), `"160"`)
		redis(":3", "INCR", "b")
		if m := f.current(); m.Shard(1).Slots.Len() != placement.Slots/3 || len(m.KeysOn(1)) != 2 {
			f.t.Errorf("the map is %s", m.Encode())
		}
	})
}

func TestKeysAndDocumentsThatDoNotFitADiskAreRefusedFirst(t *testing.T) {
	l := layout{shards: []int{1, 1}, options: func(o *server.Options) {
		o.Disk = func(string) (used, total int64) { return 79 << 20, 100 << 20 }
	}}
	withFleet(t, l, func(f *fleet) {
		noise := func(size int) []byte {
			b := make([]byte, size)
			_, _ = rand.NewChaCha8([32]byte{}).Read(b) // It never fails.
			return b
		}
		f.declareAt(1, "small", `{"shard":2}`)
		f.declareAt(1, "large", `{"shard":2,"value_max":"4MiB"}`)
		f.demand(1, http.MethodPost, commands+"place?database=shop&shard=2", "")
		f.awaitKeysAtRest()
		document, err := json.Marshal(map[string][]byte{"v": noise(400_000)})
		f.must(err)
		for i := range 4 {
			f.demand(2, http.MethodPut, fmt.Sprint("/kv/v1/small/", i), string(noise(400_000)))
			f.demand(2, http.MethodPut, fmt.Sprint("/kv/docs/shop.c/", i), string(document))
		}
		f.demand(2, http.MethodPut, "/kv/v1/large/k", string(noise(2<<20)))
		f.restart(2) // The rows enter tables.
		f.await("rest", func() bool { return f.atRest(1, 2) })
		if has := f.sharding(1).Shards[1].KeyBytes; has < 7<<20 || has > 8<<20 { // Documents have a change log.
			f.t.Errorf("shard 2 has %d bytes of keys", has)
		}

		const refusal = "a disk of shard 1 would be"
		before := f.current().Revision
		f.contains("a drain", f.ask(1, http.MethodPost, commands+"drain?shard=2", ""), "409", refusal+" 86 % full")
		f.contains("a database", f.ask(2, http.MethodPost, commands+"place?database=shop&shard=1", ""), "409", refusal)
		for _, name := range []string{"small", "large"} {
			f.contains(name, f.ask(2, http.MethodPut, "/kv/spaces/"+name, `{"shard":1}`), "409", refusal)
		}
		if time.Sleep(5 * time.Second); f.current().Revision != before {
			f.t.Errorf("the map has become %s", f.current().Encode())
		}
	})
}

func TestTheNodesOfAGrowThatIsCancelledEarlyBecomeSpares(t *testing.T) {
	withFleet(t, layout{shards: []int{1}, spares: 1}, func(f *fleet) {
		f.network.Delay(f.nodes[2].address, f.nodes[1].address, 200*time.Millisecond)
		f.awaitCommand(1, "grow?replicas=1")
		f.await("the new shard's store", func() bool { return f.member(2) != nil })
		if m := f.change(func(next *placement.Map) error { next.End(2); return nil }); m.Shard(2).ID != "" {
			f.t.Fatal("the map has the id already")
		}
		f.awaitStatus(2, "this node is a spare")
		f.grow(1, 1, "replicas=1")
	})
}
