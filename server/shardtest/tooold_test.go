package shardtest

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/server/member"
)

// gossipAs080 takes the address of a stopped node, and gossips there as a node of release 0.8.0, until kill is called.
func (f *fleet) gossipAs080(i int, place cluster.Place) (kill func()) {
	n := f.nodes[i]
	port, err := wire.Listen(f.t.Context(), wire.Options{Address: n.address + ":7481", Network: f.network.Host(n.name, n.address)})
	f.must(err)
	self := cluster.Node{Name: n.name, Version: "0.8.0", Place: place}
	members, err := cluster.Join(f.t.Context(), port, cluster.Options{Node: self, Seeds: []string{f.nodes[1].address + ":7481"}})
	f.must(err)
	time.Sleep(5 * time.Second)
	return func() { f.must(errors.Join(members.Close(), port.Close())) }
}

// folderSum covers the names and contents of all files of a node.
func (f *fleet) folderSum(i int) string {
	sum := sha256.New()
	f.must(filepath.WalkDir(f.nodes[i].folder, func(path string, entry fs.DirEntry, err error) error {
		fmt.Fprintln(sum, path)
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		sum.Write(content)
		return err
	}))
	return string(sum.Sum(nil))
}

func TestAMemberOfATooOldReleaseIsRefused(t *testing.T) {
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		status := func() string { return f.get(1, "/api/v1/status/cluster").body }
		f.stop(3)
		kill := f.gossipAs080(3, cluster.Place{})
		f.contains("the status of a serving node", status(), "It refuses n3 (version 0.8.0)")
		f.contains("the findings", f.findings(1), "It refuses n3")
		f.demand(1, http.MethodPut, "/kv/v1/a/b", "goes on")

		f.stop(2)
		before := f.folderSum(2)
		f.start(2)
		err := f.failure(2)
		f.contains("the error of a starting node", err, "n3", "version 0.8.0", "to 0.9.0 first", "#a-cluster-with-old-nodes")
		if !errors.Is(err, member.ErrTooOld) || f.folderSum(2) != before {
			t.Errorf("the start has changed the folder, or ended with %v", err)
		}

		// The gossip still lists the member, which is down now.
		kill()
		f.start(2)
		f.awaitReady(2)

		// An old spare is no member, and replaces none.
		kill = f.gossipAs080(3, cluster.Place{Spare: true})
		f.restart(2)
		if spares := f.member(1).Spares(); len(spares) > 0 {
			t.Errorf("the spares are %v", spares)
		}
		kill()

		f.start(3)
		f.awaitReady(3)
		f.await("the end of the report", func() bool { return !strings.Contains(status(), "It refuses") })
	})
}
