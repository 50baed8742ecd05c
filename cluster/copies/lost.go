package copies

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/model/cells"
	"github.com/varve-db/varve/model/policy"
)

// A list's version is 1 only until the leader has seen an only copy begin. So a node that is listed alone under a later
// version, and has no rows, knows that they are lost. It stores that before it begins anew, until a forced declaration.

// loss is the row of a keyspace itself in family I.
type loss struct {
	Lost time.Time `json:"lost"`
}

func lossKey(stored string) []byte { return cells.SpacePrefix(keyspace.Copies, stored) }

// hadRows reports whether a policy's keyspace has had rows, of which a node that it lists alone must have a copy.
func (s *Service) hadRows(p policy.Policy) bool {
	if s.options.Cluster == nil {
		return len(p.Nodes) > 0 // The store is from a cluster.
	}
	return len(p.Nodes) == 1 && p.NodesVersion > 1
}

// noteLoss stores a loss if a keyspace has no rows here.
func (s *Service) noteLoss(sp *space) {
	ctx, cancel := context.WithTimeout(context.Background(), passWait)
	defer cancel()
	lost := false
	err := s.store.Update(ctx, sp.stored, func(tx *cells.Tx) error {
		_, err := tx.Part("")
		lost = errors.Is(err, cells.ErrNoPart)
		if lost {
			row, _ := json.Marshal(loss{tx.Now().UTC()}) // The year has four digits.
			tx.Writer.Delete(lossKey(sp.stored))         // A batch that deletes passes on a full disk.
			tx.Writer.Set(lossKey(sp.stored), row)
		}
		return nil
	})
	if !lost {
		return
	}
	s.options.Log.Error("the last copy of a keyspace is gone, so it begins again empty", "keyspace", sp.name)
	if err != nil {
		s.options.Log.Error("the loss of a keyspace cannot be stored, so the status lacks it", "keyspace", sp.name, "error", err)
	}
}

// lostAt returns when this node has begun a keyspace again, or the zero time.
func (s *Service) lostAt(stored string) time.Time {
	var l loss
	if row, err := s.store.Transactions().Rows().Get(lossKey(stored)); err == nil {
		_ = json.Unmarshal(row, &l) // The scrubber reports damage.
	}
	return l.Lost
}

// acceptLoss removes the row. If that fails, the status goes on showing the loss.
func (s *Service) acceptLoss(ctx context.Context, stored string) {
	_ = s.store.Update(ctx, stored, func(tx *cells.Tx) error {
		tx.Writer.Delete(lossKey(stored))
		return nil
	})
}

// LastCopies returns the keyspaces that lose keys with a node: each other copy is filling, or is no member's.
func (s *Service) LastCopies(ctx context.Context, node string) (names []string) {
	spaces := slices.DeleteFunc(s.current().sorted(), func(sp *space) bool { return !slices.Contains(sp.policy.Nodes, node) })
	if len(spaces) == 0 {
		return nil
	}
	replies := s.ask(ctx, s.nodesOf(s.options.Cluster.Shard), question{})
	for _, sp := range spaces {
		members := s.options.Cluster.members(sp.policy)
		mayHave := func(other string) bool {
			r, asked := replies[other]
			return other != node && isMember(members, other) && (!asked || r.err != nil || r.Copies[sp.stored].complete())
		}
		if !slices.ContainsFunc(sp.policy.Nodes, mayHave) {
			names = append(names, sp.name)
		}
	}
	return names
}

// Alone returns the keyspaces that acknowledge a write which only one node has, and that have a copy on a node.
func (s *Service) Alone(node string) (names []string) {
	for _, sp := range s.current().sorted() {
		if p := sp.policy; slices.Contains(p.Nodes, node) && (p.W == 1 || len(p.Nodes) == 1) {
			names = append(names, sp.name)
		}
	}
	return names
}

func lossText(name string, at time.Time) string {
	return fmt.Sprintf("%s has lost its last copy, and began again empty at %s: import its keys, "+
		"and declare it with ?force=true (varve kv declare --force)", name, at.Format(time.RFC3339))
}

// Warning says what an operator has to decide about a keyspace, or is empty.
func (k Keyspace) Warning() string {
	var nodes []string
	for _, c := range k.Nodes {
		if !c.Lost.IsZero() {
			return lossText(k.Name, c.Lost)
		}
		nodes = append(nodes, c.Node)
	}
	if k.Fails != "" {
		return fmt.Sprintf("%s of %s fail: too few of its copies on %v are up and complete", k.Fails, k.Name, nodes)
	}
	if k.State != stateUnnamed {
		return ""
	}
	return fmt.Sprintf("no policy names the copies of %s on %v: declare it again with the id %s, or drop them with DELETE /kv/repair/%[1]s",
		k.Name, nodes, k.ID)
}
