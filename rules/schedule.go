package rules

import (
	"context"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	promrules "github.com/prometheus/prometheus/rules"

	"github.com/varve-db/varve/internal/sleep"
)

// handoverMax is how long ago a round may have been due for a group's next evaluator to run it.
const handoverMax = 10 * time.Second

// slot returns the last time of a round that is not after now. Groups are spread over their
// interval by Prometheus's hash, so a group keeps its times when it moves here.
func (g *Group) slot(now time.Time, interval time.Duration) time.Time {
	const spread = 0x9e3779b97f4a7c15 // keeps equal groups of different tenants apart
	hash := labels.FromStrings("file", g.id.Source, "name", g.id.Name).Hash() + uint64(g.id.Tenant)*spread
	phase := int64(hash % uint64(interval))
	since := (now.UnixNano() - phase) % int64(interval)
	if since < 0 {
		since += int64(interval)
	}
	return now.Add(-time.Duration(since)).UTC()
}

// run evaluates the group at each of its slots until ctx ends, or until it is removed and has
// nothing left to do. Slots that pass during a round are skipped, except for the last. For catch_up see inorder.go.
func (g *Group) run(ctx context.Context) {
	env := g.tenant.env
	timer := time.NewTimer(0)
	defer timer.Stop()
	defer g.releaseMemory()
	g.tenant.hadOutage(ctx) // before anything is imported
	var last time.Time      // slot
	var interval time.Duration
	for ctx.Err() == nil {
		p, finished := g.follow()
		if finished {
			return
		}
		if g.catchUp(ctx) {
			continue
		}
		if p.catchesUp() {
			g.setDueRound(time.Time{})
			sleep.OnFor(ctx, g.changed, g.advance(ctx))
			interval, last = p.interval, env.Now()
			g.peers.progress.Store(&progress{p, last})
			continue
		}
		now := env.Now()
		at := g.nextSlot(now, last, p.interval)
		switch {
		case interval == 0 && env.Shards.Sharded() && at.Before(g.tenant.started) && now.Sub(at) < handoverMax:
			// The last evaluator may have stopped before this round. A repeated one yields the same.
			interval = p.interval
			last = at.Add(-interval)
			continue
		case p.interval != interval:
			interval, last = p.interval, at
		case at.After(last):
			g.awaitPeers(ctx, p)
			g.goOnWith(ctx, p, at)
			g.reclaim(ctx, true)
			g.round(ctx, at, int64(at.Sub(last)/interval)-1)
			last = at
			continue
		case last.Sub(now) > interval:
			g.rewind(last.Sub(at))
			last = at
		}
		next := last.Add(interval)
		g.goOnWith(ctx, p, next)
		if again := g.reclaim(ctx, false); !again.IsZero() && again.Before(next) {
			next = again
		}
		timer.Reset(next.Sub(env.Now()))
		turn, retry := g.awaitRepaying()
		select {
		case <-ctx.Done():
		case <-g.changed:
		case <-timer.C:
		case <-retry:
		case turn <- struct{}{}:
			g.repay(ctx)
			turn.Unlock()
		}
	}
}

// follow returns the plan in force. A removed group that has finished leaves its tenant.
func (g *Group) follow() (p *plan, finished bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.followLocked()
	if g.definition != nil || len(g.retired) > 0 || len(g.saved) > 0 || len(g.offers.adopted) > 0 {
		return g.plan, false
	}
	g.tenant.mu.Lock()
	defer g.tenant.mu.Unlock()
	if g.wanted.Load() != g.plan {
		return g.plan, false // it was defined again just now
	}
	delete(g.tenant.groups, g.id)
	delete(g.tenant.due, g.id)
	return nil, true
}

// wake puts the wanted plan in force: at once, or after the round that is running.
func (g *Group) wake() {
	if g.mu.TryLock() {
		g.followLocked()
		g.mu.Unlock()
	}
	sleep.Wake(g.changed)
}

// rewind moves the times of all alerts back with the clock, so that they keep their age. Waiting
// for the clock to catch up would leave the group silent for as long.
func (g *Group) rewind(step time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.log().Warn("clock stepped back, rules go on at the new time", "step", step)
	back := func(times ...*time.Time) {
		for _, t := range times {
			if !t.IsZero() {
				*t = t.Add(-step)
			}
		}
	}
	g.eachAlert(func(_ *origin, a *promrules.Alert, _ sending) {
		back(&a.ActiveAt, &a.FiredAt, &a.KeepFiringSince, &a.ResolvedAt, &a.LastSentAt)
	})
	for _, r := range g.rules {
		if r.alerting != nil {
			for _, w := range r.alerting.waiting {
				back(&w.seen, &w.until, &w.firesAfter, &w.lacked)
			}
		}
	}
	back(&g.peers.left.round, &g.peers.left.again)
	for _, old := range g.retired {
		back(&old.since, &old.due)
	}
}
