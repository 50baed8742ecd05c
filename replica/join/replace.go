package join

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/platform"
	"github.com/varve-db/varve/internal/sleep"
)

// A node of another name takes a member's place in these steps:
//
//  1. The map names a spare as the successor. The spare enters as any node does: it becomes a learner
//     and copies a store. A leader admits it only once it knows that map.
//  2. The member that is to leave hands over, if it runs.
//  3. When the successor has a log, that log's leader swaps the two in one change.
//  4. When no log has the old member, the map lists it as replaced.
//  5. The old member gives up its store once the map says so and a leader confirms that it is no member.
//     It sets the store aside unless it has followed the log during step 1 or 2.
//     It keeps the map in formerFile, so that it stays a spare and never founds a cluster.

const (
	// formerFile has the map that has made this node a spare.
	formerFile = "replaced.json"
	// probePause lies between two questions of a leader to the nodes that it does not hear.
	probePause = time.Second
	// leavingPause is leaderlessMax for a node that the map wants gone.
	leavingPause = time.Second
)

// replacement returns the one that is under way in this node's shard, or nil.
func (n *Node) replacement() *placement.Replacement {
	p := n.placed()
	if s := p.known.Shard(p.shard); s != nil && s.ID == n.Cluster() {
		return s.Replacement()
	}
	return nil
}

// replaced reports whether the map lists this node as replaced in the shard that its folder is of.
func (n *Node) replaced() bool {
	s := n.Map().Replaced(n.o.Name)
	return s != nil && s.ID == n.Cluster()
}

// planReplacing is plan for a shard with a replacement, which may be nil. The successor gets a vote only
// if it is complete, and only in the place of a voter that leaves. A leader does not remove itself: it
// hands over, and for that the successor of an only voter votes beside it.
func planReplacing(s *log.Status, r *placement.Replacement, now time.Time) (changes []log.Member) {
	if !slices.ContainsFunc(s.Members, func(m log.MemberStatus) bool { return r.Leaves(m.Name) }) {
		return plan(s, now)
	}
	var voters []string
	for _, m := range s.Members {
		if m.Role == log.Voter {
			voters = append(voters, m.Name)
		}
	}
	others := *s
	others.Members = slices.DeleteFunc(slices.Clone(s.Members), func(m log.MemberStatus) bool {
		return (r.Enters(m.Name) || r.Leaves(m.Name)) && !slices.Contains(voters, m.Name)
	})
	at := successor(s, r, now)
	if changes = plan(&others, now); len(changes) > 0 || at < 0 {
		return changes
	}
	by := s.Members[at].Member
	promoted := log.Member{ID: by.ID, Name: by.Name, Address: by.Address, Role: log.Voter}
	for _, m := range s.Members {
		switch {
		case !r.Leaves(m.Name):
		case m.ID == s.ID && len(voters) == 1:
			return []log.Member{promoted}
		case m.ID == s.ID:
			return nil
		default:
			m.Role = log.Gone
			changes = append(changes, m.Member)
		}
	}
	if by.Role == log.Learner && slices.ContainsFunc(voters, r.Leaves) {
		changes = append(changes, promoted)
	}
	return changes
}

// successor returns the place among the members of the one that enters, or -1 unless it is complete.
func successor(s *log.Status, r *placement.Replacement, now time.Time) int {
	return slices.IndexFunc(s.Members, func(m log.MemberStatus) bool { return r.Enters(m.Name) && ready(s, m, now) })
}

// planGroup returns the changes that are due in a group which this node leads. A swap waits for the other
// groups that it leads: the node that leaves serves no client once one log lacks it.
func (n *Node) planGroup(id uint16, s *log.Status, groups map[uint16]*log.Group) []log.Member {
	r := n.replacement()
	now := n.o.Now()
	changes := planReplacing(s, r, now)
	settled := r == nil && len(changes) == 0
	if model := groups[GroupSamples]; settled && model != nil && id != GroupSamples {
		samples := model.Status()
		return planAlike(s, &samples, now)
	}
	if !slices.ContainsFunc(changes, func(m log.Member) bool { return r.Leaves(m.Name) || r.Enters(m.Name) }) {
		return changes
	}
	for _, g := range groups {
		other := g.Status()
		if other.Leader == other.ID && successor(s, r, now) >= 0 && successor(&other, r, now) < 0 {
			return nil
		}
	}
	return changes
}

// expected returns why a node is not admitted to a group by the map, or nil.
func (n *Node) expected(s *log.Status, a admission) error {
	m := n.Map()
	if a.Revision > m.Revision {
		return errors.New("the leader has yet to learn the map that names this node as a successor")
	}
	shard := m.Replaced(a.Member.Name)
	gone := shard != nil && shard.ID == n.Cluster() || n.replacement().Leaves(a.Member.Name)
	if gone && !slices.ContainsFunc(s.Members, func(m log.MemberStatus) bool { return m.Name == a.Member.Name }) {
		return fmt.Errorf("%s was replaced, and is about to become a spare", a.Member.Name)
	}
	return nil
}

