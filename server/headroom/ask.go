package headroom

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
)

const (
	// A writer learns the free space only roughly, and only once it is short.
	allowedUnit, allowedBytesMax = 1 << 20, 1 << 30
	// callMax lets three rounds of calls end before the import gives its question up.
	callMax = 3 * time.Second
)

var methodSpace = call.JSONMethod[question, Space]{Name: "import-space"}

type question struct {
	Free       bool `json:"free"`
	LeaderDone bool `json:"leaderDone"` // see archive.Haste
}

// Space tells an import whether it may go on.
type Space struct {
	AllowedBytes int64 `json:"allowedBytes"`
	// Working says what a node does to free space. It is empty once all are done.
	Working string `json:"working,omitempty"`
	// Obstacle says why no bytes are allowed, and Failing that this is a failure.
	Obstacle string `json:"obstacle,omitempty"`
	Failing  bool   `json:"failing,omitempty"`
}

func (s *Space) add(other Space) {
	// A follower's days wait because its leader's uploads fail, so a failure goes first.
	if !s.Failing && (other.Failing || other.AllowedBytes < s.AllowedBytes) {
		s.Obstacle, s.Failing = other.Obstacle, other.Failing
	}
	s.AllowedBytes = min(s.AllowedBytes, other.AllowedBytes)
	s.Working = cmp.Or(s.Working, other.Working)
}

// Serve lets other nodes ask this one.
func (n *Node) Serve(to call.Registry) { methodSpace.Serve(to, n.answer) }

// Cluster asks all nodes for an import. Its own node leads a shard, or is alone.
type Cluster struct {
	Own    *Node
	Client *call.Client // nil on a single node
	Shards func() []placement.Number

	freeing atomic.Bool // from a shortage on, until all nodes are done
}

// Ask takes step 1, and with free also step 2. Only a shortage or a correction begins step 2, so no import can keep
// the nodes compacting.
func (c *Cluster) Ask(ctx context.Context, free bool) (Space, error) {
	s, err := c.askAll(ctx, false)
	needsWork := s.AllowedBytes == 0 || c.freeing.Load() || c.Own.correcting()
	if err == nil && free && needsWork {
		s, err = c.askAll(ctx, true)
		c.freeing.Store(s.Working != "")
	}
	if s.AllowedBytes > 0 {
		s.Obstacle, s.Failing = "", false
	}
	return s, err
}

// askAll asks the leaders first, because followers can only flush and drop after them.
func (c *Cluster) askAll(ctx context.Context, free bool) (Space, error) {
	s, err := c.Own.answer(ctx, question{Free: free})
	if err != nil || c.Client == nil {
		return s, err
	}
	all := c.askOthers(ctx, true, question{Free: free}, &s)
	done := all && s.Working == "" && !s.Failing
	c.askOthers(ctx, false, question{Free: free, LeaderDone: done}, &s)
	return s, nil
}

// askOthers adds the replies of the other leaders or followers, and reports whether all have replied.
// A node that is unreachable or has an older release stops no import, as it stops no write.
func (c *Cluster) askOthers(ctx context.Context, leaders bool, q question, s *Space) (all bool) {
	type target struct {
		shard placement.Number
		node  placement.Node
	}
	var targets []target
	for _, shard := range c.Shards() {
		for _, r := range c.Client.Replicas(shard) {
			if r.Leads == leaders && !r.Self && !r.Silent {
				targets = append(targets, target{shard, r.Node})
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, callMax)
	defer cancel()
	all = true
	for _, r := range call.Each(ctx, targets, func(ctx context.Context, t target) (Space, error) {
		return methodSpace.Ask(ctx, c.Client.To(t.node.Address), t.shard, q)
	}) {
		if r.Err != nil {
			all = false
			continue
		}
		r.Reply.Obstacle = "on node " + r.From.node.Name + ", " + r.Reply.Obstacle
		s.add(r.Reply)
	}
	return all
}
