package shardtest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/region"
	"github.com/varve-db/varve/server/config"
)

const (
	inEUAndUS   = `{"regions":["eu","us"]}`
	atHomeInEU  = `{"regions":["eu","us"],"home":"eu"}`
	promotePath = "/api/v1/admin/regions/promote?keyspace="
)

var twoSingleNodes = []site{{name: "eu"}, {name: "us"}}

// partAt returns a node's row of a keyspace's keys without a rule.
func (f *fleet) partAt(i int, space string) region.KeyspaceStatus {
	for _, row := range f.regions(i).Keyspaces {
		if row.Keyspace == space && row.Rule == "" {
			return row
		}
	}
	return region.KeyspaceStatus{}
}

func (f *fleet) awaitPart(space, state string) (row region.KeyspaceStatus) {
	f.t.Helper()
	for until := time.Now().Add(time.Minute); row.State != state; time.Sleep(200 * time.Millisecond) {
		if time.Now().After(until) {
			f.t.Fatalf("%s in %s is not %q: %+v", space, f.outpost.name, state, row)
		}
		row = f.partAt(1, space)
	}
	return row
}

// shareKeyspace declares a keyspace in some regions, and waits until they agree.
func shareKeyspace(space, policy string, all ...*fleet) {
	all[0].t.Helper()
	for _, f := range all {
		f.declareAt(1, space, policy)
	}
	awaitSameKeys(space, all...)
}

// awaitSameKeys waits until some regions have the same versions of a keyspace's keys without a rule.
func awaitSameKeys(space string, all ...*fleet) {
	all[0].t.Helper()
	all[0].await("equal checksums of "+space, func() bool {
		var sums []string
		for _, f := range all {
			row := f.awaitPart(space, "ok")
			sums = append(sums, fmt.Sprint(row.Checksum, row.Unsent))
		}
		return len(slices.Compact(sums)) == 1
	})
}

func (f *fleet) expect(method, path, body string, wanted ...string) {
	f.t.Helper()
	f.contains(fmt.Sprintf("%s %s in %s", method, path, f.outpost.name), f.ask(1, method, path, body), wanted...)
}

func (f *fleet) putKeys(space, prefix string, count int) {
	f.t.Helper()
	for n := range count {
		f.demand(1, http.MethodPut, fmt.Sprintf("/kv/v1/%s/%s%02d", space, prefix, n), "v")
	}
}

func (f *fleet) expectKeys(space, prefix string, count int) {
	f.t.Helper()
	if got := f.listedKeys(1, "/kv/v1/"+space+"?prefix="+prefix); len(got) != count {
		f.t.Errorf("%s has %d keys with the prefix %q, not %d: %.300s", f.outpost.name, len(got), prefix, count, fmt.Sprint(got))
	}
}

// increments is what a client has seen of its INCR commands.
type increments struct {
	results []int
	unknown int // These may have happened.
}

// keepIncrementing sends INCR to a node until stop is called.
func (f *fleet) keepIncrementing(i int, space string, pause time.Duration) (stop func() increments) {
	var seen increments
	done := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for {
			var reply struct{ Result int }
			switch r := f.ask(i, http.MethodPost, "/kv/commands/"+space, `["INCR","n"]`); {
			case r.code == http.StatusOK && json.Unmarshal([]byte(r.body), &reply) == nil:
				seen.results = append(seen.results, reply.Result)
			case r.code == 0 && !strings.Contains(r.body, "refused"), strings.Contains(r.body, "may still happen"):
				seen.unknown++
			}
			select {
			case <-done:
				return
			case <-time.After(pause):
			}
		}
	})
	return func() increments {
		close(done)
		running.Wait()
		return seen
	}
}

// expectCount compares the counter with what clients have seen, and returns their results.
func (f *fleet) expectCount(space string, clients ...increments) (results []int) {
	f.t.Helper()
	unknown := 0
	for _, c := range clients {
		results = append(results, c.results...)
		unknown += c.unknown
	}
	var count int
	_, err := fmt.Sscan(f.demand(1, http.MethodGet, "/kv/v1/"+space+"/n", "").body, &count)
	if err != nil || count < len(results) || count > len(results)+unknown {
		f.t.Errorf("%s counts %d after %d increments and %d unknown ones: %v", f.outpost.name, count, len(results), unknown, err)
	}
	return results
}

