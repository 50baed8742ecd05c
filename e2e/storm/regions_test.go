//go:build e2e

package storm

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
)

// The cluster is one region, and a single node is the other.
const nearRegion, farRegion = "near", "far"

func otherRegion(region string) string {
	if region == farRegion {
		return nearRegion
	}
	return farRegion
}

// TestRegions is the short form of what the long TestStorm does with regions and quorums. It has only their
// doors, and judges no pauses. VARVE_STORM_FAULTS chooses other faults.
func TestRegions(t *testing.T) {
	s := newStorm(t, 1)
	s.untimed = true
	s.addRegion()
	chosen := s.faultsMatching(cmp.Or(os.Getenv("VARVE_STORM_FAULTS"), "between the regions$|replace the leader|kill the other"), true)
	s.load = newLoad(s, regionDoors)
	s.begin()
	for _, f := range chosen {
		f.gentle = false
		if f.name != "return with a backlog" { // it needs other doors
			s.suffer(f)
		}
	}
	s.finish()
}

// addRegion comes before any node starts.
func (s *storm) addRegion() {
	s.save("region-secret", "known to the regions of this test")
	for _, n := range s.nodes {
		n.region = nearRegion
	}
	n := s.newSingleNode(farRegion)
	n.region = farRegion
	if isolated {
		s.plugIn(n)
	}
	s.far = []*node{n}
}

// all returns the nodes of both regions.
func (s *storm) all() []*node { return slices.Concat(s.nodes, s.far) }

func theFarNode(s *storm) *node { return s.far[0] }

func (s *storm) regionFlags(n *node) []string {
	var peers []string
	for _, o := range s.all() {
		if !o.second {
			peers = append(peers, o.region+"="+o.link)
		}
	}
	return []string{
		"--region.name=" + n.region, "--region.listen=" + n.link, "--region.peers=" + strings.Join(peers, ","),
		"--region.secret-file=" + filepath.Join(s.folder, "region-secret"),
	}
}

// awaitLocalService waits for all clients that need no other region.
func (s *storm) awaitLocalService() {
	s.load.apart = true
	s.awaitService(s.all()...)
	s.load.apart = false
}

// cutRegions lets both sides write, delete and count on their own.
func cutRegions(s *storm, far *node) {
	s.separate(allPackets, far, s.nodes...)
	s.load.rush(time.Second)
	time.Sleep(time.Second)
	s.awaitLocalService()
	s.heal()
}

// cutRegionsForLong kills all nodes during a cut, and again while they copy its gaps. The queues overflow, and
// each region deletes a series to which the other one writes.
func cutRegionsForLong(s *storm, far *node) {
	const length = 2 * time.Minute
	s.refusing.Store(true) // a node that returns alone is ready before it can pass a request on
	defer s.refusing.Store(false)
	restart := func(flags ...string) {
		s.kill(s.all()...)
		for _, n := range s.all() {
			n.Flags = flags
		}
		s.start(s.all()...)
		s.awaitWhole()
	}
	sides := []*node{s.any(), far}
	s.writeDoomed(sides, 1)
	s.separate(allPackets, far, s.nodes...)
	restart("--forward.max-queue-bytes=1MiB")
	s.writeDoomed(sides, 2)
	for _, n := range sides {
		s.await(n.Name+" deletes series", func() error {
			_, err := n.call(s.t.Context(), http.MethodPost, `/api/v1/admin/tsdb/delete_series?match[]=storm_doomed{lane="`+n.region+`"}`, "")
			return err
		})
	}
	for round, end := 0, time.Now().Add(length); time.Now().Before(end); round++ {
		for _, n := range sides {
			s.await(n.Name+" takes padding", func() error { return n.pad(s.t.Context(), round) })
		}
		for _, n := range s.all() {
			s.await(n.Name+" flushes", func() error { return n.admin("flush") })
		}
		s.awaitLocalService()
		time.Sleep(length / 5)
	}
	for _, n := range sides {
		s.expect("the queue of "+n.region+" has overflowed", patience, func() error { return n.says("/api/v1/status/forward", `"cause"`) })
	}
	s.heal()
	time.Sleep(time.Duration(s.dice.IntN(5000)) * time.Millisecond)
	restart()
	s.settle()
	s.verify(sides...)
	for _, n := range sides {
		s.expect("the deleted series are gone at "+n.Name, patience, func() error {
			return n.says("/api/v1/query?query=storm_doomed[1d]", `"result":[]`)
		})
	}
}

