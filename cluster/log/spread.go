package log

import (
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// An entry stays in memory until the machine has applied it and every member that keeps up
// has it. A member keeps up if it answers, has disk space, and lags only by entries that are still
// in memory. The others get their entries from the store.
//
// A member is busy while its machine or its store's flushes lag behind, as both take memory. It
// reports that to its leader. That delays only callers of WaitForMembers.

const (
	// memberWaitMax bounds WaitForMembers. A member that stalls delays a writer only until
	// recentBytesMax of entries have passed it.
	memberWaitMax = time.Second
	// busyBytes is how much may wait for the machine of a member that is not busy.
	busyBytes = 4 << 20
	// busyFor is how long a leader believes that a member is busy. Members repeat it every tick.
	busyFor = 5 * tick
	// busyTick is how often a busy host looks whether it still is.
	busyTick = 5 * time.Millisecond
)

// memberWait is a call of WaitForMembers.
type memberWait struct {
	index uint64
	done  chan struct{}
}

// WaitForMembers returns once every member that keeps up has the entry index and is not busy, or
// after a second. Propose needs only a majority. A writer of bulk data calls this too, so that
// its entries do not pile up in the memory of the slowest member.
func (g *Group) WaitForMembers(index uint64) {
	w := &memberWait{index, make(chan struct{})}
	g.mu.Lock()
	g.peers.waits = append(g.peers.waits, w)
	g.mu.Unlock()
	g.host.wake()
	timer := time.NewTimer(memberWaitMax)
	defer timer.Stop()
	select {
	case <-w.done:
	case <-timer.C:
		g.mu.Lock()
		defer g.mu.Unlock()
		g.peers.waits = slices.DeleteFunc(g.peers.waits, func(other *memberWait) bool { return other == w })
	}
}

// spread frees the entries that nobody will read again, and ends the waits that are over.
func (g *Group) spread(now time.Time, tick bool) {
	g.mu.Lock()
	applied, leader, awaited := g.applying.applied, g.lead.id, len(g.peers.waits) > 0
	g.mu.Unlock()
	g.tellBusy(leader, tick)
	first, bytes := g.log.inMemory()
	if !awaited && bytes < 2*recentBytesMin {
		return
	}
	replicated, busy := g.slowest(first, now)
	g.log.trim(min(applied, replicated))
	if !awaited || busy || g.round.busy {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.peers.waits = slices.DeleteFunc(g.peers.waits, func(w *memberWait) bool {
		if w.index > replicated {
			return false
		}
		close(w.done)
		return true
	})
}

// tellBusy checks whether this member is busy, and reports a change to the leader.
func (g *Group) tellBusy(leader uint64, tick bool) {
	was, busy := g.round.busy, !g.host.fullHere() && g.lags()
	g.round.busy, g.host.busy = busy, g.host.busy || busy
	if leader != 0 && leader != g.host.options.ID && (busy != was || busy && tick) {
		g.host.options.Send(leader, encodeFlag(frameBusy, g.id, busy))
	}
}

// lags reports whether the machine or the store's flushes lag behind.
func (g *Group) lags() bool {
	if g.host.options.Store.Disk().Backlogged() {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.applying.bytes > busyBytes
}

// slowest returns the last entry that all other members have, and whether one of them is busy.
// It counts those that keep up; entries from first on are in memory. A follower sends entries to
// nobody, so it has no limit.
func (g *Group) slowest(first uint64, now time.Time) (replicated uint64, busy bool) {
	replicated = math.MaxUint64
	if g.round.role != raft.StateLeader {
		return replicated, false
	}
	in := &g.inbox
	in.mu.Lock()
	defer in.mu.Unlock()
	g.raw.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if id != g.host.options.ID && p.Match+1 >= first && !in.full[id] && now.Sub(in.heard[id]) < aliveMax {
			replicated, busy = min(replicated, p.Match), busy || now.Sub(in.busy[id]) < busyFor
		}
	})
	return replicated, busy
}

// setBusy records a member's report.
func (b *inbox) setBusy(from uint64, busy bool, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !busy {
		delete(b.busy, from)
		return
	}
	if b.busy == nil {
		b.busy = map[uint64]time.Time{}
	}
	b.busy[from] = now
}