// walkStore visits all rows of a stopped node.
func (f *fleet) walkStore(i int, visit func(key, value []byte)) {
	f.t.Helper()
	store, err := pebblekv.Open(filepath.Join(f.nodes[i].folder, config.StoreFolder), pebblekv.Options{Reserve: -1})
	f.must(err)
	defer store.Close()
	f.must(kv.Walk(store, []byte{0}, []byte{0xff}, func(_ []byte, err error) { f.must(err) }, func(key, value []byte) bool {
		visit(key, value)
		return true
	}))
}

// replicatedRows counts the rows of keys that a stopped node has, and checks all rows of their family.
func (f *fleet) replicatedRows(i int) (count int) {
	f.t.Helper()
	f.walkStore(i, func(key, value []byte) {
		if key[0] != keyspace.Regional {
			return
		}
		f.must(crdt.CheckRow(key, value))
		if _, rest, err := crdt.CutPart(key); err == nil && rest[0] == 'r' {
			count++
		}
	})
	return count
}

func TestKeysOfRegionsConvergeAfterACutWithKills(t *testing.T) {
	withRegions(t, atlas{sites: []site{{name: "eu"}, {name: "us", layout: layout{shards: []int{3}}}}}, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		eu.demand(1, http.MethodPut, "/kv/spaces/carts", inEUAndUS)
		eu.putKeys("carts", "old", 5)
		eu.awaitPart("carts", "not declared in us")
		shareKeyspace("carts", inEUAndUS, us, eu)
		us.expectKeys("carts", "old", 5)

		follower := us.leader(1)%3 + 1
		here, there := eu.keepIncrementing(1, "carts", time.Second), us.keepIncrementing(follower, "carts", time.Second)
		w.cut(eu, us, true)
		eu.awaitPart("carts", "unreachable")
		eu.demand(1, http.MethodDelete, "/kv/v1/carts/old00", "")
		us.demand(1, http.MethodDelete, "/kv/v1/carts/old01", "")
		eu.demand(1, http.MethodPut, "/kv/v1/carts/both", "first")
		time.Sleep(time.Second)
		us.demand(1, http.MethodPut, "/kv/v1/carts/both", "second")
		if unsent := eu.partAt(1, "carts").Unsent; unsent < 2 {
			t.Errorf("%d changes count as unsent", unsent)
		}
		clients := []increments{here()}
		leader := us.leader(1)
		eu.kill(1)
		us.kill(leader)
		time.Sleep(5 * time.Second)
		eu.start(1)
		us.start(leader)
		eu.awaitReady(1)
		here = eu.keepIncrementing(1, "carts", time.Second)
		time.Sleep(10 * time.Second)
		if lag := eu.peer(1, "us").KeyLagSeconds; lag == nil || *lag < 5 {
			t.Errorf("the lag during the cut is %v", lag)
		}
		clients = append(clients, here(), there())

		w.cut(eu, us, false)
		awaitSameKeys("carts", eu, us)
		for _, f := range []*fleet{eu, us} {
			f.expectCount("carts", clients...)
			f.expectKeys("carts", "old", 3)
			f.expect(http.MethodGet, "/kv/v1/carts/both", "", "200 second")
		}
		if !strings.Contains(fmt.Sprint(eu.regions(1).Details, us.regions(1).Details), "key:both") {
			t.Error("no region shows the conflict")
		}
		time.Sleep(11 * time.Second) // for the sweep
		if eu.stop(1); eu.replicatedRows(1) != 5 {
			t.Errorf("five keys have %d rows", eu.replicatedRows(1))
		}
	})
}

