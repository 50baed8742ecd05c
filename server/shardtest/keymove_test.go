package shardtest

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/keys/document"
)

// countUp writes rising numbers to paths at a node, and reads each back. Stop returns the longest wait for that.
func (f *fleet) countUp(i int, paths ...string) (stop func() time.Duration) {
	done := make(chan struct{})
	waits := make([]time.Duration, len(paths))
	var all sync.WaitGroup
	for p, path := range paths {
		all.Go(func() {
			for n := 0; ; n++ {
				began, body := time.Now(), fmt.Sprintf(`"n":%d}`, n)
				if w, r := f.ask(i, http.MethodPut, path, "{"+body), f.get(i, path); w.code/100 != 2 || !strings.Contains(r.body, body) {
					f.t.Errorf("%s: write %d gets %v, and a read %v", path, n, w, r)
				}
				waits[p] = max(waits[p], time.Since(began))
				select {
				case <-done:
					return
				case <-time.After(50 * time.Millisecond):
				}
			}
		})
	}
	return func() (longest time.Duration) {
		close(done)
		all.Wait()
		for _, wait := range waits {
			longest = max(longest, wait)
		}
		return longest
	}
}

func (f *fleet) awaitKeysAtRest() {
	f.t.Helper()
	f.await("the end of the moves of keys", func() bool {
		m := f.current()
		for i := range m.Placed {
			if p := &m.Placed[i]; !m.Arrived(p.Name) || len(p.Settling) > 0 {
				return false
			}
		}
		return true
	})
}

func TestKeysFollowGrowAndDrainUnderLoad(t *testing.T) {
	withFleet(t, layout{shards: []int{1}, spares: 3, flags: []string{"--cluster.copy-rate=2MiB"}}, func(f *fleet) {
		f.demand(1, http.MethodPut, "/kv/spaces/split", `{"shard":"all","value_max":"4MiB"}`)
		large := strings.Repeat("0123456789", 150_000)
		f.demand(1, http.MethodPut, "/kv/v1/split/foo", large)
		f.demand(1, http.MethodPut, "/kv/v1/split/{foo}brief?ttl=30s", "v")
		f.grow(1, 3, "")
		for a := 1; a <= 4; a++ {
			for b := 1; b <= 4; b++ {
				f.network.Delay(f.nodes[a].address, f.nodes[b].address, 5*time.Millisecond)
			}
		}
		f.awaitReady(2, 3, 4)
		paths := []string{"/kv/v1/split/{foo}n", "/kv/v1/split/bar", "/kv/v1/whole/n", "/kv/docs/shop.c/1"}
		stop := f.countUp(1, paths...)
		f.declareAt(1, "whole", `{"shard":2,"watch":true}`)
		f.demand(1, http.MethodPost, commands+"place?database=shop&shard=2", "")
		f.awaitKeysAtRest()
		f.contains("the status", f.sharding(3).Keys, "the database shop", "the keyspace split", "the keyspace whole")
		f.contains("the status", f.get(3, "/api/v1/status/cluster"),
			`"parts":[{"shard":1,"slots":8192},{"shard":2,"slots":8192}],"slotsLeft":0`)

		f.awaitNoHolds()
		f.demand(1, http.MethodPost, commands+"pause", "")
		f.contains("the drain", f.demand(1, http.MethodPost, commands+"drain?shard=2", ""),
			"the keyspace whole is placed on shard 2, and goes to shard 1", `"name":"split","slots":8192`)
		f.awaitSummary(2, "gives its keys away, paused")
		if time.Sleep(3 * time.Second); f.current().Shard(2).State != placement.Draining {
			f.t.Fatal("the shard has ended with its keys")
		}
		f.demand(1, http.MethodPost, commands+"resume", "")
		f.awaitKeysAtRest()
		pause := stop()
		if f.t.Logf("with round trips of 10 ms, a write and a read took at most %v", pause); pause > time.Second {
			f.t.Error("that is too long")
		}
		f.await("the end of the shard", func() bool { return f.current().Shard(2).State == placement.Ended })
		if got := f.get(1, "/kv/v1/split/foo"); got.body != large || len(f.current().Placed) != 1 {
			f.t.Errorf("the large value is %.200s, and the map %s", got, f.current().Encode())
		}
		f.contains("a lifetime", f.get(1, "/kv/v1/split/{foo}brief").header, "Varve-Expires")
		f.contains("the metrics", f.get(1, "/metrics"), `varve_cluster_key_moves_total{outcome="committed"} 6`)
	})
}

