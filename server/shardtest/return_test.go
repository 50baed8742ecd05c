package shardtest

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv"
)

// comeback is one way in which the store of a shard returns from the past.
type comeback struct {
	name  string
	shard int // and its only node
	how   string
}

const (
	byRestore = "restored"
	byReset   = "reset"
	byFolder  = "with an older folder"
)

var comebacks = []comeback{
	{"shard 1 restored", 1, byRestore}, {"shard 1 reset", 1, byReset},
	{"shard 2 restored", 2, byRestore}, {"shard 2 reset", 2, byReset}, {"shard 2 with an older folder", 2, byFolder},
}

// keep saves the present state of the shard, and returns what brings it back.
func (c comeback) keep(f *fleet, place backup.Location) (back func()) {
	f.t.Helper()
	folder := f.t.TempDir()
	if c.how == byRestore {
		f.backUp(1, place)
	} else {
		f.stop(c.shard)
		f.must(os.CopyFS(folder, os.DirFS(f.nodes[c.shard].folder)))
		f.start(c.shard)
		f.awaitReady(c.shard)
	}
	return func() {
		f.stop(c.shard)
		if c.how == byRestore && c.shard == 1 {
			folder, _ = f.restoredFolder(place)
		}
		if c.how == byFolder { // as a disk snapshot, which lists no gap
			keepBirth(f.nodes[c.shard].folder, folder)
		}
		if f.nodes[c.shard].folder = folder; c.how == byReset {
			f.must(f.reset(c.shard, false))
		}
		f.start(c.shard)
		if c.how == byRestore && c.shard != 1 {
			f.await("the order", func() bool { return f.ask(1, http.MethodPost, restorePath+"?shard=2", "").code == http.StatusOK })
		}
	}
}

// firstAnswer returns the first response that is not a refusal for now.
func (f *fleet) firstAnswer(i int, path string) (r response) {
	f.t.Helper()
	for until := time.Now().Add(2 * time.Minute); time.Now().Before(until); time.Sleep(20 * time.Millisecond) {
		if r = f.get(i, path); r.code != http.StatusServiceUnavailable {
			break
		}
	}
	return r
}

func TestAStoreThatReturnsIsBroughtUpToTheMap(t *testing.T) {
	for _, c := range comebacks {
		t.Run(c.name, func(t *testing.T) {
			if c.how == byReset && !seeds.Long() { // The tests below reset each kind of shard.
				t.Skip("it runs with VARVE_LONG=1")
			}
			l, place := backedUp(t, 1, 1, 1)
			withFleet(t, l, func(f *fleet) { c.run(f, place) })
		})
	}
}

func (c comeback) run(f *fleet, place backup.Location) {
	const third = 3
	own := placement.Number(c.shard)
	f.share(false)
	f.awaitMoves()
	f.writePast(1, "m", 2)
	now := time.Now()
	f.write(1, fortySeries("m", now))
	f.writePast(1, "mistake", 1)
	here := fmt.Sprintf(`{"shard":%d}`, c.shard)
	policies := map[string]string{"again": here, "gone": here, "kept": here, "left": here, "split": `{"shard":"all"}`}
	policies["memory"] = `{"engine":"memory","durability":"always"}`
	put := func(space, prefix string) {
		for i := range 6 {
			f.demand(1, http.MethodPut, fmt.Sprint("/kv/v1/", space, "/", prefix, i), prefix)
		}
	}
	for _, space := range slices.Sorted(maps.Keys(policies)) {
		f.declareAt(1, space, policies[space])
		put(space, "old")
	}
	// The store has the last deletion of this keyspace, and later keys.
	f.demand(1, http.MethodDelete, "/kv/spaces/kept", "")
	f.declareAt(1, "kept", here)
	put("kept", "new")
	f.awaitKeysAtRest()
	back := c.keep(f, place)

	f.both(1, http.MethodPost, "/api/v1/admin/tsdb/delete_series?match[]=mistake", "")
	for _, space := range []string{"again", "gone", "split", "memory"} {
		f.demand(1, http.MethodDelete, "/kv/spaces/"+space, "")
		if space != "gone" {
			f.declareAt(1, space, policies[space])
		}
	}
	f.declareAt(1, "left", fmt.Sprintf(`{"shard":%d}`, 3-c.shard))
	f.demand(1, http.MethodDelete, "/kv/v1/left/old0", "")
	f.awaitKeysAtRest()

	// Of the slots that the shard gives away, some come back.
	f.form(third, third)
	from := (c.shard - 1) * placement.Slots / 2
	given, returned := placement.Range(from, from+placement.Slots/3), placement.Range(from, from+placement.Slots/8)
	f.give(given, third, true)
	f.awaitMoves()
	f.give(returned, own, false)
	f.await("the bound", func() bool { return f.current().Holds[0].Before != placement.Unbounded })
	f.awaitKeysAtRest()
	f.bring()

	back()
	f.contains("the first count", f.firstAnswer(third, instant(`count(last_over_time({__name__=~"m.*"}[10d]))`, now)), `"40"`)
	f.awaitReady(c.shard)
	for space, want := range map[string]int{"again": 0, "gone": 0, "split": 0, "memory": 0, "kept": 6, "left": 5} {
		path := "/kv/v1/" + space + "?limit=100"
		if f.firstAnswer(c.shard, path); len(f.listedKeys(c.shard, path)) != want {
			f.t.Errorf("%s has the keys %v, and not %d", space, f.listedKeys(c.shard, path), want)
		}
		f.demand(third, http.MethodPut, "/kv/v1/"+space+"/later", "value")
	}
	if list := f.get(1, "/kv/spaces").body; strings.Contains(list, `"gone","declared":true`) {
		f.t.Errorf("a deleted keyspace is declared: %s", list)
	}
	f.await("the old keys to go", func() bool {
		_, err := f.member(c.shard).Rows().Get([]byte("Kleft\x00\x01old0"))
		return errors.Is(err, kv.ErrNotFound)
	})
	for _, query := range []string{everything(now), instant("sum(m)", now), instant("sum(count_over_time(m[10d]))", now)} {
		f.same(third, query)
	}
	shards := f.member(c.shard).Shards()
	f.await("the erasure", func() bool { return shards.Excess(shards.Logged()).Empty() })
	f.same(c.shard, everything(now))
	f.stop(c.shard)
	if left := (moving{fleet: f}).storedSlots(c.shard).Intersect(given.Without(returned)); !left.Empty() {
		f.t.Errorf("the store keeps the slots %s", left)
	}
}

