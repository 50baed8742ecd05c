package shardtest

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/gap"
)

// moveFolders stops nodes, and starts them on copies of their folders.
func (f *fleet) moveFolders(nodes ...int) {
	f.stop(nodes...)
	for _, i := range nodes {
		f.nodes[i].folder = f.copyFolder(i)
	}
	f.start(nodes...)
	f.awaitReady(nodes...)
}

func (f *fleet) expectGapOfCopy(want bool) {
	f.t.Helper()
	time.Sleep(5 * time.Second)
	if got := f.get(1, instant("kept", time.Now())).body; strings.Contains(got, "is a copy") != want || !strings.Contains(got, "kept") {
		f.t.Fatalf("want the sample, with a gap: %t; got %s", want, got)
	}
}

// expectKeysLost checks the first read that succeeds at a node, and then the node's findings.
func (f *fleet) expectKeysLost(i int, want bool) {
	f.t.Helper()
	var r response
	f.await("a read", func() bool {
		r = f.get(i, "/kv/v1/carts/ann")
		return r.code == http.StatusOK
	})
	if warning := r.header.Get("Varve-Warning"); strings.Contains(warning, "copied") != want {
		f.t.Fatalf("node %d warns %q, want a warning: %t", i, warning, want)
	}
	f.await("the findings", func() bool { return strings.Contains(f.findings(i), "keys-lost") == want })
}

func TestMembersMoveByCopies(t *testing.T) {
	needBirths(t)
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		f.write(1, "kept 1\n")
		f.awaitPut(1, "/kv/v1/carts/ann", "book")
		for i := 1; i <= 3; i++ {
			f.moveFolders(i)
		}
		f.expectGapOfCopy(false)
		f.expectKeysLost(1, false)
		f.stop(3)
		f.moveFolders(1, 2)
		for i := 1; i <= 2; i++ { // Both have voted.
			var first response
			f.await("a query", func() bool {
				first = f.get(i, instant("kept", time.Now()))
				return first.code == http.StatusOK
			})
			f.contains("the first answer", first, "is a copy")
			f.expectKeysLost(i, true)
		}
		f.start(3)
		f.awaitReady(3)
		f.expectGapOfCopy(true)
		for i := 1; i <= 3; i++ {
			f.expectKeysLost(i, true)
		}
		f.contains("the acceptance", f.demand(3, http.MethodPost, commands+"accept_loss?name=all", ""), "shard/1")
		time.Sleep(time.Second)
		for i := 1; i <= 3; i++ {
			f.expectKeysLost(i, false)
		}
	})
}

func TestOnlyMemberOfAShardNoticesItsCopy(t *testing.T) {
	needBirths(t)
	withFleet(t, layout{shards: []int{1, 1}}, func(f *fleet) {
		f.write(1, "kept 1\n")
		f.declareAt(1, "carts", `{"shard":2}`)
		f.awaitPut(1, "/kv/v1/carts/ann", "book")
		time.Sleep(time.Second)
		running := f.copyFolder(2)
		f.stop(2)
		f.nodes[2].folder = running
		f.start(2)
		f.awaitReady(2)
		f.expectGapOfCopy(true)
		f.expectKeysLost(1, true)
		f.demand(1, http.MethodPost, commands+"accept_loss?name=shard/2", "")
		f.expectKeysLost(1, false)
	})
}

func TestMarkedSnapshotThatVotesListsAGap(t *testing.T) {
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		f.write(1, "kept 1\n")
		time.Sleep(time.Second)
		f.stop(1)
		older := f.copyFolder(2)
		f.write(3, "lost 1\n")
		f.stop(2, 3)
		keepBirth(f.nodes[2].folder, older)
		f.must(os.Remove(filepath.Join(older, "store", "LOCK")))
		f.nodes[2].folder = older
		f.start(1, 2)
		var first response
		f.await("a query", func() bool {
			first = f.get(1, instant("lost", time.Now()))
			return first.code == http.StatusOK
		})
		f.contains("the first answer of the member that is no copy", first, "is a copy")
		f.expectGapOfCopy(true)
		f.lacksFindings(1, "keys-lost") // The cluster has only metrics.
	})
}

// outdate stops nodes, and gives them copies of their folders that lack the series lost and a key of ann.
func (f *fleet) outdate(nodes ...int) {
	time.Sleep(15 * time.Second)
	older := map[int]string{}
	for _, i := range nodes {
		older[i] = f.copyFolder(i)
	}
	f.write(nodes[0], "lost 1\n")
	f.awaitPut(nodes[0], "/kv/v1/carts/ann", "pen")
	f.stop(nodes...)
	for i, folder := range older {
		f.nodes[i].folder = folder
	}
}

