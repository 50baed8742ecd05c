//go:build e2e

package storm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"time"
)

// found starts a new cluster and its load.
func (s *storm) found(more ...func(*storm) *door) {
	s.load = newLoad(s, slices.Concat(doors, more))
	s.begin()
}

func (s *storm) begin() {
	s.start(s.serving()...)
	s.start(s.far...)
	s.awaitWhole()
	s.load.start()
	s.settle()
}

// foundFromSingleNode lets the first node work alone, kills it, and founds the
// cluster with its folder.
func (s *storm) foundFromSingleNode(doors []func(*storm) *door) {
	s.load = newLoad(s, doors)
	founder := s.nodes[0]
	founder.Cluster = nil
	s.start(founder)
	s.start(s.far...)
	s.await("the single node is ready", founder.ready)
	// Gaps leave out the times that were sealed before the first contact. A copy ends only after it.
	for _, far := range s.far {
		s.await("the regions have met", func() error { return s.varve("region", "copy", "--from=near", "--start=1m", "--url="+far.URL()) })
	}
	s.load.start()
	s.awaitService(founder)
	s.await("the single node seals", func() error { return founder.admin("seal") })
	s.awaitService(founder)
	s.kill(founder)
	founder.Cluster = s.nodes[1].Cluster
	s.start(s.nodes...)
	s.settle()
	s.founded = time.Now()
	s.verify(s.nodes...)
}

// serving returns the nodes that are no spares.
func (s *storm) serving() []*node {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return n.spare.Load() })
}

// shard returns the serving nodes of the first or the second shard, but for some.
func (s *storm) shard(second bool, not ...*node) []*node {
	return slices.DeleteFunc(s.others(not...), func(n *node) bool { return n.second != second })
}

// any, leaders and follower choose in the shard that gets the faults.
func (s *storm) any() *node {
	nodes := s.shard(s.aimsAtSecond)
	return nodes[s.dice.IntN(len(nodes))]
}

func (s *storm) others(not ...*node) []*node {
	return slices.DeleteFunc(s.serving(), func(n *node) bool { return slices.Contains(not, n) })
}

// leaders returns the leader of each log.
func (s *storm) leaders() (leaders []*node) {
	s.await("each log has a leader", func() error {
		nodes := s.shard(s.aimsAtSecond)
		status, err := nodes[slices.IndexFunc(nodes, func(n *node) bool { return n.Process != nil })].status()
		leaders = nil
		for _, g := range status.Groups {
			i := slices.IndexFunc(s.nodes, func(n *node) bool { return n.Name == g.Leader })
			if i < 0 {
				return fmt.Errorf("nobody leads %s", g.Name)
			}
			leaders = append(leaders, s.nodes[i])
		}
		if len(leaders) == 0 {
			return cmp.Or(err, errNotYet)
		}
		return nil
	})
	return leaders
}

func (s *storm) leader() *node {
	leaders := s.leaders()
	return leaders[s.dice.IntN(len(leaders))]
}

func (s *storm) follower() *node {
	followers := s.shard(s.aimsAtSecond, s.leaders()...)
	return followers[int(s.dice.Float64()*float64(len(followers)))] // one throw, however many there are
}

// status is the cluster as one node sees it.
type status struct {
	Groups   []struct{ Name, Leader string }
	Nodes    []member
	Sharding sharding
}

type member struct{ Name, State, Role string }

func (n *node) status() (status, error) {
	var answer struct{ Data status }
	err := n.decode(context.Background(), http.MethodGet, "/api/v1/status/cluster", "", &answer)
	return answer.Data, err
}

// sees returns an error unless the node gives another one this state.
func (n *node) sees(other *node, state string) error {
	status, err := n.status()
	if err == nil && !slices.ContainsFunc(status.Nodes, func(m member) bool { return m.Name == other.Name && m.State == state }) {
		return fmt.Errorf("%s sees %v", n, status.Nodes)
	}
	return err
}

// seesOthersLead returns an error unless each log has a leader, and it is not the deposed node.
func (n *node) seesOthersLead(deposed *node) error {
	status, err := n.status()
	for _, g := range status.Groups {
		if g.Leader == deposed.Name || g.Leader == "" {
			return fmt.Errorf("the logs are %v", status.Groups)
		}
	}
	return err
}

func (n *node) ready() error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	_, err := n.call(ctx, http.MethodGet, "/-/ready", "")
	return err
}

func (n *node) admin(action string) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	r, err := n.send(ctx, http.MethodPost, "/api/v1/admin/tsdb/"+action, "")
	if err == nil && r.status/100 != 2 {
		return fmt.Errorf("%s at %s: %d %s", action, n, r.status, r.body)
	}
	return err
}

