package copies

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/kv/txn"
	"github.com/varve-db/varve/model/cells"
	"github.com/varve-db/varve/model/policy"
	"github.com/varve-db/varve/model/policy/sites"
)

// A restore or a repair can take a policy away, so its absence deletes nothing:
//
//  1. A deletion stores a mark with the keyspace's ID on the first shard, and then removes the policy.
//  2. A node with rows that no policy names asks that shard for marks, and drops the rows if it finds theirs.
//  3. Else they are unnamed. They stay until a declaration of their name adopts them, or Discard marks them.

// split is the reverse of cells.Stored.
func split(stored string) (name, id string) {
	name, id, _ = strings.Cut(stored, "/")
	return name, id
}

// marked returns those of some keyspaces that are deleted by this node's store. A deletion that has broken off
// leaves a mark beside the policy, and then the policy counts.
func (s *Service) marked(all []string) []string {
	if len(all) == 0 {
		return nil
	}
	ids, _ := policy.Deleted(s.store.Transactions().Rows()) // Without marks all rows stay.
	return slices.DeleteFunc(slices.Clone(all), func(stored string) bool {
		name, id := split(stored)
		p, _, damage := s.options.Policies.Get(name)
		return damage != nil || p.ID == id || !slices.Contains(ids, id)
	})
}

// deleted is marked for all nodes of the first shard. A node that was replaced gets no further entries of the log.
func (s *Service) deleted(ctx context.Context, all []string) []string {
	gone := s.marked(all)
	if len(gone) < len(all) && s.options.Cluster != nil {
		for _, r := range s.ask(ctx, s.nodesOf(placement.First), question{Doubts: all}) {
			gone = append(gone, r.Deleted...)
		}
	}
	return gone
}

// nodesOf returns this node, and the members of some shards that send heartbeats.
func (s *Service) nodesOf(shards ...placement.Number) []string {
	nodes := []string{s.options.Name}
	for _, shard := range shards {
		for _, m := range s.options.Cluster.Client.Replicas(shard) {
			if !m.Silent {
				nodes = append(nodes, m.Name)
			}
		}
	}
	return nodes
}

func (s *Service) allNodes() []string {
	if s.options.Cluster == nil {
		return s.nodesOf()
	}
	return s.nodesOf(s.options.Cluster.Map().Serving()...)
}

// noteUnnamed keeps the list for the status, and logs what is new in it.
func (s *Service) noteUnnamed(all []string) {
	before := s.unnamed.Swap(&all)
	for _, stored := range all {
		if name, id := split(stored); before == nil || !slices.Contains(*before, stored) {
			s.options.Log.Warn("this node keeps a copy that no policy names: declare the keyspace again", "keyspace", name, "id", id)
		}
	}
}

// holders returns, by ID, the nodes that have rows under a keyspace's name which are not deleted.
func (s *Service) holders(ctx context.Context, name string) (map[string][]string, error) {
	ids, _ := policy.Deleted(s.store.Transactions().Rows()) // Without marks all rows count.
	replies := s.ask(ctx, s.allNodes(), question{Rows: name})
	byID := map[string][]string{}
	for _, node := range slices.Sorted(maps.Keys(replies)) {
		if why := replies[node].Unreadable; why != "" {
			return nil, cells.Refuse(cells.ErrUnavailable, "%s cannot tell whether it has a copy of %s: %s", node, name, why)
		}
		for _, stored := range replies[node].Stored {
			if _, id := split(stored); !slices.Contains(ids, id) {
				byID[id] = append(byID[id], node)
			}
		}
	}
	return byID, nil
}

// adopt gives a new policy the ID and the nodes of the rows that have its name, if there are any.
func (s *Service) adopt(ctx context.Context, name string, p *policy.Policy) (adopted bool, err error) {
	byID, err := s.holders(ctx, name)
	ids := slices.Sorted(maps.Keys(byID))
	switch {
	case len(ids) == 0:
		return false, err
	case len(ids) == 1:
		p.ID = ids[0]
	case byID[p.ID] == nil:
		return false, conflict("nodes have copies of several keyspaces named %s: choose one with id, of %s", name, strings.Join(ids, ", "))
	}
	c := s.options.Cluster
	if c == nil {
		return true, nil
	}
	nodes := byID[p.ID]
	members := c.members(*p)
	p.Nodes = slices.Compact(slices.Sorted(slices.Values(slices.Concat(p.Nodes, nodes[:min(len(nodes), sites.Max)]))))
	if len(p.Nodes) > p.Copies || slices.ContainsFunc(nodes, func(node string) bool { return !isMember(members, node) }) {
		return false, conflict("%s has copies without a policy on %s: declare it with their shard and as many copies, "+
			"or drop them with DELETE /kv/repair/%[1]s", name, strings.Join(nodes, ", "))
	}
	return true, nil
}

// Discard has all nodes drop the copies under a name that its policy does not name. This node leads the first shard.
func (s *Service) Discard(ctx context.Context, name string) error {
	return s.changePolicies(ctx, func() error {
		p, _, damage := s.options.Policies.Get(name)
		if damage != nil {
			return conflict("the policy of %s is damaged: declare the keyspace again, or delete it", name)
		}
		byID, err := s.holders(ctx, name)
		delete(byID, p.ID)
		if len(byID) == 0 {
			return cmp.Or(err, cells.Refuse(ErrNoCopies, "no node that responds has a copy of %.128q without a policy", name))
		}
		return s.mark(ctx, slices.Collect(maps.Keys(byID)))
	})
}

// Drop implements cells.Service. Under a damaged policy it asks the nodes for the ID.
func (s *Service) Drop(ctx context.Context, name string, _ bool, forget func() error) error {
	return s.changePolicies(ctx, func() error {
		var ids []string
		if p, _, damage := s.options.Policies.Get(name); damage != nil {
			byID, err := s.holders(ctx, name)
			if err != nil {
				return err
			}
			ids = slices.Collect(maps.Keys(byID))
		} else if p.ID != "" {
			ids = []string{p.ID}
		}
		if err := s.mark(ctx, ids); err != nil {
			return err
		}
		return forget()
	})
}

func (s *Service) mark(ctx context.Context, ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	if err := s.options.Use(); err != nil {
		return cells.Refuse(cells.ErrUnavailable, "copies cannot be deleted yet: %v", err)
	}
	ctx, cancel := context.WithTimeout(ctx, passWait)
	defer cancel()
	return s.options.Transactions.Update(ctx, "copies/deleted", func(tx *txn.Tx) error { return policy.MarkDeleted(tx, ids) })
}