// writeDoomed writes in each region to the series that each deletes.
func (s *storm) writeDoomed(sides []*node, value float64) {
	for _, n := range sides {
		at := time.Now().Add(-time.Minute).UnixMilli()
		series := []prompb.TimeSeries{sample("storm_doomed", "lane", nearRegion, at, value), sample("storm_doomed", "lane", farRegion, at, value)}
		s.await(n.Name+" takes samples", func() error { return n.remoteWrite(s.t.Context(), series...) })
	}
}

// pad writes more than a tiny queue holds, to a tenant that stays in the region.
func (n *node) pad(ctx context.Context, round int) error {
	var lines strings.Builder
	for i := range 100 {
		fmt.Fprintf(&lines, "storm_pad{i=%q} 1\n", content(100*round+i, 20_000))
	}
	_, err := n.call(ctx, http.MethodPost, "/api/v1/import/prometheus", lines.String(), "X-Scope-OrgID", "padding")
	return err
}

// says returns an error unless a response has a text.
func (n *node) says(path, text string) error {
	r, err := n.call(context.Background(), http.MethodGet, path, "")
	if err == nil && !strings.Contains(r.body, text) {
		return fmt.Errorf("%s lacks %s: %.600s", path, text, r.body)
	}
	return err
}

func killRegion(s *storm, far *node) {
	s.kill(far)
	s.awaitService(s.nodes...)
	s.start(far)
}

func fillRegionsDisk(s *storm, far *node) {
	defer s.fill(far, 96)()
	outlastReadiness()
	s.awaitService(s.nodes...)
}

// restoreRegion gives the far node a backup that lacks writes and deletions of both regions.
func restoreRegion(s *storm, far *node) {
	repository := far.Folder + ".backups"
	s.must(s.backUp(far, repository))
	s.load.rush(2 * time.Second)
	time.Sleep(2 * time.Second)
	s.loseRegion(far, func() { s.must(s.varve("restore", "--from="+repository, "--storage.path="+far.Folder)) })
	s.must(os.RemoveAll(repository))
}

func replaceRegion(s *storm, far *node) { s.loseRegion(far, func() {}) }

// loseRegion empties the far node's folder once the cluster has all its writes. Its clients rest until the cluster
// has brought it forward.
func (s *storm) loseRegion(far *node, refill func()) {
	far.spare.Store(true)
	s.await("the clients of "+far.Name+" rest", s.load.resting(far))
	s.verify(s.any())
	s.kill(far)
	s.empty(far)
	refill()
	s.start(far)
	s.await(far.Name+" is ready", far.ready)
	s.load.prepareFar()
	s.verify(far)
	far.spare.Store(false)
}

// expectConvergence needs regions that take no writes. It compares each node's own copy.
func (s *storm) expectConvergence() {
	s.expect("the regions have the same checksums", patience, func() error {
		var sums []string
		for _, n := range []*node{s.nodes[0], s.far[0]} {
			var status struct {
				Data struct {
					Keyspaces []struct{ Keyspace, State, Checksum string }
				}
			}
			if err := n.decode(s.t.Context(), http.MethodGet, "/api/v1/status/regions", "", &status); err != nil {
				return err
			}
			sums = append(sums, fmt.Sprint(status.Data.Keyspaces))
		}
		if sums[0] != sums[1] || strings.Count(sums[0], " ok ") != 3 {
			return fmt.Errorf("they have %q", sums)
		}
		return nil
	})
	s.expect("the copies of the quorum agree", patience, func() error {
		var first []row
		for i, n := range s.serving() {
			rows, err := n.rows(s.t.Context(), quorumSpace, "&r=1")
			if i == 0 {
				first = rows
			}
			if err != nil || len(rows) == 0 || !slices.Equal(rows, first) {
				return cmp.Or(err, fmt.Errorf("the %d rows of %s differ from the %d of the first node", len(rows), n, len(first)))
			}
		}
		return nil
	})
}
