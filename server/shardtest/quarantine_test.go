package shardtest

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/placement"
)

func (f *fleet) quarantine(shard int, query string) response {
	return f.ask(1, http.MethodPost, fmt.Sprint(commands, "quarantine?shard=", shard, query), "")
}

func (f *fleet) awaitQuarantine(shard int, names string) {
	f.t.Helper()
	f.await("the quarantine of ["+names+"]", func() bool {
		return strings.Contains(strings.ReplaceAll(f.quarantine(shard, "").body, `"`, ""), "quarantined:["+names+"]")
	})
}

func (f *fleet) startAndAwait(nodes ...int) {
	f.t.Helper()
	f.start(nodes...)
	f.awaitReady(nodes...)
}

// forgetDrops deletes so many keyspaces that the map forgets all earlier deletions.
func (f *fleet) forgetDrops() {
	f.change(func(next *placement.Map) error {
		for i := range placement.DropsMax {
			next.Drop(fmt.Sprint("other", i))
		}
		return nil
	})
}

func TestAStoreQuarantinesWhatTheMapMayHaveForgotten(t *testing.T) {
	for c, want := range map[comeback]string{
		comebacks[0]: "keyspace/again,keyspace/memory,keyspace/sound",
		comebacks[2]: "keyspace/again",
	} {
		t.Run(c.name, func(t *testing.T) {
			l, place := backedUp(t, 0, 1, 1)
			l.reference = false
			withFleet(t, l, func(f *fleet) {
				here := fmt.Sprintf(`{"shard":%d}`, c.shard)
				for space, policy := range map[string]string{"again": here, "sound": here, "memory": `{"engine":"memory","durability":"always"}`} {
					f.declareAt(1, space, policy)
					f.demand(1, http.MethodPut, "/kv/v1/"+space+"/k", "old")
				}
				f.awaitKeysAtRest()
				back := c.keep(f, place)
				f.demand(1, http.MethodDelete, "/kv/spaces/memory", "")
				f.demand(1, http.MethodDelete, "/kv/spaces/again", "")
				f.declareAt(1, "again", here)
				f.awaitKeysAtRest()
				f.forgetDrops()
				f.bring()
				back()
				f.awaitReady(c.shard)
				f.awaitQuarantine(c.shard, want)
				f.awaitKeysAtRest()
				f.restart(c.shard)
				f.awaitStatus(c.shard, "keyspace/again")
				f.contains("the deleted key", f.get(1, "/kv/v1/again/k"), "503", "#keys-in-quarantine")
				f.contains("a deletion", f.ask(1, http.MethodDelete, "/kv/spaces/again", ""), "503", "#keys-in-quarantine")
				if c.shard == 1 {
					f.contains("the key in memory", f.get(1, "/kv/v1/memory/k"), "503", "#keys-in-quarantine")
					f.contains("its decision", f.quarantine(1, "&name=keyspace/memory&keys=delete"), "200 ")
				}
				f.contains("no decision", f.quarantine(c.shard, "&name=all"), "400 ")
				f.contains("a wrong name", f.quarantine(c.shard, "&name=again&keys=delete"), "409 ")
				f.contains("one decision", f.quarantine(c.shard, "&name=keyspace/again&keys=delete"), "200 ")
				f.contains("the rest", f.quarantine(c.shard, "&name=all&keys=keep"), `"quarantined":[]`)
				for space, want := range map[string]string{"again": "404", "memory": "404", "sound": "200 old"} {
					f.contains(space, f.get(1, "/kv/v1/"+space+"/k"), want)
				}
			})
		})
	}
}

func TestAShardThatWasOnlyAwayQuarantinesNothing(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}}, func(f *fleet) {
		f.declareAt(1, "sound", `{"shard":2}`)
		f.declareAt(1, "cleared", `{"shard":2}`)
		f.demand(1, http.MethodPut, "/kv/v1/sound/k", "old")
		f.awaitKeysAtRest()
		f.stop(2)
		f.forgetDrops()
		f.change(func(next *placement.Map) error { // The shard has stopped in the middle of this deletion.
			next.Drop("cleared")
			return nil
		})
		f.stop(1)
		f.startAndAwait(2)
		f.startAndAwait(1)
		f.bring()
		time.Sleep(5 * time.Second)
		f.contains("the key", f.get(1, "/kv/v1/sound/k"), "200 old")
		f.declareAt(1, "sound", `{"shard":1}`)
		f.awaitKeysAtRest()
		f.awaitQuarantine(2, "")
	})
}

