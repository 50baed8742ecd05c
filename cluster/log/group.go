package log

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
)

const (
	tick           = 100 * time.Millisecond
	electionTicks  = 10 // up to twice as many
	heartbeatTicks = 2

	messageBytesMax  = 1 << 20 // or one entry
	inFlightMax      = 256
	inFlightBytesMax = 16 << 20
)

// Group is this node's part of one replicated log.
//
// The host's cycle goes through take, write and finish (cycle.go), in which alone raw is
// used; the applier (apply.go) gives committed entries to the machine. They meet, and
// meet callers, in the fields below mu.
type Group struct {
	id      uint16
	host    *Host
	machine Machine
	log     *storage
	inbox   inbox

	raw     *raft.RawNode
	round   round // of the cycle
	state   state // as it is to be in the store
	unsaved struct{ state, members bool }

	released atomic.Uint64
	ended    chan struct{} // the applier has

	mu        sync.Mutex
	proposals proposals
	readers   readers
	members   *members
	lead      struct{ id, term uint64 } // id 0: nobody, as far as is known
	applying  applying
	peers     peers
	steering  steering
	err       error // why the group has ended
}

// Group starts a group from what the store has of it. Entries from the one behind the
// last Release on go to m, from a goroutine that Close ends.
func (h *Host) Group(id uint16, m Machine) (*Group, error) {
	g, err := h.load(id, m)
	if err != nil {
		return nil, fmt.Errorf("open log of group %d: %w", id, err)
	}
	if err := h.add(g); err != nil {
		return nil, fmt.Errorf("open log of group %d: %w", id, err)
	}
	go g.apply()
	return g, nil
}

func (h *Host) load(id uint16, m Machine) (*Group, error) {
	o := &h.options
	g := &Group{id: id, host: h, machine: m, ended: make(chan struct{})}
	g.steering = steering{reports: map[uint64]report{}, shunned: map[uint64]time.Time{}, silent: map[uint64]time.Time{}, led: o.Now()}
	row, err := o.Store.Get(groupKey(id, rowState))
	if errors.Is(err, kv.ErrNotFound) {
		return nil, fmt.Errorf("the store has none: %w", err)
	} else if err != nil {
		return nil, err
	}
	if g.state, err = decodeState(row); err != nil {
		return nil, err
	}
	if row, err = o.Store.Get(groupKey(id, rowMembers)); err != nil {
		return nil, fmt.Errorf("members: %w", err)
	}
	if g.members, err = decodeMembers(row); err != nil {
		return nil, err
	}
	inStore, err := Marked(o.Store, id)
	if err != nil {
		return nil, err
	}
	g.log = &storage{store: o.Store, group: id}
	if err := g.log.load(g.state.before); err != nil {
		return nil, err
	}
	if err := g.resume(inStore); err != nil {
		return nil, err
	}
	if err := g.loadChain(); err != nil {
		return nil, err
	}
	if err := g.loadDoubt(); err != nil {
		return nil, err
	}
	g.readers.life = o.Random()
	g.raw, err = raft.NewRawNode(&raft.Config{
		ID: o.ID, Storage: g.log, Applied: g.state.taken,
		ElectionTick: electionTicks, HeartbeatTick: heartbeatTicks, PreVote: true, CheckQuorum: true,
		MaxSizePerMsg: messageBytesMax, MaxInflightMsgs: inFlightMax, MaxInflightBytes: inFlightBytesMax,
		DisableProposalForwarding: true, StepDownOnRemoval: true, Logger: raftLogger{o.Logger},
	})
	return g, err
}

// resume sets where Raft and the machine go on. What the machine has in the store was
// committed, though the row that says so may have been lost with the power.
func (g *Group) resume(inStore uint64) error {
	s := &g.state
	s.commit = max(s.commit, inStore, s.released)
	if s.commit > g.log.last {
		return fmt.Errorf("the log ends at %d, entries up to %d were committed: %w", g.log.last, s.commit, ErrForgotten)
	}
	if s.voter != g.host.options.ID {
		s.voter, s.vote = g.host.options.ID, 0
		g.unsaved.state = true
	}
	g.log.initial.hard = &pb.HardState{Term: new(s.term), Vote: new(s.vote), Commit: new(s.commit)}
	g.log.initial.conf = g.members.conf()
	g.released.Store(s.released)
	g.lead.term, g.round.last = s.term, g.log.last
	start := max(s.released, s.before.index)
	g.applying = applying{applied: start, committed: s.commit, inStore: inStore, resumed: s.commit, more: make(chan struct{}, 1)}
	return nil
}

// Transfer asks for the voter to to lead. It is tried for a second.
func (g *Group) Transfer(to uint64) {
	g.mu.Lock()
	g.peers.heir = to
	g.mu.Unlock()
	g.host.wake()
}

// Release says that the machine needs no entry up to index any more, neither now nor
// after a restart: what it made of them is durable, or will be before any batch that is
// applied later.
func (g *Group) Release(index uint64) {
	for {
		old := g.released.Load()
		if index <= old || g.released.CompareAndSwap(old, index) {
			return
		}
	}
}

// fail ends the group on this node. The others go on without it.
func (g *Group) fail(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.err != nil {
		return
	}
	if !errors.Is(err, ErrClosed) {
		g.host.options.Logger.Error("replicated log has ended on this node", "group", g.id, "error", err)
	}
	g.err = err
	g.lead.id = 0
	g.announceLocked()
	g.proposals.end(err)
	g.readers.end(err)
	g.steering.changes.end(err)
	sleep.Wake(g.applying.more)
}
