package rules

import (
	"context"
	"sync"
	"time"

	promrules "github.com/prometheus/prometheus/rules"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/rules/schedule"
)

// The node reads its clock every pulseEvery. Two readings that lie pauseMin apart enclose a pause.
const pulseEvery, pauseMin = 2 * time.Second, 10 * time.Second

// moment is a past event by the node's clock and by the clock of timers, which never steps.
type moment struct{ wall, steady time.Time }

// by returns the time of the event for a clock that shows now. It moves back with that clock.
func (m moment) by(now time.Time) time.Time {
	if moved := now.Round(0).Add(-time.Since(m.steady)); m.wall.Sub(moved) > pauseMin {
		return moved
	}
	return m.wall
}

// pause is a time without samples: the process stood still, the machine slept, or its clock jumped ahead.
type pause struct {
	end    moment
	length time.Duration
}

// pulse finds pauses. Skipped rounds cannot: an overloaded group skips rounds too, and a slow one may skip none.
type pulse struct {
	now func() time.Time

	mu   sync.Mutex // a leaf
	read time.Time
	last *pause
}

func (p *pulse) run(ctx context.Context) {
	for sleep.For(ctx, pulseEvery) {
		p.lastPause()
	}
}

// lastPause reads the clock. It returns nil if the node has never paused.
func (p *pulse) lastPause() *pause {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now().Round(0)
	if length := now.Sub(p.read); !p.read.IsZero() && length >= pauseMin {
		// Timers sleep with the machine, so new samples may precede this reading.
		p.last = &pause{moment{now.Add(-pulseEvery), time.Now()}, length}
	}
	p.read = now
	return p.last
}

// outlastPause begins the warm-up in the first round after a pause. A wait that is under way only gets the skipped
// rounds back, so that a series of pauses holds no alert for ever.
func (g *Group) outlastPause(step schedule.Step) {
	env, p := g.tenant.env, g.tenant.env.pulse.lastPause()
	if p == g.pause || p.end.steady.Before(g.tenant.start.steady) || env.WarmUp == 0 {
		return
	}
	g.pause = p
	skipped := time.Duration(step.Missed) * g.interval
	previous := step.At.Add(-skipped - g.interval)
	renewed := func(deadline time.Time, wait time.Duration) time.Time {
		if deadline.After(previous) {
			return deadline.Add(skipped)
		}
		return g.tenant.resumed(p).Add(wait + g.offset)
	}
	for _, r := range g.rules {
		a := r.alerting
		if a == nil {
			continue
		}
		if len(a.waiting) == 0 {
			a.warmUntil = time.Time{} // It has held nothing.
		}
		a.warmUntil = renewed(a.warmUntil, env.WarmUp)
		for _, w := range a.takeOut() {
			activeByQuery := w.State != promrules.StateInactive && w.KeepFiringSince.IsZero() && !w.held
			if a.restored && activeByQuery {
				w.until = renewed(w.until, min(p.length+g.interval, env.WarmUp))
			}
		}
	}
}

// resumed returns the end of the last outage: that of a pause, or else the start.
func (t *tenant) resumed(last *pause) time.Time {
	if last != nil {
		return last.end.by(t.env.Now())
	}
	return t.started()
}

// started returns when this node began to evaluate the tenant's rules.
func (t *tenant) started() time.Time { return t.start.by(t.env.Now()) }
