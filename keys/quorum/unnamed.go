package quorum

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/policy/sites"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/txn"
)

// A restore or a repair can take a policy away, so its absence deletes nothing:
//
//  1. A deletion stores a mark with the keyspace's ID on the first shard, and then removes the policy.
//  2. A node with rows that no policy names asks that shard for marks, and drops the rows if it finds theirs.
//  3. Else they are unnamed. They stay until a declaration of their name adopts them, or Discard marks them.
//
// A node that is cut off, or has an older folder, may acknowledge writes after the deletion. Its rows are then late:
// they stay unnamed in spite of the mark, and only a declaration with their ID adopts them.

// lateAfter allows for the writes that are under way during a deletion, and for clocks that differ.
const lateAfter = 2 * time.Second

// split is the reverse of crdt.Stored.
func split(stored string) (name, id string) {
	name, id, _ = strings.Cut(stored, "/")
	return name, id
}

// marked returns those of some keyspaces that are deleted by this node's store. A deletion that has broken off
// leaves a mark beside the policy, and then the policy counts.
func (s *Service) marked(all []string) (r report) {
	if len(all) == 0 {
		return r
	}
	r.DeletedAt = map[string]int64{}
	marks, _ := policy.Deleted(s.store.Transactions().Rows()) // Without marks all rows stay.
	slices.Reverse(marks)                                     // The newest one counts.
	for _, stored := range all {
		name, id := split(stored)
		p, _, damage := s.options.Policies.Get(name)
		i := slices.Index(marks, id)
		if damage != nil || p.ID == id || i < 0 {
			continue
		}
		r.Deleted = append(r.Deleted, stored)
		if at, timed := strings.CutPrefix(marks[max(i-1, 0)], "@"); timed {
			r.DeletedAt[stored], _ = strconv.ParseInt(at, 10, 64) // 0 keeps the rows.
		}
	}
	return r
}

// deleted is marked for all nodes of the first shard. A node that was replaced gets no further entries of the log.
func (s *Service) deleted(ctx context.Context, all []string) (gone, late []string) {
	found := s.marked(all)
	if len(found.Deleted) < len(all) && s.options.Cluster != nil {
		for _, r := range s.ask(ctx, s.nodesOf(placement.First), question{Doubts: all}) {
			found.Deleted = append(found.Deleted, r.Deleted...)
			maps.Copy(found.DeletedAt, r.DeletedAt)
		}
	}
	known := s.late.Load()
	times := map[string]int64{}
	for stored, at := range found.DeletedAt {
		if known != nil && (*known)[stored] == at || s.writtenAfter(ctx, stored, at+lateAfter.Microseconds()) {
			times[stored] = at
			late = append(late, stored)
		}
	}
	s.late.Store(&times)
	return found.Deleted, late
}

// writtenAfter reports whether a row has a version with a later stamp. Damaged rows count as older.
func (s *Service) writtenAfter(ctx context.Context, stored string, stamp int64) (later bool) {
	err := s.store.View(ctx, stored, func(tx *crdt.Tx) error {
		p, err := tx.Part("")
		if err != nil {
			return err
		}
		return p.Walk(nil, func(_ []byte, row crdt.Row) bool {
			later = slices.ContainsFunc(row.Versions, func(v crdt.Version) bool { return v.Stamp > stamp })
			return !later
		})
	})
	return later || err != nil && !errors.Is(err, kv.ErrCorrupt)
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

// noteUnnamed keeps the list for the status, announces it, and logs what is new in it.
func (s *Service) noteUnnamed(ctx context.Context, all []string) {
	before := s.unnamed.Swap(&all)
	if len(all) > 0 || before != nil && len(*before) > 0 {
		s.announceUnnamed(ctx, all)
	}
	for _, stored := range all {
		if name, id := split(stored); before == nil || !slices.Contains(*before, stored) {
			s.options.Log.Warn("this node keeps a copy that no policy names: declare the keyspace again with its id",
				"keyspace", name, "id", id)
		}
	}
}

// holders returns, by ID, the nodes that have rows under a keyspace's name which are not deleted. Late rows count
// if their ID is wanted.
func (s *Service) holders(ctx context.Context, name string, wanted func(id string) bool) (map[string][]string, error) {
	ids, _ := policy.Deleted(s.store.Transactions().Rows()) // Without marks all rows count.
	replies := s.ask(ctx, s.allNodes(), question{Rows: name})
	byID := map[string][]string{}
	for _, node := range slices.Sorted(maps.Keys(replies)) {
		if why := replies[node].Unreadable; why != "" {
			return nil, crdt.Refuse(crdt.ErrUnavailable, "%s cannot tell whether it has a copy of %s: %s", node, name, why)
		}
		for _, stored := range replies[node].Stored {
			_, late := replies[node].Late[stored]
			if _, id := split(stored); !slices.Contains(ids, id) || late && wanted(id) {
				byID[id] = append(byID[id], node)
			}
		}
	}
	return byID, nil
}

// adopt gives a new policy the ID and the nodes of the rows that have its name, if there are any.
func (s *Service) adopt(ctx context.Context, name string, p *policy.Policy) (adopted bool, err error) {
	byID, err := s.holders(ctx, name, func(id string) bool { return id == p.ID })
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
		byID, err := s.holders(ctx, name, func(string) bool { return true })
		delete(byID, p.ID)
		if len(byID) == 0 {
			return cmp.Or(err, crdt.Refuse(ErrNoCopies, "no node that responds has a copy of %.128q without a policy", name))
		}
		return s.mark(ctx, slices.Collect(maps.Keys(byID)))
	})
}

// Drop implements crdt.Service. Under a damaged policy it asks the nodes for the ID.
func (s *Service) Drop(ctx context.Context, name string, _ bool, forget func() error) error {
	return s.changePolicies(ctx, func() error {
		var ids []string
		if p, _, damage := s.options.Policies.Get(name); damage != nil {
			byID, err := s.holders(ctx, name, func(string) bool { return false })
			if err != nil {
				return err
			}
			ids = slices.Collect(maps.Keys(byID))
		} else if p.ID != "" {
			ids = []string{p.ID}
		}
		var marks []string
		for _, id := range ids {
			marks = append(marks, id, fmt.Sprint("@", s.options.Now().UnixMicro()))
		}
		if err := s.mark(ctx, marks); err != nil {
			return err
		}
		return forget()
	})
}

func (s *Service) mark(ctx context.Context, ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, passWait)
	defer cancel()
	return s.options.Transactions.Update(ctx, "copies/deleted", func(tx *txn.Tx) error { return policy.MarkDeleted(tx, ids) })
}
