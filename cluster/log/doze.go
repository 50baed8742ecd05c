package log

import "time"

// An idle host costs what its wakeups cost. So it wakes only for heartbeats, and does the ticks
// that it has slept through together. Raft counts the same ticks between two heartbeats as before,
// and a follower that misses heartbeats wakes at each tick again. So elections come no later.

const (
	// dozeAfter is how long a host has to be idle before it dozes.
	dozeAfter = time.Second
	// dozeSilence is how long a follower dozes after the last frame of its leader.
	dozeSilence = 2 * heartbeatTicks * tick
)

// doze belongs to the cycle.
type doze struct {
	worked time.Time // The host was not idle then.
	until  time.Time // The ticks up to here are left out on purpose.
}

// dueTicks returns how many ticks a cycle at now does, and sets the time of the next one.
func (h *Host) dueTicks(now time.Time) (ticks int) {
	for !now.Before(h.nextTick) && (ticks == 0 || !h.nextTick.After(h.doze.until)) {
		h.nextTick = h.nextTick.Add(tick)
		ticks++
	}
	// Ticks that were missed otherwise are not made up for: others' frames came as late.
	if !now.Before(h.nextTick) {
		h.nextTick = now.Add(tick)
	}
	return ticks
}

// planDoze puts the next cycle off, if the host is idle.
func (h *Host) planDoze(now time.Time) {
	until, idle := h.idleUntil()
	if !idle || h.nextStep.Before(h.nextTick) {
		h.doze.worked = now
	}
	h.doze.until = time.Time{}
	if now.Sub(h.doze.worked) >= dozeAfter && until.After(h.nextStep) {
		h.doze.until = until
		h.nextStep = until
	}
}

// idleUntil reports whether all groups are idle under one leader, and when a heartbeat is due.
func (h *Host) idleUntil() (until time.Time, idle bool) {
	h.standing.mu.Lock()
	declared := h.standing.declared
	h.standing.mu.Unlock()
	if declared != 0 || h.fullHere() || h.stuck.Load() {
		return until, false
	}
	h.mu.RLock()
	defer h.mu.RUnlock()
	leader := uint64(0)
	for i, g := range h.groups {
		id, heard := g.idleUnder()
		if id == 0 || i > 0 && id != leader {
			return until, false
		}
		leader = id
		if due := heard.Add(dozeSilence); i == 0 || due.Before(until) {
			until = due
		}
	}
	if leader == h.options.ID {
		until = h.nextTick.Add((heartbeatTicks - 1) * tick)
	}
	return until, leader != 0
}

// idleUnder returns the leader and when it was last heard, or 0 if something waits for a tick.
func (g *Group) idleUnder() (leader uint64, heard time.Time) {
	g.inbox.mu.Lock()
	defer g.inbox.mu.Unlock()
	g.mu.Lock()
	defer g.mu.Unlock()
	waiting := len(g.proposals.queue) + len(g.proposals.logged) + len(g.readers.asking) + len(g.steering.changes.queue) + len(g.peers.waits)
	if waiting > 0 || g.steering.changes.now != nil || g.steering.heir != 0 {
		return 0, heard
	}
	return g.lead.id, g.inbox.heard[g.lead.id]
}
