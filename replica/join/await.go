package join

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/internal/sleep"
)

// A copy may take longer than the logs keep their entries for an absent member. So each member, since any may lead next:
//
//  1. asks each learner once a second how far it is, until that learner has caught up once;
//  2. keeps its logs for one that has advanced lately: all during the copy, and then what the learner lacks;
//  3. gives up while the logs take more than the disk has left above its reserve.
//
// A learner that the logs have left behind copies again. That costs only the new files, see ledger.go.

// advanceMax is how long the logs wait for a newcomer that does not advance. It covers the opening of a store.
const advanceMax = 10 * time.Minute

// answerMax is how long a learner may be silent, and still count as one that copies.
const answerMax = 15 * time.Second

// newcomer is a member that was first seen as a learner.
type newcomer struct {
	log.Member // a learner, unless it votes in all logs
	progress   Progress
	has        map[uint16]uint64 // its last committed entry, by group
	advanced   time.Time
	answered   time.Time // at first, when it was added
	arrived    bool      // The logs wait for it no more.
}

// awaiter belongs to awaitNewcomers.
type awaiter struct {
	node      *Node
	parts     Parts
	newcomers map[uint64]*newcomer
	before    map[uint16]log.Status // at the last look
	warned    time.Time
}

// Copiers returns how far the learners are that copy a store, by Raft id. Idle marks all members but the learners that
// are new, or have answered lately. The caller must not change the results.
func (n *Node) Copiers() (progress map[uint64]Progress, idle map[uint64]bool) {
	p := n.placed()
	return p.copiers, p.idle
}

func (n *Node) awaitNewcomers(ctx context.Context, p Parts) {
	a := &awaiter{node: n, parts: p}
	for sleep.For(ctx, probePause-time.Duration(n.o.Now().UnixNano())%probePause) {
		logs := map[uint16]log.Status{}
		for id, g := range p.Groups {
			logs[id] = g.Status()
		}
		pending := a.pending(logs)
		a.ask(ctx, pending, logs)
		a.keepLogs(pending, logs)
		a.before = logs
	}
}

// pending returns the newcomers that have not caught up. One may get its vote shortly before it does.
func (a *awaiter) pending(logs map[uint16]log.Status) []*newcomer {
	present := map[uint64]*newcomer{}
	for _, s := range logs {
		for _, m := range s.Members {
			c := a.newcomers[m.ID]
			if c == nil && m.Role == log.Learner && m.ID != s.ID {
				c = &newcomer{}
				if !a.node.placed().idle[m.ID] { // else it has lost its vote
					c.answered = a.node.o.Now()
				}
				a.dismiss(m.Name)
			}
			if c != nil && (present[m.ID] == nil || m.Role == log.Learner) {
				c.Member = m.Member
				present[m.ID] = c
			}
		}
	}
	a.newcomers = present
	return slices.DeleteFunc(slices.Collect(maps.Values(present)), func(c *newcomer) bool { return c.arrived })
}

// dismiss ends the wait for the former lives of a node. Its answers are those of the new one.
func (a *awaiter) dismiss(name string) {
	for _, c := range a.newcomers {
		c.arrived = c.arrived || c.Name == name
	}
}

func (a *awaiter) ask(ctx context.Context, pending []*newcomer, logs map[uint16]log.Status) {
	var addresses []string
	for _, c := range pending {
		addresses = append(addresses, c.Address)
	}
	answers := a.node.askEach(ctx, addresses, 0)
	copiers := map[uint64]Progress{}
	for _, c := range pending {
		i := slices.IndexFunc(answers, func(x answer) bool { return x.err == nil && x.named == c.Address && x.hello.Name == c.Name })
		if i < 0 {
			c.arrived = c.Role == log.Voter // It is absent, as any member may be.
			continue
		}
		c.answered = a.node.o.Now()
		switch h := &answers[i].hello; {
		case h.Members != nil:
			a.catchesUp(c, h, logs)
		case h.Progress.From != "":
			c.copies(h.Progress, a.node.o.Now())
			copiers[c.ID] = h.Progress
		case h.Progress.Waiting == "" && c.advanced.IsZero(): // It opens its copy.
			c.advanced = a.node.o.Now()
		}
	}
	idle := map[uint64]bool{}
	for _, s := range logs {
		for _, m := range s.Members {
			c := a.newcomers[m.ID]
			idle[m.ID] = c == nil || a.node.o.Now().Sub(c.answered) > answerMax
		}
	}
	a.node.changePlace(func(p *place) { p.copiers, p.idle = copiers, idle })
}

func (c *newcomer) copies(p Progress, now time.Time) {
	if p != c.progress {
		c.advanced = now
	}
	c.progress = p
}

// catchesUp notes how far a running newcomer is. It has arrived when it has what was committed at the last look.
func (a *awaiter) catchesUp(c *newcomer, h *hello, logs map[uint16]log.Status) {
	has := h.Committed
	c.arrived = a.before != nil
	for id := range logs {
		lags := a.before == nil || has[id] < a.before[id].Committed
		c.arrived = c.arrived && !lags
		if lags && has[id] != c.has[id] {
			c.advanced = a.node.o.Now()
		}
	}
	c.has = has
}

func (a *awaiter) keepLogs(pending []*newcomer, logs map[uint16]log.Status) {
	now := a.node.o.Now()
	awaited := slices.DeleteFunc(pending, func(c *newcomer) bool { return c.arrived || now.Sub(c.advanced) > advanceMax })
	if len(awaited) > 0 && !a.roomFor(awaited[0].Name, logs) {
		awaited = nil
	}
	for id, g := range a.parts.Groups {
		from := uint64(0)
		for _, c := range awaited {
			if next := c.has[id] + 1; from == 0 || next < from {
				from = next
			}
		}
		g.Await(from)
	}
}

// roomFor reports whether the logs may grow for a newcomer. They grow on all members alike, so they stop
// well before the reserve, at which the cluster would refuse writes.
func (a *awaiter) roomFor(name string, logs map[uint16]log.Status) bool {
	o := &a.node.o
	if o.Free == nil {
		return true
	}
	free, err := o.Free(o.Folder)
	if disk, ok := a.parts.Store.Disk().(interface{ Reserve() int64 }); ok {
		free -= min(free, uint64(disk.Reserve()))
	}
	kept := uint64(0)
	for _, s := range logs {
		kept += s.Bytes
	}
	if err != nil || kept <= free { // Without a figure, the logs themselves stop at the reserve.
		return true
	}
	if now := o.Now(); now.Sub(a.warned) >= advanceMax {
		a.warned = now
		o.Log.Warn("too little disk space to keep more of the logs for a new member: it may have to copy the newest files again",
			"node", name, "log_bytes", kept, "free_bytes", free)
	}
	return false
}
