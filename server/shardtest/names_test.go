package shardtest

import (
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/server/member"
)

// filesOf lists the files of a node's folder with their sizes and times.
func (f *fleet) filesOf(i int) string {
	var all strings.Builder
	f.must(filepath.Walk(f.nodes[i].folder, func(path string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() && info.Name() != "LOCK" {
			fmt.Fprintln(&all, path, info.Size(), info.ModTime())
		}
		return err
	}))
	return all.String()
}

// refusesName starts a stopped node under a name, and wants it to end without a change of its folder.
func (f *fleet) refusesName(i int, name, whose string) {
	f.t.Helper()
	n := f.nodes[i]
	own, before := n.name, f.filesOf(i)
	n.flags = append(n.flags, "--cluster.name="+name)
	f.start(i)
	f.contains("the start as "+name, f.failure(i), whose, "Start this folder with --cluster.name="+own)
	n.flags = n.flags[:len(n.flags)-1]
	if after := f.filesOf(i); after != before {
		f.t.Errorf("the start as %s has changed the folder from\n%s to\n%s", name, before, after)
	}
}

func TestAFolderBelongsToOneMember(t *testing.T) {
	withFleet(t, layout{shards: []int{3, 1}}, func(f *fleet) {
		f.demand(1, http.MethodPut, "/kv/v1/a/k", "one")
		f.stop(2)
		f.refusesName(2, "n1", "the node at")
		f.refusesName(2, "n4", `"n4" is the name of`)
		f.stop(1, 3, 4)
		f.refusesName(2, "n3", "another member")
		f.refusesName(3, "n2", "another member")
		f.refusesName(2, "n4", "a member of shard 2")
		f.refusesName(4, "n1", "a member of shard 1")

		swapFolders := func() { f.nodes[2].folder, f.nodes[3].folder = f.nodes[3].folder, f.nodes[2].folder }
		swapFolders()
		f.start(1, 2, 3)
		f.contains("a swapped folder", f.failure(2), "Start this folder with --cluster.name=n3")
		f.contains("a swapped folder", f.failure(3), "Start this folder with --cluster.name=n2")
		f.stop(1)
		swapFolders()

		swapStores := func() {
			a, b := filepath.Join(f.nodes[2].folder, "store"), filepath.Join(f.nodes[3].folder, "store")
			for _, move := range [][2]string{{a, a + "2"}, {b, a}, {a + "2", b}} {
				f.must(os.Rename(move[0], move[1]))
			}
		}
		swapStores()
		f.start(1, 2, 3)
		f.contains("a swapped store", f.failure(2), `it is of "n3"`, "Put each store back")
		f.contains("a swapped store", f.failure(3), `it is of "n2"`)
		swapStores()

		f.nodes[2].flags = append(f.nodes[2].flags, "--cluster.name=fresh")
		f.start(2, 3, 4)
		f.awaitReady(1, 2, 3, 4)
		f.await("the new name", func() bool {
			return slices.ContainsFunc(f.member(1).Status().Nodes, func(n member.NodeStatus) bool { return n.Name == "fresh" })
		})
		f.contains("the key", f.demand(2, http.MethodGet, "/kv/v1/a/k", ""), "one")
	})
}

func TestTheAgeOfAStaleRead(t *testing.T) {
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		leader := f.leader(1)
		others := slices.DeleteFunc([]int{1, 2, 3}, func(i int) bool { return i == leader })
		for i := range 15 {
			time.Sleep(time.Second)
			f.demand(leader, http.MethodPut, "/kv/v1/a/k", fmt.Sprint("value ", i))
		}
		cut := time.Now()
		f.kill(leader, others[1])
		wantAge := func(path string, over time.Duration) {
			t.Helper()
			r := f.demand(others[0], http.MethodGet, path, "")
			age, err := time.ParseDuration(r.header.Get("X-Varve-Stale"))
			if passed := time.Since(cut); err != nil || age < passed || age > passed+over {
				f.t.Errorf("%s after %v: the age is %v, %v", path, passed, age, err)
			}
		}
		time.Sleep(time.Until(cut.Add(5 * time.Second)))
		wantAge("/kv/v1/a/k?stale=10s", 4*time.Second)
		wantAge("/api/v1/query?query=up&stale=1m", 4*time.Second)
		f.contains("too old", f.get(others[0], "/kv/v1/a/k?stale=2s"), "503 ", "this node's data is up to 1", "s old, and stale allows 2s")
		f.kill(others[0])
		f.start(others[0])
		f.await("a stale read", func() bool { return f.get(others[0], "/kv/v1/a/k?stale=1h").code == http.StatusOK })
		wantAge("/kv/v1/a/k?stale=1h", 7*time.Second)
		f.contains("samples at a start", f.get(others[0], "/api/v1/query?query=up&stale=1h"), "503 ", "replaying the log; ")
		f.contains("too old at a start", f.get(others[0], "/kv/v1/a/k?stale=2s"), "503 ", "s old, and stale allows 2s")
	})
}
