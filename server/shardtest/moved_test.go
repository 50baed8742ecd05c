package shardtest

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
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
		f.moveFolders(2)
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
