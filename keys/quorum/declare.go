package quorum

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/record"
	"github.com/varve-db/varve/kv"
)

const (
	// spacesMax bounds the keyspaces with copies. Each has goroutines for each of its peers.
	spacesMax = 256
	// A declaration waits up to readyWait for its copies, and looks at them every readyLook.
	readyWait = 3 * time.Second
	readyLook = 20 * time.Millisecond
)

// Declare implements crdt.Service. It gives a new keyspace its ID and its nodes, which a later declaration keeps.
// With force it accepts that the keyspace has lost keys.
func (s *Service) Declare(ctx context.Context, name string, p policy.Policy, force bool, store func(policy.Policy) error) error {
	err := s.changePolicies(ctx, func() (err error) {
		before, _, _ := s.options.Policies.Get(name) // A damaged one counts as absent.
		if before.Copies > 0 {
			err = keep(name, &p, before)
		} else {
			err = s.found(ctx, name, &p)
		}
		if err != nil {
			return err
		}
		return store(p)
	})
	if err == nil {
		s.awaitCopies(ctx, name, p, force)
	}
	return err
}

// changePolicies runs one change at a time, on policies that are current.
func (s *Service) changePolicies(ctx context.Context, change func() error) error {
	if !sleep.Lock(ctx, s.declaring) {
		return crdt.Refuse(crdt.ErrUnavailable, "another change of a keyspace with copies is under way")
	}
	defer func() { <-s.declaring }()
	if c := s.options.Cluster; c != nil {
		if err := c.Group.Barrier(ctx); err != nil {
			return crdt.Refuse(crdt.ErrUnavailable, "%v", err)
		}
	}
	return change()
}

func conflict(format string, args ...any) error {
	return crdt.Refuse(record.ErrConflict, format, args...)
}

// keep gives p the list that a keyspace has. The leader adds nodes later, if p has more copies.
func keep(name string, p *policy.Policy, before policy.Policy) error {
	const anew = "export it, delete it, declare it and import"
	switch {
	case p.Shard.Number() != before.Shard.Number():
		return conflict("%s has copies, so it stays on shard %d: %s", name, before.Shard.Number(), anew)
	case p.Copies < len(before.Nodes):
		return conflict("%s has %d copies, and with fewer a read could miss a write: %s", name, len(before.Nodes), anew)
	case len(p.Nodes) > 0 && !slices.Equal(p.Nodes, before.Nodes):
		return conflict("%s lies on the nodes %s: leave nodes out. varve cluster drain replaces a node", name, strings.Join(before.Nodes, ", "))
	}
	p.ID = before.ID
	p.Nodes = before.Nodes
	p.NodesVersion = before.NodesVersion
	return nil
}

// found gives p the ID and the nodes of a new keyspace, or those of the rows that a lost policy has left.
func (s *Service) found(ctx context.Context, name string, p *policy.Policy) error {
	if len(s.current().spaces) >= spacesMax {
		return conflict("%d keyspaces have copies, which is the limit", spacesMax)
	}
	adopted, err := s.adopt(ctx, name, p)
	if err != nil {
		return err
	}
	if !adopted {
		p.ID = fmt.Sprintf("%016x", s.options.Random())
	}
	p.NodesVersion = 1
	c := s.options.Cluster
	if c == nil {
		p.Nodes = nil
		return nil
	}
	members := c.members(*p)
	for _, node := range p.Nodes {
		if !isMember(members, node) {
			return conflict("shard %d has no node %.64q", c.shardOf(*p), node)
		}
	}
	p.Nodes = fill(name, p.Nodes, p.Copies, members)
	for _, m := range members {
		if m.Silent && (len(p.Nodes) < p.Copies || slices.Contains(p.Nodes, m.Name)) {
			return needsNode(m.Name)
		}
	}
	return s.awaitNodes(ctx, name, p.Nodes)
}

func needsNode(node string) error {
	return crdt.Refuse(crdt.ErrUnavailable, "%s does not respond, and a new keyspace needs each of its nodes once", node)
}

// awaitNodes waits a little for a reply of each node. One that has just failed does not count as silent yet.
func (s *Service) awaitNodes(ctx context.Context, name string, nodes []string) error {
	ctx, cancel := context.WithTimeout(ctx, readyWait)
	defer cancel()
	for nodes = slices.Clone(nodes); ; {
		replies := s.ask(ctx, nodes, question{Rows: name})
		nodes = slices.DeleteFunc(nodes, func(node string) bool { return replies[node].err == nil })
		if len(nodes) == 0 {
			return nil
		}
		if !sleep.For(ctx, readyLook) {
			return needsNode(nodes[0])
		}
	}
}