//test:raced
func TestAHomeWritesAndHandsOver(t *testing.T) {
	withRegions(t, atlas{sites: twoSingleNodes}, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		shareKeyspace("flags", `{"regions":["eu","us"],"home":"eu","rules":[{"prefix":"us:","home":"us"},{"prefix":"all:"}]}`, eu, us)
		began := time.Now()
		us.contains("a lock", us.ask(1, http.MethodPut, "/kv/v1/flags/lock", "us", "If-None-Match", "*").code/100, "2")
		us.expect(http.MethodGet, "/kv/v1/flags/lock", "", "200 us")
		eu.contains("the same lock", eu.ask(1, http.MethodPut, "/kv/v1/flags/lock", "eu", "If-None-Match", "*"), "412")
		eu.demand(1, http.MethodPut, "/kv/v1/flags/lock", "new")
		us.expect(http.MethodGet, "/kv/v1/flags/lock?read=home", "", "200 new")
		if took := time.Since(began); took > 300*time.Millisecond {
			t.Errorf("a passed write and a passed read took %v", took)
		}
		us.contains("a passed condition", us.ask(1, http.MethodPut, "/kv/v1/flags/lock", "us", "If-None-Match", "*"), "412", "entity tag")
		us.contains("a condition without a home", us.ask(1, http.MethodPut, "/kv/v1/flags/all:k", "v", "If-None-Match", "*"), "400", "no lock")
		us.expect(http.MethodPost, "/kv/commands/flags", `["MSET","a","1","us:a","1"]`, "400", "cannot span")
		us.expect(http.MethodPost, promotePath+"flags&prefix=all:", "", "409", "no home")
		us.expect(http.MethodPut, "/kv/spaces/flags", `{"regions":["eu","us"],"home":"us"}`, "409", "varve region promote")
		us.expect(http.MethodPut, "/kv/spaces/flags", inEUAndUS, "409", "gain or lose")

		here, there := eu.keepIncrementing(1, "flags", 30*time.Millisecond), us.keepIncrementing(1, "flags", 30*time.Millisecond)
		for _, f := range []*fleet{us, eu} {
			time.Sleep(500 * time.Millisecond)
			f.demand(1, http.MethodPost, promotePath+"flags", "")
		}
		time.Sleep(500 * time.Millisecond)
		clients := []increments{there()}
		// The old home stores the term, and both die before the new one has heard of it.
		time.AfterFunc(50*time.Millisecond, func() { w.cut(eu, us, true) })
		us.expect(http.MethodPost, promotePath+"flags", "", "503", "has not handed over")
		clients = append(clients, here())
		for _, f := range []*fleet{eu, us} {
			f.kill(1)
			f.start(1)
			f.awaitReady(1)
			f.expect(http.MethodPut, "/kv/v1/flags/k", "v", "503")
			f.expect(http.MethodGet, "/kv/v1/flags/lock", "", "200 new")
		}
		there = us.keepIncrementing(1, "flags", 200*time.Millisecond)
		w.cut(eu, us, false)
		time.Sleep(5 * time.Second)
		clients = append(clients, there())
		awaitSameKeys("flags", eu, us)
		results := eu.expectCount("flags", clients...)
		if slices.Sort(results); len(slices.Compact(slices.Clone(results))) != len(results) || len(clients[2].results) == 0 {
			t.Errorf("INCR has returned %v, and last %v", results, clients[2].results)
		}

		w.cut(eu, us, true)
		eu.demand(1, http.MethodPost, promotePath+"flags&force=true", "")
		eu.putKeys("flags", "forced", 2)
		us.putKeys("flags", "deposed", 2)
		w.cut(eu, us, false)
		w.awaitLinks()
		time.Sleep(2 * time.Second)
		us.contains("the home after the cut", us.partAt(1, "flags").Home, "eu")
		awaitSameKeys("flags", eu, us)
		eu.expectKeys("flags", "deposed", 2)
		us.expectKeys("flags", "forced", 2)

		eu.declareAt(1, "two", atHomeInEU)
		us.declareAt(1, "two", `{"regions":["eu","us"],"home":"us"}`)
		for _, f := range []*fleet{eu, us} {
			f.awaitPart("two", "rules differ")
			f.expect(http.MethodPut, "/kv/v1/two/k", "v", "503", "different homes")
			f.expect(http.MethodGet, "/metrics", "", `varve_crdt_rules_differ{keyspace="two"} 1`)
		}
		us.demand(1, http.MethodPost, promotePath+"two&force=true", "")
		awaitSameKeys("two", eu, us)
		eu.putKeys("two", "k", 1)
	})
}

