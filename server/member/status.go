package member

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/members"
	"github.com/varve-db/varve/replica/join"
)

// What a member says of its shard.
type (
	// Status is how the shard stands.
	Status = members.Status
	// NodeStatus is how one member does.
	NodeStatus = members.NodeStatus
	// GroupStatus is how a log does.
	GroupStatus = members.GroupStatus
	// Problem is what is wrong with a node.
	Problem = members.Problem
)

// groupNames are the groups as people read them.
var groupNames = map[uint16]string{join.GroupSamples: "samples", join.GroupValues: "keyspaces"}

const (
	stateUnknown = "unknown"
	roleVoter    = members.RoleVoter
	roleLearner  = members.RoleLearner
	roleSpare    = "spare"
)

// Status returns how the cluster stands. It may be called from the moment on that
// Options.Entering gets the member.
func (m *Member) Status() Status {
	p := m.node.Progress()
	s := Status{Cluster: m.node.Cluster(), Node: m.name, Waiting: p.Waiting, Groups: []GroupStatus{}, SetAside: m.setAside()}
	s.Copy = copyStatus(p)
	r := m.running.Load()
	if r == nil { // on its way in
		if p == (join.Progress{}) {
			s.Waiting = "its store to open"
		}
		now := m.options.Now()
		s.Nodes = []NodeStatus{{
			Name: m.name, RaftID: strconv.FormatUint(m.node.ID(), 10), Address: m.node.Address(), HTTP: reachable(m.options.HTTP, m.node.Address()),
			Version: m.options.Version, Self: true, State: cluster.Up.String(), Heard: &now, Role: roleLearner,
			Leads: []string{}, Applied: map[string]uint64{}, Lag: map[string]uint64{}, Copying: p.From != "", Zone: m.options.Zone,
			Copy: s.Copy,
		}}
		if m.IsSpare() {
			s.Nodes[0].Role = roleSpare
		}
		s.Problems = m.problems(nil, nil)
		return s
	}
	s.Complete = !m.awaitsNodes()
	w := wholeCluster{self: m.node.ID(), now: m.options.Now(), heard: m.heardInShard(), silent: stateUnknown, nodes: map[uint64]*NodeStatus{}}
	w.logOnly = map[uint64]bool{}
	if w.now.Sub(r.since) > meetMax {
		w.silent = cluster.Down.String()
	}
	for _, id := range []uint16{join.GroupSamples, join.GroupValues} {
		s.Groups = append(s.Groups, w.add(id, m.Logs()[id].Status(), r.due(id)))
	}
	differing := m.comparer.Last().Differing
	voters := map[string]bool{}
	copiers, idle := m.node.Copiers()
	found := r.lastDiagnosis()
	for id, n := range w.nodes {
		n.Unreachable = slices.Contains(found.unreachable, id)
		if n.Copying && idle[id] {
			n.Copying, n.State = false, w.silent
		}
		if n.Copying {
			n.Copy = copyStatus(copiers[id])
		}
		if n.Role == roleVoter {
			voters[n.Name] = true
		}
		n.Differs = differing[n.Name]
		s.Nodes = append(s.Nodes, *n)
	}
	s.Voters = len(voters)
	s.WriteDisks = s.Voters/2 + 1
	slices.SortFunc(s.Nodes, func(a, b NodeStatus) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.RaftID, b.RaftID))
	})
	s.Problems = m.problems(w.heard, slices.Concat(w.blocked(m.name), members.Doubles(s.Nodes), found.slowDisks))
	return s
}

// Copy returns how far this node's copy of a store is, or nil. It does not block.
func (m *Member) Copy() *members.CopyStatus { return copyStatus(m.node.Progress()) }

func copyStatus(p join.Progress) *members.CopyStatus {
	if p.From == "" {
		return nil
	}
	return &members.CopyStatus{From: p.From, Done: p.Done, Total: p.Total, Unverified: p.Unverified, SecondsLeft: p.SecondsLeft}
}

// running is what a member has that Run runs for.
type running struct {
	since time.Time

	mu sync.Mutex
	// committed has what was committed in each group now, a second ago, and so on.
	committed [lagAfter]map[uint16]uint64
	diagnosis diagnosis
}

// lagAfter is how many seconds a member has to apply what is committed. What it tells of
// itself is a second old.
const lagAfter = 3

func (m *Member) committed() map[uint16]uint64 {
	now := map[uint16]uint64{}
	for id, g := range m.Logs() {
		now[id] = g.Status().Committed
	}
	return now
}

// note takes what is committed, once a second.
func (r *running) note(now map[uint16]uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	copy(r.committed[1:], r.committed[:])
	r.committed[0] = now
}

// due returns what every member should have applied by now.
func (r *running) due(group uint16) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.committed[lagAfter-1][group]
}

const (
	// meetMax is how long it may take until a node that was started knows who else is there.
	meetMax     = 5 * time.Second
	silentAfter = members.SilentAfter
)