// awaitCopies waits a little, so that the requests which follow a declaration find all copies complete.
func (s *Service) awaitCopies(ctx context.Context, name string, p policy.Policy, accept bool) {
	ctx, cancel := context.WithTimeout(ctx, readyWait)
	defer cancel()
	nodes := p.Nodes
	if c := s.options.Cluster; c != nil {
		c.Spread(ctx, name)
	} else {
		nodes = []string{s.options.Name}
	}
	var q question
	if accept {
		q.Accept = crdt.Stored(name, p)
	}
	for again := true; again; {
		states := s.ask(ctx, nodes, q).of(crdt.Stored(name, p))
		again = slices.ContainsFunc(nodes, func(node string) bool { return !states[node].complete() })
		again = again && sleep.For(ctx, readyLook)
	}
}

// shardOf returns the shard whose nodes hold a keyspace. That of an ended shard begins anew on the first one.
func (c *Cluster) shardOf(p policy.Policy) placement.Number {
	if s := c.Map().Shard(p.Shard.Number()); s == nil || s.State == placement.Ended {
		return placement.First
	}
	return p.Shard.Number()
}

func (c *Cluster) members(p policy.Policy) []call.Replica { return c.Client.Replicas(c.shardOf(p)) }

// Pinned returns why a shard cannot be drained, or nil.
func (s *Service) Pinned(shard placement.Number) error {
	for _, sp := range s.current().sorted() {
		if s.options.Cluster.shardOf(sp.policy) == shard {
			return fmt.Errorf("%s has copies on shard %d, which do not move: export and delete it first", sp.name, shard)
		}
	}
	if s.options.Cluster.Map().Shard(shard) == nil {
		return nil
	}
	replies := s.ask(context.Background(), s.nodesOf(shard), question{})
	if s.options.Cluster.Shard != shard {
		delete(replies, s.options.Name)
	}
	if unnamed := replies.unnamed(); len(unnamed) > 0 {
		return errors.New(unnamed[0].Warning())
	}
	return nil
}

// keepLists has each list follow the members of its shard. This node leads the first shard's keyspaces.
func (s *Service) keepLists(ctx context.Context, h *holding) {
	c := s.options.Cluster
	byShard := map[placement.Number][]call.Replica{}
	for _, sp := range h.sorted() {
		p := sp.policy
		shard := c.shardOf(p)
		if byShard[shard] == nil {
			byShard[shard] = c.members(p)
		}
		members := byShard[shard]
		gone := slices.ContainsFunc(p.Nodes, func(node string) bool { return !isMember(members, node) })
		begins := len(p.Nodes) == 1 && p.NodesVersion == 1 // see lost.go
		if len(members) == 0 || !gone && !begins && len(fill(sp.name, p.Nodes, p.Copies, members)) == len(p.Nodes) {
			continue
		}
		replies := s.ask(ctx, append(s.nodesOf(shard), p.Nodes...), question{})
		states := replies.of(sp.stored)
		members = slices.Clone(members)
		for i, m := range members { // see gone.go
			r, asked := replies[m.Name]
			members[i].Silent = !asked || r.err != nil
		}
		next := nextList(sp.name, p.Nodes, p.Copies, members, states)
		if len(next) == 0 || slices.Equal(next, p.Nodes) && !(begins && states[next[0]].complete()) {
			continue
		}
		err := s.announceList(ctx, sp, next, states)
		if err == nil {
			err = s.storeList(ctx, sp, next)
		}
		if err != nil && ctx.Err() == nil {
			s.options.Log.Warn("the nodes of a keyspace cannot be changed now", "keyspace", sp.name, "error", err)
		}
	}
}

func (s *Service) storeList(ctx context.Context, sp *space, nodes []string) error {
	c := s.options.Cluster
	ctx, cancel := context.WithTimeout(ctx, readyWait)
	defer cancel()
	term := c.Group.View().OwnTerm()
	return s.changePolicies(ctx, func() error {
		p, _, err := s.options.Policies.Get(sp.name)
		switch {
		case err != nil || !p.Equal(sp.policy):
			return err
		case term == 0 || c.Group.View().OwnTerm() != term:
			return kv.ErrNotLeader
		}
		p.Nodes = nodes
		p.NodesVersion++
		if err := c.Store(ctx, sp.name, p); err != nil {
			return err
		}
		if !slices.Equal(nodes, sp.policy.Nodes) {
			s.options.Log.Info("the nodes of a keyspace have changed", "keyspace", sp.name, "before", sp.policy.Nodes, "now", nodes)
		}
		c.Spread(ctx, sp.name)
		return nil
	})
}
