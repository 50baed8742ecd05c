package quorum

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/record"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// A list's version is 1 only until the leader has seen an only copy begin. So a node that is listed alone under a later
// version or at its start, and has no rows, knows that they are lost. It stores that before it begins anew. gone.go finds
// the loss of several copies. Either loss stays until the operator accepts it.

// errLost refuses to call a key absent. No other node would do better.
var errLost = fmt.Errorf("%w: it has lost keys", crdt.ErrUnavailable)

// loss is the row of a keyspace itself in family I.
type loss struct {
	// Lost is when the loss was found. It is zero unless it lies after Accepted.
	Lost     time.Time `json:"lost,omitzero"`
	Accepted time.Time `json:"accepted,omitzero"`
	// Several is the last loss of more than one copy, or of the last one.
	Several time.Time `json:"several,omitzero"`
	// Gone has the nodes whose rows have vanished, and since when this node knows that.
	Gone map[string]time.Time `json:"gone,omitempty"`
	// Notices are by node, and Weak is the last loss of a node with one (weak.go).
	Notices map[string]notice `json:"notices,omitempty"`
	Weak    time.Time         `json:"weak,omitzero"`
}

// join takes the later of each time, so nodes agree in any order.
func (l *loss) join(lost, accepted time.Time) {
	if lost.After(l.Lost) {
		l.Lost = lost
	}
	if accepted.After(l.Accepted) {
		l.Accepted = accepted
	}
	if !l.Lost.After(l.Accepted) {
		l.Lost = time.Time{}
	}
}

// raise records a new loss, even if the clock of the last acceptance was ahead.
func (l *loss) raise(now time.Time) {
	l.join(l.Accepted.Add(time.Millisecond), l.Accepted)
	l.join(now.UTC(), l.Accepted)
}

func (l *loss) accept(now time.Time) {
	l.join(l.Lost, l.Lost)
	l.join(l.Lost, now.UTC())
}

// refuses reports whether no key may be called absent. A keyspace that is declared with one copy only warns, and so
// does one that has lost a single copy under w=1 or with weak writes. All have chosen to go on with one disk.
func (l *loss) refuses(p policy.Policy) bool {
	return !l.Lost.IsZero() && p.Copies > 1 && (p.W > 1 && l.Lost.After(l.Weak) || l.Several.After(l.Accepted))
}

func readLoss(rows kv.Reader, stored string) (l loss) {
	if row, err := rows.Get(lossKey(stored)); err == nil {
		_ = json.Unmarshal(row, &l) // The scrubber reports damage.
	}
	return l
}

// editLoss stores what edit changes, and returns the row.
func (s *Service) editLoss(ctx context.Context, stored string, edit func(*crdt.Tx, *loss)) (l loss, err error) {
	err = s.store.Update(ctx, stored, func(tx *crdt.Tx) error {
		l = readLoss(tx.Reader, stored)
		before, _ := json.Marshal(l) // Its years have four digits.
		edit(tx, &l)
		row, err := json.Marshal(l)
		if err == nil && !bytes.Equal(row, before) {
			tx.Writer.Delete(lossKey(stored)) // A batch that deletes passes on a full disk.
			tx.Writer.Set(lossKey(stored), row)
		}
		return err
	})
	return l, err
}

func lossKey(stored string) []byte { return crdt.SpacePrefix(keyspace.Copies, stored) }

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
	_, err := s.editLoss(ctx, sp.stored, func(tx *crdt.Tx, l *loss) {
		_, err := tx.Part("")
		lost = errors.Is(err, crdt.ErrNoPart)
		if lost {
			l.raise(tx.Now())
			l.Several = l.Lost
		}
	})
	if !lost {
		return
	}
	s.options.Log.Error("the last copy of a keyspace is gone, so it begins again empty", "keyspace", sp.name)
	if err != nil {
		s.options.Log.Error("the loss of a keyspace cannot be stored, so the status lacks it", "keyspace", sp.name, "error", err)
	}
}

func (s *Service) lossOf(stored string) loss { return readLoss(s.store.Transactions().Rows(), stored) }

// acceptLoss ends a loss at this node. If that fails, the status goes on showing the loss.
func (s *Service) acceptLoss(ctx context.Context, stored string) {
	_, _ = s.editLoss(ctx, stored, func(tx *crdt.Tx, l *loss) { l.accept(tx.Now()) })
}

// AcceptLosses ends the losses of the keyspaces that are chosen, and returns their names. A node that is down
// learns of it from the others.
func (s *Service) AcceptLosses(ctx context.Context, chosen func(name string) bool) (names []string, _ error) {
	spaces := slices.DeleteFunc(s.current().sorted(), func(sp *space) bool { return !chosen(sp.name) })
	var nodes []string
	for _, sp := range spaces {
		nodes = append(nodes, sp.policy.Nodes...)
	}
	before := s.ask(ctx, nodes, question{})
	for _, sp := range spaces {
		if before.keyspace(sp).State != stateLost {
			continue
		}
		after := s.ask(ctx, sp.policy.Nodes, question{Accept: sp.stored})
		if len(after.of(sp.stored)) == 0 || after.keyspace(sp).State == stateLost {
			return nil, fmt.Errorf("the nodes of %s have not stored the acceptance", sp.name)
		}
		s.options.Log.Warn("loss of keys accepted", "keyspace", sp.name)
		names = append(names, sp.name)
	}
	return names, nil
}

// refuseAbsent fails a request of a lost keyspace if its result would rest on the absence of a key.
func (s *Service) refuseAbsent(ctx context.Context, r *crdt.Request, why string) error {
	read := &crdt.Request{Space: r.Space, Policy: r.Policy, R: r.R}
	if r.Writes() {
		read.R = max(r.R, r.W)
	}
	for _, o := range r.Operations {
		if o.Action != record.Put && o.Action != record.Delete || o.If.Match.Set || o.If.NoneMatch.Set {
			read.Operations = append(read.Operations, crdt.Operation{Key: o.Key})
		}
	}
	for i, args := range r.Commands {
		one := crdt.Request{Space: r.Space, Policy: r.Policy, Commands: r.Commands[i : i+1]}
		one.Policy.Conditions = "" // Check then refuses a condition.
		if crdt.CommandReveals(args) || one.Check() != nil {
			for _, key := range one.Keys() {
				read.Operations = append(read.Operations, crdt.Operation{Key: key})
			}
		}
	}
	if len(read.Operations) == 0 {
		return nil
	}
	answer, err := s.quorum.Run(ctx, read)
	if err != nil {
		return err
	}
	for i, result := range answer.Results {
		if !result.Existed {
			return crdt.Refuse(errLost, "the key %.64q is absent or lost: %s", read.Operations[i].Key, why)
		}
	}
	return nil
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

func lossText(name string, copies, w int, at time.Time) string {
	what := "several copies at once or one with writes below its w, and may lack writes from before"
	if copies <= 1 {
		what = "its last copy, and began again empty at"
	} else if w == 1 {
		what = "at least one copy, and with w=1 may lack writes from before"
	}
	return fmt.Sprintf("%s has lost %s %s: import its keys, and run varve cluster accept-loss %s",
		name, what, at.Format(time.RFC3339), terminal.ShellWord("keyspace/"+name))
}

// Warning says what an operator has to decide about a keyspace, or is empty.
func (k Keyspace) Warning() string {
	var nodes []string
	for _, c := range k.Nodes {
		if !c.Lost.IsZero() {
			return lossText(k.Name, k.Copies, k.W, c.Lost)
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
