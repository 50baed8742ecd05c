package log

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/varve-db/varve/kv"
)

// A store that is a copy may be an older state of its member, or may only have moved. Only the member's
// vote can lose entries: a leader that the others elect has all of them. So a member in doubt leaves an
// election to the others. If they fail, it votes, because all folders may have moved. It records that
// with the vote, and its owner reports the possible loss.
//
// Storing that report lasts a moment. So the vote tells the candidate of the doubt, and the leader tells each
// member that passes a barrier. Release 0.3.0 ignores the context of these two messages.

// passOnFor is how long a member stands in for the report of another member's vote.
const passOnFor = 10 * time.Second

// abstainFor is how long a member in doubt leaves an election to the others.
const abstainFor = 10 * time.Second

// Doubt says that a member's store may be an older state.
type Doubt struct {
	// Since is what MarkDoubt was given.
	Since int64
	// Voted is when the member last voted, or zero. After a vote the group may have lost committed entries.
	Voted time.Time
}

type doubting struct {
	now    atomic.Pointer[Doubt] // nil: none
	asked  time.Time             // An election has lasted since then. It belongs to the cycle.
	report func(Doubt)

	heard    atomic.Pointer[heardVote] // nil: none
	reported Doubt                     // the last one that was heard. It belongs to the cycle.
}

// heardVote covers the votes in doubt of other members.
type heardVote struct {
	Doubt
	until time.Time
}

// with returns a doubt that covers the votes of two doubts.
func (d Doubt) with(other Doubt) Doubt {
	if d.Voted.IsZero() {
		return other
	}
	if other.Voted.After(d.Voted) {
		d.Voted = other.Voted
	}
	d.Since = min(d.Since, other.Since)
	return d
}

// MarkDoubt puts member id in doubt until Trust, in all groups of a store that no host uses. An earlier doubt stays as it is.
// The copy of another member's store needs none, because id has confirmed nothing yet.
func MarkDoubt(store kv.Store, id uint64, since int64) (marked bool, err error) {
	groups, err := Groups(store)
	if err != nil {
		return false, err
	}
	var b kv.Batch
	for _, group := range groups {
		row, unread := store.Get(groupKey(group, rowState))
		s, undecoded := decodeState(row)
		earlier, err := readDoubt(store, group, id, time.Time{})
		if err := cmp.Or(unread, undecoded, err); err != nil {
			return false, fmt.Errorf("mark group %d as a copy: %w", group, err)
		}
		if s.voter == id && earlier == nil {
			b.Set(groupKey(group, rowDoubt), appendNumbers(nil, id, uint64(since), 0))
		}
	}
	if len(b.Ops()) == 0 {
		return false, nil
	}
	b.UseReserve()
	return true, store.Apply(&b, kv.Sync)
}

// readDoubt returns nil if the store has no doubt of that member. A row that does not decode may have had a vote, until now.
func readDoubt(r kv.Reader, group uint16, id uint64, now time.Time) (d *Doubt, err error) {
	row, err := r.Get(groupKey(group, rowDoubt))
	var n []uint64
	if err == nil {
		if n, err = cutNumbers(row, 3); errors.Is(err, kv.ErrCorrupt) {
			return &Doubt{Since: math.MinInt64, Voted: now}, nil
		}
	}
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return nil, fmt.Errorf("doubt: %w", err)
	}
	if err == nil && n[0] == id {
		d = &Doubt{Since: int64(n[1])}
		if n[2] != 0 {
			d.Voted = time.UnixMilli(int64(n[2]))
		}
	}
	return d, nil
}

// OnVote has report called before each vote in doubt counts, and at once for a vote before the start.
// A recent vote of another member is reported before a Barrier returns.
// The host must not run yet, and report must not wait for it.
func (g *Group) OnVote(report func(Doubt)) {
	g.round.doubt.report = report
	if d := g.Doubt(); d != nil && !d.Voted.IsZero() {
		report(*d)
	}
}

// Doubt returns this member's doubt, or nil. The caller must not change it.
func (g *Group) Doubt() *Doubt { return g.round.doubt.now.Load() }

// VotedInDoubt returns the time of a vote in doubt whose report may not be stored yet, or zero. Any member may have voted.
func (g *Group) VotedInDoubt() time.Time { return g.knownVotes().Voted }

func (g *Group) knownVotes() (all Doubt) {
	if d := g.Doubt(); d != nil {
		all = *d
	}
	if h := g.round.doubt.heard.Load(); h != nil && g.host.options.Now().Before(h.until) {
		all = all.with(h.Doubt)
	}
	return all
}

func carriesVotes(m *pb.Message) bool {
	return m.GetType() == pb.MsgVoteResp || m.GetType() == pb.MsgReadIndexResp
}

// tellVotes adds the known votes in doubt to a message.
func (g *Group) tellVotes(m *pb.Message) {
	if !carriesVotes(m) {
		return
	}
	if d := g.knownVotes(); !d.Voted.IsZero() {
		m.Context = appendNumbers(nil, uint64(d.Since), uint64(d.Voted.UnixMilli()))
	}
}

// hearVotes is the other end of tellVotes.
func (g *Group) hearVotes(m *pb.Message) {
	state := &g.round.doubt
	if !carriesVotes(m) || len(m.GetContext()) == 0 {
		if m.GetType() == pb.MsgReadIndexResp {
			state.heard.Store(nil)
		}
		return
	}
	n, err := cutNumbers(m.GetContext(), 2)
	if err != nil {
		return
	}
	d := Doubt{Since: int64(n[0]), Voted: time.UnixMilli(int64(n[1]))}
	state.heard.Store(&heardVote{g.knownVotes().with(d), g.host.options.Now().Add(passOnFor)})
	if state.report != nil && d != state.reported {
		state.reported = d
		state.report(d)
	}
}

// Trust ends the doubt. The caller has passed a Barrier, and has then reported a vote.
func (g *Group) Trust() error {
	g.round.doubt.now.Store(nil)
	g.round.doubt.heard.Store(nil)
	var b kv.Batch
	b.Delete(groupKey(g.id, rowDoubt))
	b.UseReserve()
	return g.log.store.Apply(&b, kv.Sync)
}

// withholdsVote reports whether m has to be dropped, because it could make this member vote.
func (g *Group) withholdsVote(m *pb.Message, now time.Time) bool {
	asked := &g.round.doubt.asked
	switch m.GetType() {
	case pb.MsgHeartbeat:
		*asked = time.Time{}
	case pb.MsgPreVote, pb.MsgPreVoteResp, pb.MsgVote, pb.MsgVoteResp, pb.MsgTimeoutNow:
		if asked.IsZero() {
			*asked = now
		}
		d := g.Doubt()
		return g.host.forgotten || d != nil && d.Voted.IsZero() && now.Sub(*asked) < abstainFor
	}
	return false
}

// noteVote adds to the batch of a vote that a member in doubt has given it.
func (g *Group) noteVote(b *kv.Batch, now time.Time) {
	d := g.Doubt()
	if d == nil {
		return
	}
	voted := Doubt{Since: d.Since, Voted: time.UnixMilli(now.UnixMilli())}
	if report := g.round.doubt.report; report != nil {
		report(voted)
	}
	if g.round.doubt.now.CompareAndSwap(d, &voted) {
		b.Set(groupKey(g.id, rowDoubt), appendNumbers(nil, g.host.options.ID, uint64(d.Since), uint64(now.UnixMilli())))
	}
}