// expectDoubt wants a refusal or a warning of the stale reads at a node. It reports whether both have an answer.
func (f *fleet) expectDoubt(i int) bool {
	f.t.Helper()
	key := f.get(i, "/kv/v1/carts/ann?stale=1h")
	answered := key.code == http.StatusOK || key.code == http.StatusNotFound
	if answered {
		f.contains("the warning of "+key.body, key.header.Values("Varve-Warning"), "copied")
	}
	query := f.get(i, instant("lost", time.Now())+"&stale=1h")
	if query.code == http.StatusOK {
		f.contains("a stale query", query, "is a copy")
	}
	return answered && query.code == http.StatusOK
}

func TestStaleReadsOfCopiesWarnFromTheStart(t *testing.T) {
	needBirths(t)
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		f.outdate(1, 2, 3) // The copies have no key at all.
		f.start(1, 2, 3)
		f.await("answers", func() bool { return f.expectDoubt(1) && f.expectDoubt(2) && f.expectDoubt(3) })
		time.Sleep(15 * time.Second)
		f.expectDoubt(1)
	})
}

func TestReadinessNamesVotesThatAreHeldBack(t *testing.T) {
	needBirths(t)
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		f.stop(1, 2, 3)
		f.nodes[1].folder = f.copyFolder(1)
		f.start(1, 2)
		for range 4 {
			time.Sleep(2 * time.Second)
			for i := 1; i <= 2; i++ {
				f.contains("readiness", f.get(i, "/-/ready"), "not ready: nodes on copied folders hold back their votes")
			}
		}
		f.awaitReady(1, 2)
	})
}

func TestShardKeepsTheGapOfACopyWithoutShard1(t *testing.T) {
	needBirths(t)
	withFleet(t, layout{shards: []int{1, 3}}, func(f *fleet) {
		f.give(placement.Everything, 2, false)
		f.declareAt(1, "carts", `{"shard":2}`)
		f.awaitPut(1, "/kv/v1/carts/ann", "book")
		time.Sleep(time.Second)
		f.stop(4)
		f.outdate(2, 3)
		f.stop(1)
		f.start(2, 4)
		time.Sleep(20 * time.Second)
		f.kill(2, 4) // The only copy that has voted does not return.
		f.start(4)
		time.Sleep(20 * time.Second)
		f.contains("the gaps of the member that is no copy", f.get(4, gapsPath), "is a copy")
		f.start(1, 3)
		f.await("answers through shard 1", func() bool { return f.expectDoubt(1) })
	})
}

//test:unraced
func TestAMoveAfterACleanStopDoubtsOnlyTheTimeSince(t *testing.T) {
	needBirths(t)
	l := rulesOf(t, "eu", `{name: g, interval: 15s, rules: [{record: r, expr: sum(kept)}]}`)
	withEUAndUS(t, l, layout{}, func(_ *globe, eu, us *fleet) {
		eu.write(1, "kept 1\n")
		eu.awaitPut(1, "/kv/v1/carts/ann", "book")
		time.Sleep(20 * time.Second)
		stopped := time.Now()
		eu.moveFolders(1)
		time.Sleep(5 * time.Minute)
		var list struct{ Data struct{ Gaps []gap.Gap } }
		eu.must(json.Unmarshal([]byte(eu.get(1, gapsPath).body), &list))
		if all := list.Data.Gaps; len(all) != 1 || all[0].Min < stopped.UnixMilli() {
			eu.t.Fatalf("the gaps after a stop at %d: %+v", stopped.UnixMilli(), all)
		}
		us.contains("the peer's gaps", us.get(1, gapsPath), `"gaps":[]`)
		eu.lacksFindings(1, "gap-lost")
		eu.lacksFindings(1, "keys-lost")
	})
}

func TestARegionNoticesThatTheOriginalOfACleanCopyHasRunOn(t *testing.T) {
	needBirths(t)
	withEUAndUS(t, layout{}, layout{}, func(w *globe, eu, us *fleet) {
		eu.stop(1)
		older := eu.copyFolder(1)
		eu.start(1)
		eu.awaitReady(1)
		us.put("later", 5*aDay)
		time.Sleep(15 * time.Second)
		eu.restartFrom(older)
		w.converge()
		eu.contains("the copies", eu.copyJobs(), "this region was restored")
	})
}