func TestRestoresAndClonesOfARegionLoseNoKey(t *testing.T) {
	l, place := backedUp(t, 0)
	l.reference = false
	withRegions(t, atlas{sites: []site{{name: "eu", layout: l}, {name: "us"}}}, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		shareKeyspace("k", inEUAndUS, eu, us)
		shareKeyspace("flags", atHomeInEU, eu, us)
		eu.putKeys("k", "old", 3)
		eu.backUp(1, place)
		restored, _ := eu.restoredFolder(place)
		for round, folder := range []string{restored, eu.copyFolder(1)} {
			later, cut := fmt.Sprint("later", round), fmt.Sprint("cut", round)
			eu.demand(1, http.MethodDelete, fmt.Sprint("/kv/v1/k/old0", round), "")
			eu.putKeys("k", later, 2)
			awaitSameKeys("k", eu, us)
			w.cut(eu, us, true)
			eu.stop(1)
			eu.nodes[1].folder = folder
			eu.start(1)
			eu.awaitReady(1)
			eu.putKeys("k", cut, 8)
			if folder == restored {
				eu.expect(http.MethodPut, "/kv/v1/flags/k", "v", "503", "is filling")
				eu.demand(1, http.MethodPost, promotePath+"flags&force=true", "")
				eu.putKeys("flags", "forced", 1)
			}
			w.cut(eu, us, false)
			awaitSameKeys("k", eu, us)
			us.expectKeys("k", later, 2)
			us.expectKeys("k", cut, 8)
			eu.expectKeys("k", "old", 2-round)
		}

		// A clone writes beside its source, and more than that. Then it takes the source's place.
		clone := w.clone(eu, eu.copyFolder(1))
		clone.putKeys("k", "clone", 20)
		eu.putKeys("k", "source", 2)
		time.Sleep(3 * time.Second)
		us.expectKeys("k", "clone", 0)
		clone.stop(1)
		eu.stop(1)
		eu.nodes[1].folder = clone.nodes[1].folder
		eu.start(1)
		eu.awaitReady(1)
		awaitSameKeys("k", eu, us)
		us.expectKeys("k", "clone", 20)
		us.expectKeys("k", "source", 2)

		eu.stop(1)
		eu.nodes[1].folder, _ = eu.restoredFolder(place)
		eu.outpost.flags = nil
		eu.start(1)
		eu.awaitReady(1)
		eu.expectKeys("k", "old", 3)
		eu.awaitPart("k", "read-only")
		eu.expect(http.MethodPost, "/kv/commands/k", `["HGETALL","none"]`, "200")
		eu.expect(http.MethodPut, "/kv/v1/k/new", "v", "400", "no region.name")
		eu.expect(http.MethodPut, "/kv/spaces/new", inEUAndUS, "400", "region.name")
		eu.expect(http.MethodDelete, "/kv/spaces/k", "", "409", "--force", "force=true")
		eu.expect(http.MethodDelete, "/kv/spaces/k?force=true", "", "204")
	})
}

func TestAKeyspaceOfRegionsMovesGoesAndReturnsUnderLoad(t *testing.T) {
	withRegions(t, atlas{sites: []site{{name: "eu", layout: layout{shards: []int{1, 1}}}, {name: "us"}}}, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		const onShard2 = `{"regions":["eu","us"],"shard":2}`
		shareKeyspace("k", inEUAndUS, eu, us)
		shareKeyspace("stays", atHomeInEU, eu, us)
		eu.putKeys("k", "old", 10)
		here, there := eu.keepIncrementing(1, "k", 100*time.Millisecond), us.keepIncrementing(1, "k", 100*time.Millisecond)
		for _, policy := range []string{onShard2, inEUAndUS, onShard2} {
			eu.declareAt(1, "k", policy)
			eu.awaitKeysAtRest()
			eu.awaitPart("k", "ok")
		}
		us.putKeys("stays", "passed", 1)
		eu.demand(2, http.MethodDelete, "/kv/spaces/k", "")
		us.awaitPart("k", "not declared in eu")
		clients := []increments{here()}
		eu.declareAt(1, "k", onShard2)
		here = eu.keepIncrementing(2, "k", 100*time.Millisecond)
		eu.awaitPart("k", "ok")
		w.cut(eu, us, true)
		eu.putKeys("k", "unsent", 1)
		eu.expect(http.MethodDelete, "/kv/spaces/k", "", "409", "last change")
		clients = append(clients, here(), there())
		eu.kill(2)
		eu.start(2)
		eu.awaitReady(2)
		w.cut(eu, us, false)
		awaitSameKeys("k", eu, us)
		for _, f := range []*fleet{eu, us} {
			f.expectCount("k", clients...)
			f.expectKeys("k", "", 12)
		}
		eu.awaitKeysAtRest()
		if eu.stop(1, 2); eu.replicatedRows(1) != 1 || eu.replicatedRows(2) != 12 {
			t.Errorf("the shards have %d and %d rows", eu.replicatedRows(1), eu.replicatedRows(2))
		}
	})
}