func TestShardsThatAreSetBackServeNoKeyThatHasMoved(t *testing.T) {
	l, place := backedUp(t, 0, 1, 1)
	l.reference = false
	withFleet(t, l, func(f *fleet) {
		put := func(value string) {
			for _, space := range []string{"left", "came", "stays"} {
				f.demand(1, http.MethodPut, "/kv/v1/"+space+"/k", value)
			}
		}
		awaitValue := func(space, want, never string) {
			f.await(want+" in "+space, func() bool {
				got := f.get(1, "/kv/v1/"+space+"/k").String()
				if got == never {
					f.t.Fatalf("%s has %s", space, got)
				}
				return strings.HasPrefix(got, want)
			})
		}
		f.declareAt(1, "left", `{"shard":2}`)
		f.declareAt(1, "stays", `{"shard":2}`)
		put("old")
		f.awaitKeysAtRest()
		f.backUp(1, place)
		f.declareAt(1, "left", `{}`)
		f.declareAt(1, "came", `{"shard":2}`)
		put("new")
		f.awaitKeysAtRest()

		f.empty(2)
		f.start(2)
		f.contains("the restore", f.orderRestore(1, "?shard=2"), "the keyspace came came to shard 2 after the backup")
		awaitValue("stays", "200 old", "")
		awaitValue("came", "404", "200 old")
		awaitValue("left", "200 new", "200 old")
		f.contains("the log", f.log.String(), "keys are lost")
		f.wantLosses(1, "keyspace/came keyspace/stays", map[string]bool{"/kv/v1/came/k": true, "/kv/v1/left/k": false})
		if _, err := f.member(2).Rows().Get([]byte("Kleft\x00\x01k")); err == nil {
			f.t.Error("the shard keeps a key that has moved away")
		}

		f.stop(2)
		f.must(f.reset(2, false))
		f.start(2)
		awaitValue("stays", "200 old", "")

		// The first shard returns to when it had the database, and its own map says so.
		f.demand(1, http.MethodPut, "/kv/docs/shop.c/1", `{"v":"old"}`)
		f.backUp(1, place)
		f.demand(1, http.MethodPost, commands+"place?database=shop&shard=2", "")
		f.demand(1, http.MethodPut, "/kv/docs/shop.c/1", `{"v":"new"}`)
		f.awaitKeysAtRest()
		f.stop(1, 2)
		f.nodes[1].folder, _ = f.restoredFolder(place)
		f.start(1)
		f.awaitReady(1)
		f.contains("a read", f.get(1, "/kv/docs/shop.c/1"), "503 ", "restored")
		f.start(2)
		f.await("the first shard's keys", func() bool { return f.get(1, "/kv/v1/left/k").String() == "200 new" })
		f.awaitReady(2)
		f.contains("the document", f.get(1, "/kv/docs/shop.c/1"), "new")
		if m := f.current(); m.OwnerOf(document.Unit("shop"), nil) != 2 {
			f.t.Errorf("the map is %s", m.Encode())
		}

		f.stop(2)
		f.await("the loss", func() bool { return f.get(1, "/kv/v1/stays/k").code == http.StatusServiceUnavailable })
		f.contains("the loss", f.demand(1, http.MethodPost, commands+"drain?shard=2&lose_data=true", ""),
			`"keys":[{"kind":"database","name":"shop","slots":16384},{"kind":"keyspace","name":"came"`)
		awaitValue("stays", "404", "200 old")
		put("last")
	})
}

func TestPlacingManyKeysAtOnceLogsNoVoidMapAndFlushesNothing(t *testing.T) {
	const databases = 12
	withFleet(t, layout{shards: []int{3, 1}}, func(f *fleet) {
		f.share(false)
		f.awaitMoves()
		f.network.Delay(f.nodes[1].address, f.nodes[2].address, time.Millisecond)
		f.network.Delay(f.nodes[1].address, f.nodes[3].address, time.Millisecond)
		f.network.Delay(f.nodes[2].address, f.nodes[3].address, time.Millisecond)
		f.declareAt(1, "first", `{"shard":2}`)
		f.awaitKeysAtRest()
		first, second := f.member(f.leader(1)).Replica().Tail(), f.member(4).Replica().Tail()
		before, beforeSecond, revision := first.End(), second.End(), f.current().Revision
		var all sync.WaitGroup
		for i := range databases {
			all.Go(func() {
				f.contains("placing", f.ask(1, http.MethodPost, fmt.Sprint(commands, "place?shard=2&database=d", i), ""), "200")
			})
		}
		all.Wait()
		f.awaitKeysAtRest()
		if first.End().Epoch != before.Epoch || second.End().Epoch != beforeSecond.Epoch {
			f.t.Errorf("the logs went from %v and %v to %v and %v", before, beforeSecond, first.End(), second.End())
		}
		entries, maps := first.End().Sequence-before.Sequence, f.current().Revision-revision
		if maps != 4*databases || entries >= maps+databases {
			f.t.Errorf("%d entries have brought %d maps", entries, maps)
		}
	})
}
