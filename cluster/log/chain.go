package log

import (
	"errors"
	"fmt"

	"github.com/zeebo/xxh3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/varve-db/varve/kv"
)

// Each member keeps a running checksum of the committed entries. It finds the differences that
// diverge.go cannot see, because they lie before equal entries or were cut from the log.
//
//  1. The leader sends its checksum with each probe, and every second. The frame goes ahead of the
//     messages that commit later entries.
//  2. A member compares that checksum when it has taken the same index, within the leader's term.
//  3. Checksums with different origins prove nothing. The member then goes on from the leader's.
//
// Release 0.3.0 has left the row as it was.

// frameChain has version u8, and u64 each: the leader's term, and its origin, index and sum.
const frameChain byte = 17

// link is the checksum of the entries behind origin, up to index.
type link struct{ origin, index, sum uint64 }

// leaderLink is a link that the leader of a term has sent. The zero value is none.
type leaderLink struct {
	link
	term uint64
}

// chain is a member's running checksum. It belongs to the cycle.
type chain struct {
	link
	awaited leaderLink
	saved   link
	due     bool // The row goes with the next row of the state.
}

func (l *link) extend(e *pb.Entry) {
	l.index = e.GetIndex()
	l.sum = xxh3.HashSeed(e.GetData(), l.sum+e.GetTerm())
}

// loadChain brings the stored checksum up to what Raft has taken. Without the row or those entries, a new checksum begins.
func (g *Group) loadChain() error {
	c, taken := &g.round.chain, g.state.taken
	n, err := readNumbers(g.log.store, groupKey(g.id, rowChain), 3)
	if err == nil {
		c.saved = link{n[0], n[1], n[2]}
	} else if !errors.Is(err, kv.ErrNotFound) && !errors.Is(err, kv.ErrCorrupt) {
		return fmt.Errorf("checksum: %w", err)
	}
	c.link = c.saved
	for err == nil && c.index < taken {
		var entries []*pb.Entry
		entries, err = g.log.Entries(c.index+1, taken+1, applyBytesMax)
		for _, e := range entries {
			c.extend(e)
		}
	}
	if c.index != taken {
		c.link = link{origin: taken, index: taken}
	}
	return nil
}

// saveChain adds the row to b once a second, and whenever loadChain could not compute the checksum from the old row.
func (g *Group) saveChain(b *kv.Batch) {
	c := &g.round.chain
	if c.due || c.saved.origin != c.origin || c.saved.index < g.state.before.index {
		b.Set(groupKey(g.id, rowChain), appendNumbers(nil, c.origin, c.index, c.sum))
		c.saved = c.link
		c.due = false
	}
}

// sendChain is for a leader.
func (g *Group) sendChain(to uint64) {
	if c := &g.round.chain; g.host.diverged.Load() == nil {
		g.host.options.Send(to, appendNumbers(appendFrameHead(nil, frameChain, g.id), g.state.term, c.origin, c.index, c.sum))
	}
}

func (g *Group) receiveChain(body []byte) error {
	n, err := cutNumbers(body, 4)
	if err != nil {
		return errFrame
	}
	g.inbox.mu.Lock()
	defer g.inbox.mu.Unlock()
	g.inbox.link = leaderLink{link{n[1], n[2], n[3]}, n[0]}
	return nil
}

// awaitChain takes the newest link from the inbox. A member that lags keeps the older link, or it would never reach any.
func (g *Group) awaitChain(newest leaderLink) {
	if c := &g.round.chain; newest.term > c.awaited.term && newest.index >= c.index {
		c.awaited = newest
		g.compareChain()
	}
}

func (g *Group) compareChain() {
	c := &g.round.chain
	theirs := c.awaited
	if theirs.index != c.index {
		return
	}
	c.awaited = leaderLink{}
	switch {
	case theirs.term < g.state.term: // The former leader may be the member that differs.
	case theirs.origin != c.origin:
		c.link = theirs.link
		g.unsaved.state = true
	case theirs.sum != c.sum:
		g.Diverge(fmt.Sprintf("group %d: the entries up to %d have another checksum than those of the leader", g.id, c.index))
	}
}