func TestARestoredShardFollowsItsPeersAndTheNewerPolicy(t *testing.T) {
	if !seeds.Long() {
		t.Skip("it runs with VARVE_LONG=1")
	}
	l, place := backedUp(t, 0, 1, 1)
	l.reference = false
	withRegions(t, atlas{sites: []site{{name: "eu", layout: l}, {name: "us"}}}, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		const onlyEU = `{"regions":["eu"],"shard":2}`
		for _, space := range []string{"shared", "kept"} {
			eu.declareAt(1, space, `{"regions":["eu","us"],"shard":2}`)
			shareKeyspace(space, inEUAndUS, us)
			eu.putKeys(space, "old", 2)
		}
		eu.awaitKeysAtRest()
		eu.backUp(1, place)
		eu.demand(1, http.MethodDelete, "/kv/v1/shared/old00", "")
		eu.putKeys("shared", "later", 2)
		awaitSameKeys("shared", eu, us)
		eu.declareAt(1, "kept", onlyEU)

		eu.empty(2)
		eu.start(2)
		eu.orderRestore(1, "?shard=2")
		awaitSameKeys("shared", eu, us)
		eu.expectKeys("shared", "", 3)
		eu.awaitPart("kept", "declare it again")
		eu.putKeys("kept", "new", 1)
		time.Sleep(5 * time.Second)
		us.expectKeys("kept", "new", 0)
		eu.declareAt(1, "kept", onlyEU)
		eu.awaitPart("kept", "ok")
	})
}

func TestKeysStayInTheRegionsThatAllHoldersAllow(t *testing.T) {
	sites := []site{{name: "eu"}, {name: "us", layout: layout{shards: []int{3}}}, {name: "ap"}}
	withRegions(t, atlas{tap: true, sites: sites}, func(w *globe) {
		eu, us, ap := w.region("eu"), w.region("us"), w.region("ap")
		const everywhere = `{"regions":["ap","eu","us"],"outside":"pass"}`
		shareKeyspace("k", inEUAndUS, eu, us)
		eu.putKeys("k", "canary", 2)
		us.declareAt(1, "k", everywhere)
		ap.declareAt(1, "k", everywhere)
		us.contains("the cause", us.awaitPart("k", "rules differ").LastError, "eu declares the regions eu, us")
		for i := 1; i <= 3; i++ {
			us.contains("a read that would repair ap", us.get(i, "/kv/v1/k/canary00?r=3"), "503")
		}
		w.cut(eu, us, true)
		us.kill(1)
		us.start(1)
		us.awaitReady(1)
		eu.putKeys("k", "canary-cut", 2)
		time.Sleep(3 * time.Second)
		w.cut(eu, us, false)
		us.await("the keys of eu", func() bool { return len(us.listedKeys(1, "/kv/v1/k?prefix=canary")) == 4 })
		us.declareAt(1, "k", `{"regions":["ap","us"],"outside":"pass"}`) // The keys of eu are still there.
		ap.declareAt(1, "k", `{"regions":["ap","us"],"outside":"pass"}`)
		us.contains("the cause", us.awaitPart("k", "waiting for eu").LastError, "eu must agree", "force=true")
		ap.expect(http.MethodGet, "/kv/v1/k", "", "503")
		ap.declareAt(1, "k", `{"regions":["us"],"outside":"pass"}`)
		ap.expect(http.MethodGet, "/kv/v1/k/any", "", "503", "the policy of eu does not name ap")

		const rules = `{"regions":["ap","eu"],"outside":"%s","rules":[{"prefix":"eu:","regions":["eu"]}]}`
		shareKeyspace("users", fmt.Sprintf(rules, "refuse"), eu, ap)
		eu.putKeys("users", "eu:canary", 1)
		eu.putKeys("users", "all", 1)
		awaitSameKeys("users", eu, ap)
		ap.expect(http.MethodGet, "/kv/v1/users/eu:k", "", "421", "ask one of eu")
		ap.expect(http.MethodGet, "/kv/v1/users", "", "all00", "only the keys that this region holds")
		ap.declareAt(1, "users", fmt.Sprintf(rules, "pass"))
		ap.expect(http.MethodGet, "/kv/v1/users/eu:k", "", "421", "the policy of eu keeps these keys from ap")
		if toAP := slices.Concat(w.crossed(eu, ap), w.crossed(us, ap)); bytes.Contains(toAP, []byte("canary")) {
			t.Error("a canary was sent to ap")
		} else if !bytes.Contains(toAP, []byte("all00")) {
			t.Error("the tap does not see keys")
		}

		eu.declareAt(1, "users", fmt.Sprintf(rules, "pass"))
		ap.demand(1, http.MethodPut, "/kv/v1/users/eu:canary", "passed")
		ap.expect(http.MethodGet, "/kv/v1/users/eu:canary", "", "200 passed")
		w.cut(eu, ap, true)
		ap.awaitPart("users", "unreachable")
		for range 100 {
			ap.expect(http.MethodGet, "/kv/v1/users/eu:canary", "", "503")
		}
		if kept := ap.get(1, "/kv/hot").body + ap.log.String(); strings.Contains(kept, "canary") {
			t.Errorf("the hot keys or the log of ap have a canary: %.2000s", kept)
		}
		ap.stop(1)
		ap.walkStore(1, func(key, value []byte) {
			if bytes.Contains(slices.Concat(key, value), []byte("canary")) {
				t.Errorf("ap stores %q", key)
			}
		})
	})
}