func TestAnOlderFolderThatHasServedQuarantinesDeletedKeyspaces(t *testing.T) {
	t.Run("three nodes that keep running", func(t *testing.T) {
		l, _ := backedUp(t, 0, 1, 3)
		l.reference = false
		withFleet(t, l, func(f *fleet) {
			f.serveOlderFolders(2, 3, 4)
			f.startAndAwait(1)
			for i := 1; i <= 4; i++ {
				f.contains("the deleted key", f.get(i, "/kv/v1/again/old"), "503", "#keys-in-quarantine")
			}
			f.awaitQuarantine(2, "keyspace/again,keyspace/gone,keyspace/left")
			f.contains("the findings", f.findings(1), "cluster problem quarantine", "keyspace/again")
			f.contains("a backup", f.demand(1, http.MethodPost, "/api/v1/admin/backup", ""), "shard 2: it has keys in quarantine")
			f.contains("a write", f.ask(3, http.MethodPut, "/kv/v1/again/k", "v"), "503", "#keys-in-quarantine")
			f.contains("a sound key", f.get(3, "/kv/v1/sound/new"), "200 new")
			f.contains("the decision", f.quarantine(2, "&name=all&keys=delete"), "200 ")
			f.contains("the deleted key", f.get(3, "/kv/v1/again/old"), "404")
			f.contains("the key on shard 1", f.get(3, "/kv/v1/left/old"), "200 old")
			f.await("the end of the problem", func() bool { return !strings.Contains(f.get(3, "/api/v1/status/cluster").body, "#keys-in") })
		})
	})
	t.Run("one node that restarts and is drained", func(t *testing.T) {
		withFleet(t, layout{shards: []int{1, 1}}, func(f *fleet) {
			f.serveOlderFolders(2)
			f.stop(2)
			f.startAndAwait(1)
			f.startAndAwait(2)
			f.awaitQuarantine(2, "keyspace/again,keyspace/gone,keyspace/left")
			f.demand(1, http.MethodPut, "/kv/spaces/again", `{}`)
			f.declareAt(1, "sound", `{}`)
			f.contains("a key that is to move", f.get(1, "/kv/v1/again/old"), "503", "#keys-in-quarantine")
			f.contains("keeping all", f.quarantine(2, "&name=all&keys=keep"), "409 ", "lose_data=true")
			f.awaitQuarantine(2, "keyspace/again,keyspace/gone,keyspace/left")
			f.contains("keeping one", f.quarantine(2, "&name=keyspace/again&keys=keep"), "200 ")
			f.awaitKeysAtRest()
			f.contains("the kept key", f.get(1, "/kv/v1/again/new"), "200 new")
			f.demand(1, http.MethodPost, commands+"drain?shard=2", "")
			time.Sleep(20 * time.Second)
			f.stop(2)
			f.readOnly(f.nodes[2].folder, func() {
				f.contains("a key of the deleted keyspace", f.get(reference, "/kv/v1/gone/new"), "200 new")
				f.contains("a key of the moved keyspace", f.get(reference, "/kv/v1/left/new"), "200 new")
			})
			f.startAndAwait(2)
			f.contains("giving them up", f.quarantine(2, "&name=all&keys=keep&lose_data=true"), "200 ")
			f.awaitSpare(2)
		})
	})
}

// serveOlderFolders stops shard 1, and has shard 2 take writes with folders from before two deletions and a move.
func (f *fleet) serveOlderFolders(nodes ...int) {
	spaces := []string{"again", "gone", "left", "sound"}
	for _, space := range spaces {
		f.declareAt(1, space, `{"shard":2}`)
		f.demand(1, http.MethodPut, "/kv/v1/"+space+"/old", "old")
	}
	f.awaitKeysAtRest()
	f.stop(nodes...)
	older := map[int]string{}
	for _, i := range nodes {
		older[i] = f.t.TempDir()
		f.must(os.CopyFS(older[i], os.DirFS(f.nodes[i].folder)))
	}
	f.startAndAwait(nodes...)
	f.demand(1, http.MethodDelete, "/kv/spaces/gone", "")
	f.demand(1, http.MethodDelete, "/kv/spaces/again", "")
	f.declareAt(1, "again", `{"shard":2}`)
	f.declareAt(1, "left", `{"shard":1}`)
	f.awaitKeysAtRest()
	f.stop(1)
	f.stop(nodes...)
	for i, folder := range older {
		f.nodes[i].folder = folder
	}
	f.startAndAwait(nodes...)
	for _, space := range spaces {
		f.demand(nodes[0], http.MethodPut, "/kv/v1/"+space+"/new", "new")
	}
}

func TestAStoreThatReturnsGivesUpItsRedisSlots(t *testing.T) {
	for name, alone := range map[string]bool{"beside shard 1": false, "alone": true} {
		t.Run(name, func(t *testing.T) {
			l, place := backedUp(t, 1, 1, 1)
			l.reference = false
			withFleet(t, withRedisListeners(l, 3), func(f *fleet) {
				each := func(do func(c *redisClient, key string, owner placement.Number)) {
					time.Sleep(3 * time.Second) // in which the gossip spreads the addresses for Redis
					c := f.redisAt(2)
					defer c.leave()
					for i := range 30 {
						do(c, fmt.Sprint("k", i), f.current().OwnerOf(redisCluster, fmt.Append(nil, "k", i)))
					}
				}
				spread := func(shards int, value string) {
					f.share(false)
					f.await("the slots", func() bool { return len(f.current().PartsOf(redisCluster)) == shards })
					f.awaitKeysAtRest()
					each(func(c *redisClient, key string, _ placement.Number) { f.contains(key, c.do("SET", key, value), "+OK") })
				}
				spread(2, "old")
				back := comeback{shard: 2, how: byFolder}.keep(f, place)
				f.form(3, 3)
				spread(3, "new")
				if alone {
					f.stop(1, 3)
				}
				back()
				f.awaitReady(2)
				c := f.redisAt(2)
				defer c.leave()
				if alone {
					f.startAndAwait(1, 3)
					f.awaitQuarantine(2, "redis/")
					f.contains("a key", c.here("GET", "k0"), "CLUSTERDOWN", "quarantine")
					f.contains("the decision", f.quarantine(2, "&name=redis/&keys=keep&lose_data=true"), "200 ")
				}
				own := 0
				each(func(c *redisClient, key string, owner placement.Number) {
					want := "new"
					if owner == 2 {
						want = "old"
						own++
					}
					c.leave()
					c.address = clusterAddress(2)
					f.contains(key, c.do("GET", key), want)
				})
				if got := c.here("DBSIZE"); got != fmt.Sprint(":", own) {
					t.Errorf("shard 2 has %s keys, and owns %d", got, own)
				}
			})
		})
	}
}
