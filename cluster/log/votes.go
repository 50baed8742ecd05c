package log

import (
	"math"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
)

// A vote in doubt is open at a member until that member has applied a record of the possible loss from this log.
//
//  1. Each message of a member tells its open votes. So whoever gets a vote, entries or a barrier from it learns of them first.
//  2. The member also tells all others at each tick, so the news does not depend on the leader.
//  3. A member stores its open votes before it acts on the message. Its owner shows the loss, and has the record logged.
//  4. A member in doubt or with open votes is no witness to the age of data (current.go).
//
// The news is in the field Snapshot, which Raft reads only in a MsgSnap. Step 2 uses MsgBeat, which Raft accepts from no peer.
// A MsgBeat without news says that its sender holds back its vote.

// anyMember is the id in the row of open votes. They count for whoever opens the store.
const anyMember = 0

type votes struct {
	open   atomic.Pointer[Doubt] // covers all open votes; nil: none
	closed atomic.Pointer[Doubt] // the last that was open
	saved  *Doubt                // what the row has. It belongs to the cycle.
	report func(Doubt)
	wake   chan struct{}
}

// OnVote has report called before a vote in doubt has any effect on this member, and at once for open votes.
// The host must not run yet, and report must not wait for it. Wake gets a signal once OpenVotes has a new vote, and may be nil.
func (g *Group) OnVote(wake chan struct{}, report func(Doubt)) {
	g.round.doubt.votes.wake = wake
	g.round.doubt.votes.report = report
	if d := g.OpenVotes(); d != nil {
		report(*d)
	}
}

// OpenVotes covers the votes in doubt, of any member, whose record this member may lack. It may be nil. Nobody may change it.
func (g *Group) OpenVotes() *Doubt { return g.round.doubt.votes.open.Load() }

// CloseVotes says that this member has applied the record of what OpenVotes has returned. Later votes stay open.
func (g *Group) CloseVotes(d *Doubt) {
	v := &g.round.doubt.votes
	v.closed.Store(d)
	v.open.CompareAndSwap(d, nil)
	g.host.wake()
}

// OpenSince returns the earliest Since of the open votes in a store that no host uses, or math.MaxInt64.
// A store that leaves its logs has to report them by itself.
func OpenSince(r kv.Reader, groups ...uint16) int64 {
	since := int64(math.MaxInt64)
	for _, group := range groups {
		d, err := readDoubt(r, groupKey(group, rowVotes), anyMember, time.Time{})
		if err != nil {
			return math.MinInt64
		}
		if d != nil {
			since = min(since, d.Since)
		}
	}
	return since
}

func (g *Group) loadDoubt() error {
	o, v := &g.host.options, &g.round.doubt.votes
	own, err := readDoubt(o.Store, groupKey(g.id, rowDoubt), o.ID, o.Now())
	if err != nil {
		return err
	}
	g.round.doubt.now.Store(own)
	if v.saved, err = readDoubt(o.Store, groupKey(g.id, rowVotes), anyMember, o.Now()); err != nil {
		return err
	}
	v.open.Store(v.saved)
	if own != nil && !own.Voted.IsZero() {
		v.learn(*own)
	}
	return nil
}

func (d *Doubt) covers(other Doubt) bool {
	return d != nil && d.Since <= other.Since && !d.Voted.Before(other.Voted)
}

// learn opens a vote, unless it is known.
func (v *votes) learn(d Doubt) {
	open := v.open.Load()
	if open.covers(d) || v.closed.Load().covers(d) {
		return
	}
	if open != nil {
		d.Since = min(d.Since, open.Since)
		if open.Voted.After(d.Voted) {
			d.Voted = open.Voted
		}
	}
	if v.report != nil {
		v.report(d)
	}
	v.open.Store(&d)
	sleep.Wake(v.wake)
}

func (g *Group) votesUnsaved() bool { return g.OpenVotes() != g.round.doubt.votes.saved }

// saveVotes adds a change of the open votes to a batch, and reports whether there was one.
func (g *Group) saveVotes(b *kv.Batch) bool {
	if !g.votesUnsaved() {
		return false
	}
	d := g.OpenVotes()
	g.round.doubt.votes.saved = d
	if d == nil {
		b.Delete(groupKey(g.id, rowVotes))
	} else {
		b.Set(groupKey(g.id, rowVotes), appendNumbers(nil, anyMember, uint64(d.Since), uint64(d.Voted.UnixMilli())))
	}
	return true
}

// tellVotes adds the open votes to a message. A member that has diverged can never close them, so it tells nobody.
func (g *Group) tellVotes(m *pb.Message) {
	if d := g.OpenVotes(); d != nil && g.Diverged() == "" {
		m.Snapshot = &pb.Snapshot{Data: appendNumbers(nil, uint64(d.Since), uint64(d.Voted.UnixMilli()))}
	}
}

// spreadVotes is step 2.
func (g *Group) spreadVotes() {
	if g.OpenVotes() == nil && !g.holdsBack() || g.Diverged() != "" {
		return
	}
	for _, id := range g.members.all() {
		if self := g.host.options.ID; id != self {
			g.send([]*pb.Message{{Type: pb.MsgBeat.Enum(), From: new(self), To: new(id)}})
		}
	}
}

// hearVotes takes the news out of a message.
func (g *Group) hearVotes(m *pb.Message, now time.Time) {
	if m.GetSnapshot() == nil {
		if m.GetType() == pb.MsgBeat {
			g.round.doubt.othersWait.Store(new(now))
		}
		return
	}
	if n, err := cutNumbers(m.GetSnapshot().GetData(), 2); err == nil {
		g.round.doubt.votes.learn(Doubt{Since: int64(n[0]), Voted: time.UnixMilli(int64(n[1]))})
	}
	m.Snapshot = nil
}

// witnesses is step 4.
func (g *Group) witnesses() bool { return g.Doubt() == nil && g.OpenVotes() == nil }
