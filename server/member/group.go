package member

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/members"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	// barrierMax is how long a read waits for a majority, and for this node to catch up.
	barrierMax = 4 * time.Second
	// lostAfter is how long a node may say nothing until no response is expected from it.
	// Members report to each other every second.
	lostAfter = 1500 * time.Millisecond
)

// leading is what a member needs to find the leaders, and to leave the lead to others.
type leading struct {
	groups   [2]*group // by number, from 1
	reach    reach
	founding founding // see complete.go

	mu      sync.Mutex
	host    *log.Host // nil until the logs are open
	reasons []*string // to abstain
}

// group is one of the member's logs as a lead.Group. It exists before the log is open.
type group struct {
	m      *Member
	name   string
	source *lead.Source
	log    atomic.Pointer[log.Group]

	mu         sync.Mutex
	announced  lead.View // by the log
	incomplete bool
	confirmed  time.Time // when the last barrier that succeeded began
}

func (l *leading) init(m *Member) {
	l.reach.wake = make(chan struct{}, 1)
	for i := range l.groups {
		g := &group{m: m, name: groupNames[uint16(i+1)]}
		g.source = lead.NewSource(func(address string) bool { return g.log.Load().Silence(address) >= lostAfter })
		l.groups[i] = g
	}
}

// open connects the groups to their logs. The samples follow the keyspaces, and not the other
// way round: a new leader of the keyspaces costs Redis clients their connections.
func (l *leading) open(m *Member) {
	l.mu.Lock()
	l.host = m.host
	l.host.Abstain(len(l.reasons) > 0)
	l.host.SetStarting(true)
	l.mu.Unlock()
	m.samples.Log().Follow(m.values.Group())
	for id, opened := range m.Logs() {
		g := m.group(id)
		g.log.Store(opened)
		g.change(func() { g.incomplete = !m.Complete() })
		opened.Announce(func(v lead.View) { g.change(func() { g.announced = v }) })
	}
}

func (l *leading) close() {
	for _, g := range l.groups {
		g.source.Close()
	}
}

// Group returns a log, for doors and jobs. A nil Member is a single node, which always leads.
func (m *Member) Group(id uint16) lead.Group {
	if m == nil {
		return lead.Alone
	}
	return m.group(id)
}

// Keyspaces returns the log that has the cluster's keyspaces, which is the first shard's.
func (m *Member) Keyspaces() lead.Group {
	if m == nil {
		return lead.Alone
	}
	return m.KeyspacesOf(placement.First)
}

// KeyspacesOf returns the log that has a shard's keyspaces.
func (m *Member) KeyspacesOf(shard placement.Number) lead.Group {
	return m.shards.Leaders.Of(shard)
}

func (m *Member) group(id uint16) *group { return m.leading.groups[id-1] }

// change runs edit, and publishes the view that results.
func (g *group) change(edit func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	edit()
	v := g.announced
	if v.Here && g.incomplete {
		v = lead.View{Term: v.Term, Err: lead.ErrIncomplete}
	}
	g.source.Set(v)
}

// View implements lead.Group.
func (g *group) View() lead.View {
	v := g.source.View()
	if errors.Is(v.Err, lead.ErrIncomplete) && g.m.Complete() {
		// Nodes are ready from this moment on, so a write may come before awaitComplete has looked.
		g.change(func() { g.incomplete = false })
		return g.source.View()
	}
	return v
}

// Dial implements lead.Group.
func (g *group) Dial(ctx context.Context, address, protocol string) (net.Conn, error) {
	sleep.Wake(g.m.leading.reach.wake) // It probes the leaders.
	conn, err := g.m.port.Dial(ctx, address, protocol)
	var alert *net.OpError
	if errors.As(err, &alert) && alert.Op == "remote error" && strings.Contains(alert.Err.Error(), "application protocol") {
		return nil, lead.ErrNoDoor
	}
	return conn, err
}

// Barrier implements lead.Group.
func (g *group) Barrier(ctx context.Context) error {
	opened := g.log.Load()
	if opened == nil {
		return lead.ErrNoLeader
	}
	ctx, cancel := context.WithTimeout(ctx, barrierMax)
	defer cancel()
	began := g.m.options.Now()
	if err := opened.Barrier(ctx); err != nil {
		return fmt.Errorf("%w: %w", g.obstacle(opened), err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if began.After(g.confirmed) {
		g.confirmed = began
	}
	return nil
}

// obstacle returns why a barrier has failed.
func (g *group) obstacle(opened *log.Group) error {
	if opened.OutOfSpace() {
		return errBehindFull
	}
	if err := g.m.leading.behind(func(log.Lag) bool { return true }); err != nil {
		return err
	}
	return noLeader(opened.Lag())
}

// noLeader returns lead.ErrNoLeader. A node handles no message while it writes its logs, so the error names a stalled disk.
func noLeader(lag log.Lag) error {
	if lag.Writing >= lostAfter {
		return fmt.Errorf("%s for %s, so %w", members.DiskStalled, lag.Writing.Round(time.Second), lead.ErrNoLeader)
	}
	return lead.ErrNoLeader
}

// behind returns how far this node is behind a leader, if that counts, or ErrVotesHeld, or nil. It looks at both
// logs: they share a connection, on which the backlog of one holds up the heartbeats of the other.
func (l *leading) behind(counts func(log.Lag) bool) error {
	for _, g := range l.groups {
		opened := g.log.Load()
		if opened == nil {
			continue
		}
		switch lag := opened.Lag(); {
		case opened.VotesHeldBack() && (g.lastConfirmed().IsZero() || lag.Leaderless >= leaderlessAfter):
			return ErrVotesHeld
		case lag.Entries == 0 && !lag.Flowing || lag.Leaderless >= leaderlessAfter || !counts(lag):
		case opened.OutOfSpace():
			return errBehindFull
		default:
			return fmt.Errorf("%w: it has applied the log of the %s up to entry %d, and at least %d more are to come",
				ErrBehind, g.name, lag.Applied, max(lag.Entries, 1))
		}
	}
	return nil
}

// applied returns a number that grows whenever either log applies an entry.
func (l *leading) applied() (sum uint64) {
	for _, g := range l.groups {
		sum += g.log.Load().Status().Applied
	}
	return sum
}

func (g *group) lastConfirmed() time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.confirmed
}