func TestASurvivorThatWasRemovedIsBroughtUpToTheMap(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 3}, reference: true, flags: []string{"--cluster.detour-after=0"}}, func(f *fleet) {
		f.share(false)
		f.declareAt(1, "again", `{"shard":2}`)
		f.demand(1, http.MethodPut, "/kv/v1/again/k", "old")
		now := time.Now()
		f.write(1, fortySeries("m", now)+fortySeries("mistake", now))
		f.must(f.member(4).CatchUp(f.t.Context()))
		f.stop(4)
		f.await("the removal", func() bool {
			f.ask(2, http.MethodDelete, commands+"nodes/n4", "")
			return len(f.current().Shard(2).Nodes) == 2
		})
		f.both(1, http.MethodPost, "/api/v1/admin/tsdb/delete_series?match[]=mistake", "")
		f.demand(1, http.MethodDelete, "/kv/spaces/again", "")
		f.declareAt(1, "again", `{"shard":2}`)
		f.give(placement.Range(placement.Slots*3/4, placement.Slots), 1, true)
		f.awaitMoves()
		f.awaitKeysAtRest()
		f.stop(2, 3)
		f.must(f.reset(4, false))
		f.start(4)
		f.contains("the first sum", f.firstAnswer(1, instant(`count({__name__=~"m.*"})`, now)), `"40"`)
		f.contains("the deleted key", f.firstAnswer(1, "/kv/v1/again/k"), "404")
		f.same(1, everything(now))
	})
}

func TestShard1LearnsOfADeletionFromAShardThatBeganAfterIt(t *testing.T) {
	l, place := backedUp(t, 1, 1, 1)
	withFleet(t, l, func(f *fleet) {
		now := time.Now()
		f.write(1, fortySeries("m", now)+fortySeries("mistake", now))
		back := comeback{shard: 1, how: byRestore}.keep(f, place)
		f.both(1, http.MethodPost, "/api/v1/admin/tsdb/delete_series?match[]=mistake", "")
		f.both(1, http.MethodPost, "/api/v1/admin/tsdb/delete_series?match[]=other", "")
		f.form(3, 3)
		f.await("the numbers of shard 3", func() bool { return f.member(3).Replica().Deletions().Done == 2 })
		f.change(func(next *placement.Map) error {
			next.End(2)
			return nil
		})
		f.await("the map", func() bool { return f.member(1).Shards().Client.Bring(f.t.Context(), 3) == nil })
		back()
		f.contains("the first count", f.firstAnswer(3, instant(`count({__name__=~"m.*"})`, now)), `"40"`)
	})
}

func TestARestoredShard1DropsThePolicyOfADeletedKeyspace(t *testing.T) {
	l, place := backedUp(t, 0, 1, 1)
	l.reference = false
	withFleet(t, l, func(f *fleet) {
		f.declareAt(1, "again", `{"shard":2,"ttl":"5s"}`)
		back := comeback{shard: 1, how: byRestore}.keep(f, place)
		f.demand(1, http.MethodDelete, "/kv/spaces/again", "")
		f.declareAt(1, "again", `{"shard":2}`)
		back()
		f.await("the map", func() bool { return f.member(1) != nil && f.member(1).Serves() == nil })
		time.Sleep(15 * time.Second) // in which shard 2 fetches the policies
		f.demand(2, http.MethodPut, "/kv/v1/again/k", "new")
		time.Sleep(7 * time.Second)
		f.contains("the key", f.get(2, "/kv/v1/again/k"), "200 new")
		f.contains("the policy", f.get(1, "/kv/spaces/again"), `"shard":2`)
	})
}