func TestRulesOfRegionsChangeOnlyWithoutLoss(t *testing.T) {
	withRegions(t, atlas{sites: twoSingleNodes}, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		const space, withRule = "/kv/spaces/k", `{"regions":["eu","us"],"rules":[{"prefix":"a:","regions":[%s]}]}`
		eu.putKeys("plain", "k", 1)
		eu.expect(http.MethodPut, "/kv/spaces/plain", inEUAndUS, "409", "export and delete")
		shareKeyspace("k", inEUAndUS, eu, us)
		eu.expect(http.MethodPut, space, `{}`, "409", "engine crdt")
		eu.putKeys("k", "a:", 1)
		shared := fmt.Sprintf(withRule, `"eu","us"`)
		eu.expect(http.MethodPut, space, shared, "409", `the prefix \"a:\"`)
		eu.demand(1, http.MethodDelete, "/kv/v1/k/a:00", "")
		awaitSameKeys("k", eu, us)

		eu.declareAt(1, "k", shared)
		us.contains("the cause", us.awaitPart("k", "rules differ").LastError, "other prefixes")
		eu.putKeys("k", "b", 1)
		time.Sleep(3 * time.Second)
		us.expectKeys("k", "b", 0)
		shareKeyspace("k", shared, us, eu)
		us.expectKeys("k", "b", 1)

		us.putKeys("k", "a:", 2)
		us.expect(http.MethodPut, space, inEUAndUS, "409", `the prefix \"a:\"`)
		onlyEU := fmt.Sprintf(withRule, `"eu"`)
		us.declareAt(1, "k", onlyEU) // It waits for the last change.
		us.expect(http.MethodGet, "/kv/v1/k/a:00", "", "421")
		time.Sleep(3 * time.Second)
		eu.expectKeys("k", "a:", 2)
		eu.expect(http.MethodDelete, space, "", "409", `the prefix \"a:\"`)
		shareKeyspace("k", shared, us, eu)
		us.await("the keys that it has left", func() bool { return us.get(1, "/kv/v1/k/a:01").code == http.StatusOK })

		var both sync.WaitGroup
		var codes [2]int
		for i, f := range []*fleet{eu, us} {
			both.Go(func() { codes[i] = f.ask(1, http.MethodDelete, space, "").code })
		}
		if both.Wait(); !slices.Contains(codes[:], http.StatusConflict) {
			t.Errorf("two regions that leave at once get %v", codes)
		}
		for _, f := range []*fleet{eu, us} {
			f.demand(1, http.MethodDelete, space+"?force=true", "")
			f.putKeys("k", "plain", 1)
		}
		if eu.stop(1); eu.replicatedRows(1) != 0 {
			t.Error("a deleted keyspace has rows")
		}
	})
}