// compare has the node compare its samples and keys with those of the others. Load does no harm.
func (n *node) compare() error {
	var answer struct {
		Data struct {
			Differences []any
			Keys        struct{ Differences []any }
		}
	}
	err := n.decode(context.Background(), http.MethodPost, "/api/v1/admin/cluster/compare", "", &answer)
	if len(answer.Data.Differences)+len(answer.Data.Keys.Differences) > 0 {
		return wrongf("%.1000v", answer.Data)
	}
	return err
}

// awaitWhole waits until each node is ready, and sees all nodes up and enough of them voting.
// As an operator does before the next step, it then waits for a good status.
func (s *storm) awaitWhole() {
	for _, n := range s.serving() {
		size := len(s.shard(n.second))
		s.await(n.Name+" is ready and sees a whole cluster", func() error {
			status, err := n.status()
			voters := 0
			for _, m := range status.Nodes {
				if m.State != "up" {
					return fmt.Errorf("it sees %v", status.Nodes)
				}
				if m.Role == "voter" {
					voters++
				}
			}
			if err == nil && (len(status.Nodes) != size || voters < min(size-1|1, 5)) {
				return fmt.Errorf("it sees %v", status.Nodes)
			}
			return cmp.Or(err, n.ready())
		})
		n.exits = 0
	}
	if i := slices.IndexFunc(s.nodes, func(n *node) bool { return n.Binary == program && !n.spare.Load() }); i >= 0 {
		s.await("varve cluster status exits with 0", func() error { return s.varve("cluster", "status", "--url="+s.nodes[i].URL()) })
	}
}

// settle waits until the cluster is whole and every client is served.
func (s *storm) settle() {
	s.awaitWhole()
	s.awaitService(s.all()...)
}

// seal writes all samples into sealed partitions.
func (s *storm) seal() {
	for _, action := range []string{"flush", "seal"} {
		for _, n := range s.serving() {
			s.await(n.Name+" can "+action, func() error { return n.admin(action) })
		}
	}
}

// finish ends the load and judges what all nodes have, while they run and after their stop.
func (s *storm) finish() {
	s.notef("the end")
	s.settle()
	s.load.finish()
	s.verify(s.all()...)
	s.expectAgreement()
	s.verify(s.all()...)
	s.expectNoGaps()
	s.stopAndCheck()
}

// expectAgreement needs a cluster that takes no samples.
func (s *storm) expectAgreement() {
	if len(s.far) > 0 {
		s.expectConvergence()
	}
	s.expect("all nodes have sealed the same", 10*time.Second, func() error {
		s.seal()
		var digests []string
		for _, n := range s.nodes {
			var answer struct{ Data struct{ SealedDigest string } }
			if err := n.decode(s.t.Context(), http.MethodGet, "/api/v1/status/tsdb/blocks", "", &answer); err != nil {
				return err
			}
			digests = append(digests, answer.Data.SealedDigest)
		}
		for i, n := range s.nodes {
			if digests[i] == "" || digests[i] != digests[s.shard(n.second)[0].index] {
				return fmt.Errorf("the digests are %q", digests)
			}
		}
		return nil
	})
	n := s.any()
	if err := errors.Join(s.varve("cluster", "compare", "--url="+n.URL()), s.varve("health", "--url="+n.URL())); err != nil {
		s.failf("%v", err)
	}
	s.awaitWhole()
}

func (s *storm) stopAndCheck() {
	if s.untimed {
		s.stop(s.all()...)
	} else {
		for _, n := range s.all() {
			s.stop(n)
		}
	}
	for _, n := range s.all() {
		if err := s.varve("check", "--storage.path="+n.Folder); err != nil {
			s.failf("%s: %v", n, err)
		}
	}
}

func (s *storm) backUp(n *node, repository string) error {
	return s.varve("backup", "--storage.path="+n.Folder, "--url="+n.URL(), "--to="+repository)
}

// restoreCluster makes a new cluster of a backup of the stopped one, as the manual says.
func (s *storm) restoreCluster() {
	s.notef("restore the cluster")
	repository := filepath.Join(s.newDisk(), "backups")
	s.start(s.all()...)
	s.awaitWhole()
	s.must(s.backUp(s.any(), repository))
	s.kill(s.nodes...)
	for _, n := range s.nodes {
		s.empty(n)
	}
	s.must(s.varve("restore", "--from="+repository, "--storage.path="+s.any().Folder))
	s.start(s.nodes...)
	s.awaitWhole()
	s.verify(s.all()...)
	s.expectAgreement()
	s.stopAndCheck()
}
