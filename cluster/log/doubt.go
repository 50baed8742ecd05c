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
// with the vote, and votes.go passes the news on.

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
	now   atomic.Pointer[Doubt] // nil: none
	asked time.Time             // An election has lasted since then. It belongs to the cycle.
	// othersWait is when another member last said that it holds back its vote.
	othersWait atomic.Pointer[time.Time]
	votes      votes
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
		earlier, err := readDoubt(store, groupKey(group, rowDoubt), id, time.Time{})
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
func readDoubt(r kv.Reader, key []byte, id uint64, now time.Time) (d *Doubt, err error) {
	row, err := r.Get(key)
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

// Doubt returns this member's doubt, or nil. The caller must not change it.
func (g *Group) Doubt() *Doubt { return g.round.doubt.now.Load() }

// holdsBack reports whether this member is in doubt, and has not voted.
func (g *Group) holdsBack() bool {
	d := g.Doubt()
	return d != nil && d.Voted.IsZero()
}

// VotesHeldBack reports whether the group has no leader here while a member in doubt holds back its vote.
func (g *Group) VotesHeldBack() bool {
	leader, _ := g.Leader()
	said := g.round.doubt.othersWait.Load()
	othersHoldBack := said != nil && g.host.options.Now().Sub(*said) < standingMax
	return leader == 0 && (g.holdsBack() || othersHoldBack)
}

// Trust ends the doubt. The caller has passed a Barrier.
func (g *Group) Trust() error {
	g.round.doubt.now.Store(nil)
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
		return g.host.forgotten || g.holdsBack() && now.Sub(*asked) < abstainFor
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
	g.round.doubt.votes.learn(voted)
	if g.round.doubt.now.CompareAndSwap(d, &voted) {
		b.Set(groupKey(g.id, rowDoubt), appendNumbers(nil, g.host.options.ID, uint64(d.Since), uint64(now.UnixMilli())))
	}
}