func TestShard1WithOlderFoldersAsksForAReset(t *testing.T) {
	l, place := backedUp(t, 0, 1, 1)
	withFleet(t, l, func(f *fleet) {
		now := time.Now()
		f.write(1, fortySeries("m", now))
		back := comeback{shard: 1, how: byFolder}.keep(f, place)
		f.share(true)
		f.awaitMoves()
		back()
		const advice = "run varve cluster reset"
		f.await("the advice", func() bool { return f.member(1) != nil && strings.Contains(fmt.Sprint(f.member(1).Serves()), advice) })
		f.contains("a change", f.ask(1, http.MethodPost, commands+"pause", ""), advice)
		f.contains("a key", f.ask(1, http.MethodPut, "/kv/v1/default/k", "value"), "503")
		f.stop(1)
		f.must(f.reset(1, false))
		f.start(1)
		f.contains("the first count", f.firstAnswer(2, instant("count(m)", now)), `"40"`)
	})
}

func TestAnOlderFolderServesWithoutShard1AndCatchesUpLater(t *testing.T) {
	l, place := backedUp(t, 0, 1, 1)
	l.reference = false
	withFleet(t, l, func(f *fleet) {
		f.declareAt(1, "stays", `{"shard":2}`)
		f.demand(1, http.MethodPut, "/kv/v1/stays/k", "old")
		f.awaitKeysAtRest()
		back := comeback{shard: 2, how: byFolder}.keep(f, place)
		f.declareAt(1, "came", `{"shard":2}`)
		f.awaitKeysAtRest()
		f.stop(1)
		back()
		f.awaitReady(2)
		f.contains("a key", f.get(2, "/kv/v1/stays/k"), "200 old")
		f.start(1)
		f.awaitReady(1)
		f.await("the keyspace that came", func() bool { return f.ask(1, http.MethodPut, "/kv/v1/came/k", "new").code == http.StatusCreated })
		f.contains("the log", f.log.String(), "keys are lost")
		f.wantLosses(1, "keyspace/came", map[string]bool{"/kv/v1/came/k": true})
	})
}

func TestAnOlderFolderTakesTheMapFromAThirdShard(t *testing.T) {
	l, place := backedUp(t, 0, 1, 1, 1)
	l.reference = false
	withFleet(t, l, func(f *fleet) {
		f.declareAt(1, "again", `{"shard":2}`)
		f.demand(1, http.MethodPut, "/kv/v1/again/k", "old")
		f.awaitKeysAtRest()
		back := comeback{shard: 2, how: byFolder}.keep(f, place)
		f.demand(1, http.MethodDelete, "/kv/spaces/again", "")
		f.declareAt(1, "again", `{"shard":2}`)
		f.awaitKeysAtRest()
		f.bring()
		f.stop(1)
		back()
		f.awaitReady(2)
		f.contains("the deleted key", f.firstAnswer(2, "/kv/v1/again/k"), "404")
	})
}

func TestDeletedKeyspacesWithCopiesOrRegionsStayDeleted(t *testing.T) {
	for _, c := range []comeback{comebacks[0], comebacks[2]} {
		t.Run(c.name, func(t *testing.T) {
			l, place := backedUp(t, 0, 1, 1)
			l.reference = false
			withRegions(t, atlas{sites: []site{{name: "eu", layout: l}}}, func(w *globe) { c.repeatReplicatedDrops(w.fleets[0], place) })
		})
	}
}

func (c comeback) repeatReplicatedDrops(f *fleet, place backup.Location) {
	spaces := []string{"copies", "regions"}
	declare := func(space string) {
		sites := map[string]string{"copies": "1", "regions": `["eu"]`}[space]
		f.await("the policy of "+space, func() bool {
			return f.ask(1, http.MethodPut, "/kv/spaces/"+space, fmt.Sprintf(`{"shard":%d,%q:%s}`, c.shard, space, sites)).code/100 == 2
		})
	}
	put := func(space, key string) {
		f.await("a write to "+space, func() bool { return f.ask(1, http.MethodPut, "/kv/v1/"+space+"/"+key, "v").code/100 == 2 })
	}
	for _, space := range spaces {
		declare(space)
		put(space, "old")
	}
	f.awaitKeysAtRest()
	back := c.keep(f, place)
	for _, space := range spaces {
		f.demand(1, http.MethodDelete, "/kv/spaces/"+space+"?force=true", "")
		declare(space)
	}
	f.awaitKeysAtRest()
	back()
	f.awaitReady(c.shard)
	for _, space := range spaces {
		if r := f.get(1, "/kv/v1/"+space+"/old"); r.code == http.StatusOK {
			f.t.Errorf("the deleted key of %s is back", space)
		}
		declare(space)
		put(space, "new")
		f.contains("the deleted key of "+space, f.firstAnswer(1, "/kv/v1/"+space+"/old"), "404")
	}
}