// dismissed decides what becomes of a member that a leader has disowned. Nil means that it waits for the map.
// InStep says that it had the whole log while the map had it leave.
func (n *Node) dismissed(inStep bool) error {
	switch r := n.replacement(); {
	case r.Leaves(n.o.Name):
		return nil
	case r.Enters(n.o.Name): // The replacement was taken back while a leader carried it out.
		return n.Renounce("it was replaced, and is needed again")
	case n.replaced():
		if p, err := n.open(); err == nil && p.Needed != nil && p.Needed() {
			return nil
		}
		if err := n.retire(inStep); err != nil {
			return err
		}
		return errEnded{"another node has replaced this one"}
	}
	return ErrRemoved
}

// retire records that the store of a replaced node is to go.
func (n *Node) retire(moved bool) error {
	if err := platform.ReplaceFile(filepath.Join(n.o.Folder, formerFile), n.Map().Encode(), 0o640); err != nil {
		return fmt.Errorf("record that this node was replaced: %w", err)
	}
	return n.end(moved)
}

// recallFormer takes the map from formerFile, if the node has one. Another node has it too, so damage is passed over.
func (n *Node) recallFormer() {
	text, err := os.ReadFile(filepath.Join(n.o.Folder, formerFile))
	if err != nil {
		return
	}
	if m, err := placement.Decode(text); err == nil {
		n.learn(m)
	}
}

// leaveIfReplaced makes a spare of a replaced node that is no member. It keeps an old store until the shard has a leader.
func (n *Node) leaveIfReplaced(ctx context.Context) error {
	if n.known().Stage == stageNone && n.Map().Replaced(n.o.Name) != nil {
		return os.RemoveAll(filepath.Join(n.o.Folder, joiningFolder)) // A successor may have begun a copy.
	}
	if !n.replaced() || !n.othersLead(ctx) {
		return nil
	}
	if err := n.retire(false); err != nil {
		return err
	}
	return n.vacate()
}

// Roster returns how the members of the logs stand, and the successor among them. It returns nil unless
// this node leads the samples.
func (n *Node) Roster() []placement.Presence {
	roster, _ := n.roster()
	n.mu.Lock()
	defer n.mu.Unlock()
	for i := range roster {
		if p, enters := n.place.entering[roster[i].Name]; enters && !roster[i].Heard {
			roster[i].Entering = true
			roster[i].Bytes = p.Total
			roster[i].BytesDone = p.Done
			roster[i].Waiting = p.Waiting
		}
	}
	return roster
}

// roster also returns the addresses of the nodes that are not heard.
func (n *Node) roster() (roster []placement.Presence, unheard []string) {
	parts, err := n.open()
	if err != nil {
		return nil, nil
	}
	if id, _ := parts.Groups[GroupSamples].Leader(); id != n.ID() {
		return nil, nil
	}
	var members []log.MemberStatus
	for _, g := range parts.Groups {
		members = append(members, g.Status().Members...)
	}
	if r := n.replacement(); r != nil {
		members = append(members, log.MemberStatus{Member: log.Member{Name: r.By.Name, Address: r.By.Address}})
	}
	now := n.o.Now()
	places := map[string]int{}
	for _, m := range members {
		if _, known := places[m.Name]; !known {
			places[m.Name] = len(roster)
			roster = append(roster, placement.Presence{Name: m.Name})
		}
		p := &roster[places[m.Name]]
		p.Member = p.Member || m.ID != 0
		p.Heard = p.Heard || m.ID == n.ID() || now.Sub(m.Heard) < silentAfter
	}
	for _, m := range members {
		if !roster[places[m.Name]].Heard && !slices.Contains(unheard, m.Address) {
			unheard = append(unheard, m.Address)
		}
	}
	return roster, unheard
}

// probeUnheard has a leader find out which silent nodes are on their way in. Those copy or open a store, which may take hours.
func (n *Node) probeUnheard(ctx context.Context) {
	for sleep.For(ctx, probePause-time.Duration(n.o.Now().UnixNano())%probePause) {
		_, unheard := n.roster()
		entering := map[string]Progress{}
		for _, a := range n.askEach(ctx, unheard, 0) {
			if h := &a.hello; a.err == nil && !h.Spare && h.Shard == further(n.Shard()) && h.Members == nil {
				entering[h.Name] = h.Progress
			}
		}
		n.changePlace(func(p *place) { p.entering = entering })
	}
}