// wholeCluster gathers the members of all groups.
type wholeCluster struct {
	self   uint64
	now    time.Time
	heard  []cluster.Member
	silent string // state of those that do not tell of themselves
	nodes  map[uint64]*NodeStatus
	// logOnly are the members that are heard in a log, though their heartbeats have stopped.
	logOnly map[uint64]bool
}

// revive corrects the state of a member that a log has just heard.
func (w *wholeCluster) revive(n *NodeStatus, member log.MemberStatus) {
	n.State = cluster.Up.String()
	n.Heard = &member.Heard
	clear(n.Applied)
	clear(n.Lag)
	w.logOnly[member.ID] = w.find(member.ID) != nil
}

// blocked names the members whose packets do not reach this node.
func (w *wholeCluster) blocked(self string) []Problem {
	var names, addresses []string
	for _, m := range w.heard {
		if m.NoPackets || w.logOnly[m.RaftID] {
			names = append(names, m.Name)
			addresses = append(addresses, m.SendsTo)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(addresses)
	text := "UDP from " + strings.Join(names, ", ") + " to " + strings.Join(slices.Compact(addresses), ", ") +
		" does not get through, but TCP does: open that port for UDP, or set cluster.address if the address is wrong"
	return []Problem{{Node: self, Kind: ProblemUDP, Text: text}}
}

// add takes a group, of which every member should have applied all up to due.
func (w *wholeCluster) add(id uint16, s log.Status, due uint64) GroupStatus {
	g := GroupStatus{Name: groupNames[id], Term: s.Term, Applied: s.Applied, Committed: s.Committed}
	if s.Err != nil {
		g.Error = s.Err.Error()
	}
	for _, member := range s.Members {
		n := w.nodes[member.ID]
		if n == nil {
			n = w.meet(member)
			w.nodes[member.ID] = n
		}
		if member.ID == s.Leader {
			g.Leader = n.Name
			n.Leads = append(n.Leads, g.Name)
		}
		switch {
		case member.Role == log.Learner:
			n.Role = roleLearner
		case n.VotesOnly == "":
			n.VotesOnly = g.Name
		default: // It votes in both groups.
			n.VotesOnly = ""
		}
		if n.State != cluster.Up.String() && !n.Self && w.now.Sub(member.Heard) < silentAfter {
			w.revive(n, member)
		}
		applied, known := w.applied(member.ID, id)
		if w.logOnly[member.ID] { // its figures are old
			applied, known = member.Match, s.Leader == w.self
		}
		if n.Self {
			applied, known = s.Applied, true
		}
		if known {
			n.Applied[g.Name], n.Lag[g.Name] = applied, due-min(applied, due)
		}
		n.Full = n.Full || member.Full
		n.Behind = n.Behind || member.Behind || n.Self && s.Behind
	}
	return g
}

// meet describes a member by what it tells of itself.
func (w *wholeCluster) meet(member log.MemberStatus) *NodeStatus {
	n := &NodeStatus{
		Name: member.Name, RaftID: strconv.FormatUint(member.ID, 10), Address: member.Address, Self: member.ID == w.self,
		State: w.silent, Role: roleVoter, Leads: []string{}, Applied: map[string]uint64{}, Lag: map[string]uint64{},
	}
	if !member.Heard.IsZero() {
		n.Heard = &member.Heard
	}
	known := w.find(member.ID)
	if known == nil {
		// Nodes that copy a store do not tell of themselves before they have it.
		n.Copying = member.Role == log.Learner && member.Match == 0 && member.Heard.IsZero()
		switch {
		case n.Copying:
			n.State = stateUnknown
		case w.now.Sub(member.Heard) < silentAfter: // it has just been started
			n.State = cluster.Up.String()
		}
		return n
	}
	n.State, n.Version, n.Heard, n.Full = known.State.String(), known.Version, &known.Heard, known.Full
	n.Zone = known.Place.Zone
	// A restarted node gossips an IP address, since it has yet to learn its host name. The log keeps that name.
	n.HTTP = reachable(known.HTTP, cmp.Or(member.Address, known.Address))
	return n
}

func (w *wholeCluster) find(id uint64) *cluster.Member {
	for i := range w.heard {
		if w.heard[i].RaftID == id {
			return &w.heard[i]
		}
	}
	return nil
}

func (w *wholeCluster) applied(member uint64, group uint16) (index uint64, known bool) {
	if m := w.find(member); m != nil {
		index, known = m.Applied[group]
	}
	return index, known
}

// reachable puts the host by which others reach a node into the address of a listener that
// takes all of the machine's.
func reachable(listener, address string) string {
	host, port, err := net.SplitHostPort(listener)
	if err != nil || host != "" && !unspecified(host) {
		return listener
	}
	if host, _, err = net.SplitHostPort(address); err != nil {
		return listener
	}
	return net.JoinHostPort(host, port)
}

func unspecified(host string) bool {
	ip := net.ParseIP(host)
	return ip != nil && ip.IsUnspecified()
}
