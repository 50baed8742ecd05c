package log

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/varve-db/varve/kv"
)

// A store that is a copy may be an older state of its member, or may only have moved. Only the member's
// vote can lose entries: a leader that the others elect has all of them. So a member in doubt leaves an
// election to the others. If they fail, it votes, because all folders may have moved. It records that
// with the vote, and its owner reports the possible loss.

// abstainFor is how long a member in doubt leaves an election to the others.
const abstainFor = 10 * time.Second

// Doubt says that a member's store may be an older state.
type Doubt struct {
	// Since is what MarkDoubt was given.
	Since int64
	// Voted says that the member has voted, so the group may have lost committed entries.
	Voted bool
}

type doubting struct {
	now   atomic.Pointer[Doubt] // nil: none
	asked time.Time             // An election has lasted since then. It belongs to the cycle.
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
		earlier, err := readDoubt(store, group, id)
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

// readDoubt returns nil if the store has no doubt of that member.
func readDoubt(r kv.Reader, group uint16, id uint64) (d *Doubt, err error) {
	n, err := readNumbers(r, groupKey(group, rowDoubt), 3)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return nil, fmt.Errorf("doubt: %w", err)
	}
	if err == nil && n[0] == id {
		d = &Doubt{Since: int64(n[1]), Voted: n[2] != 0}
	}
	return d, nil
}

// Doubt returns this member's doubt, or nil. The caller must not change it.
func (g *Group) Doubt() *Doubt { return g.round.doubt.now.Load() }

// Trust ends the doubt. The caller has passed a Barrier, and has then reported a vote.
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
		d := g.Doubt()
		return g.host.forgotten || d != nil && !d.Voted && now.Sub(*asked) < abstainFor
	}
	return false
}

// noteVote adds to the batch of a vote that a member in doubt has given it.
func (g *Group) noteVote(b *kv.Batch) {
	if d := g.Doubt(); d != nil && g.round.doubt.now.CompareAndSwap(d, &Doubt{Since: d.Since, Voted: true}) {
		b.Set(groupKey(g.id, rowDoubt), appendNumbers(nil, g.host.options.ID, uint64(d.Since), 1))
	}
}
