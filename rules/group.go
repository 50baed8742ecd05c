package rules

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	promrules "github.com/prometheus/prometheus/rules"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/rules/rows"
	"github.com/varve-db/varve/rules/schedule"
	"github.com/varve-db/varve/series"
)

// Group evaluates the rules of one group, a round at a time.
type Group struct {
	id     rows.GroupID
	tenant *tenant
	// wanted is the plan to follow from the next round on. changed wakes the goroutine for it.
	wanted   atomic.Pointer[plan]
	changed  chan struct{}
	snapshot atomic.Pointer[snapshot]

	mu sync.Mutex // held during a round
	*plan
	rules   []*rule
	retired []*retired
	offers  groupOffers
	alerts  groupAlerts
	counts  counts
	held    heldBytes
	peers   groupPeers
	rounds  *rounds
	// pause is the last one since the start, or nil.
	pause *pause
	// sequence is nil unless the group runs with catch_up.
	sequence *sequence
	// problem is what went wrong in the last round outside of any one rule.
	problem error
}

// groupAlerts says how far the alerts of a group are stored and sent.
type groupAlerts struct {
	saved map[rows.AlertID]savedAlert // what the store holds
	// urgent says that alerts must be stored or sent before the next round.
	urgent bool
}

// groupOffers are the states of rules that move from or to a group.
type groupOffers struct {
	// unposted are offers that the tenant does not have yet. adopted are those of other groups,
	// until their alerts are stored here.
	unposted, adopted []*offer
}

// plan is a group's definition with the settings that complete it. It is never changed.
type plan struct {
	definition       *definition.Group // nil: the group was removed
	settings         *Settings
	interval, offset time.Duration
}

func newPlan(d *definition.Group, s *Settings) *plan {
	p := &plan{definition: d, settings: s, interval: cmp.Or(s.Interval, time.Minute), offset: s.QueryOffset}
	if d != nil {
		p.interval = cmp.Or(time.Duration(d.Interval), p.interval)
		if d.QueryOffset != nil {
			p.offset = time.Duration(*d.QueryOffset)
		}
	}
	return p
}

// counts are a group's statistics.
type counts struct {
	rounds, roundsMissed           int64
	evaluations, failures, skipped int64 // of rules
	began                          time.Time
	took                           time.Duration
	late                           bool
	// paused is how long the round has paused for imports.
	paused time.Duration
}

// NewGroup returns a group of the default tenant whose caller sets the times of the rounds. It
// begins without alerts and neither stores nor sends any.
func NewGroup(d definition.Group, backend Backend, s Settings) *Group {
	t := newTenant(newEnvironment(backend, nil, Options{}), series.DefaultTenant)
	return newGroup(t, rows.GroupID{Source: d.Source, Name: d.Name}, newPlan(&d, &s), nil, nil)
}

func newGroup(t *tenant, id rows.GroupID, p *plan, stored []rows.Alert, all []*definition.Group) *Group {
	g := &Group{
		id: id, tenant: t, plan: p, changed: make(chan struct{}, 1), alerts: groupAlerts{saved: map[rows.AlertID]savedAlert{}},
	}
	g.wanted.Store(p)
	g.peers.progress.Store(&progress{p, t.env.earliestRound()})
	if p.definition != nil {
		g.rules = newRules(p.definition)
	}
	g.loadAlerts(stored, all)
	g.rounds = newRounds(g)
	g.recount()
	g.publish()
	return g
}

// Evaluate runs the round of a time:
//
//  1. New rules find out which of their alerts were active before.
//  2. The rules run in order. Their samples share one batch, which is written early only if a
//     later rule may read it.
//  3. The series and alerts of removed rules end.
//  4. Changed alerts are stored, so that none is sent that a restart would forget.
//  5. Alerts are sent, also if a write has failed.
func (g *Group) Evaluate(ctx context.Context, at time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.round(ctx, schedule.Step{Kind: schedule.Round, At: at.UTC()})
}

// round is Evaluate for a step that has begun. The caller holds mu.
func (g *Group) round(ctx context.Context, step schedule.Step) {
	at, began, troubled := step.At, g.tenant.env.Now(), g.problem != nil
	if g.problem = g.rounds.unstored; g.problem != nil {
		g.problem = fmt.Errorf("store the owed rounds: %w", g.problem)
	}
	defer g.recount()
	g.restore(ctx, at)
	if !g.runRules(ctx, step) {
		return
	}
	g.endRetired(ctx, at)
	g.saveAlerts(ctx, at)
	g.send(ctx, at)
	if ctx.Err() != nil {
		return
	}
	g.logProblem(troubled)
	g.count(began, step.Missed)
	g.publish()
}

// runRules evaluates the rules of a step in order, and writes their samples. It returns false once ctx has ended.
func (g *Group) runRules(ctx context.Context, step schedule.Step) bool {
	g.counts.paused = 0
	w := writer{group: g}
	for i, r := range g.rules {
		next, owes := g.rounds.Owes(i)
		waits := owes && step.Kind == schedule.Round
		if waits {
			r.warnings = []string{"the rule waits for Prometheus's history or an import, and then evaluates its rounds since " +
				gap.TimeText(next.UnixMilli())}
		}
		ahead := r.runsAhead(g, i, step)
		due := step.Runs(i) && !waits
		if !ahead && !due {
			continue
		}
		if !g.runRule(ctx, &w, i, step.At) {
			return false
		}
	}
	w.flush(ctx)
	return ctx.Err() == nil
}

// runRule adds a rule's samples to those of its round. It returns false once ctx has ended.
func (g *Group) runRule(ctx context.Context, w *writer, rule int, at time.Time) bool {
	r, now := g.rules[rule], g.tenant.env.Now
	if w.holdsInputOf(r) {
		w.flush(ctx)
	}
	r.began = now()
	found, err := g.evaluate(ctx, rule, at)
	var taken map[uint64]bool
	if err == nil && len(found.samples) > 0 {
		taken, err = g.taken(ctx, rule, at.Add(-g.offset))
	}
	if ctx.Err() != nil {
		return false
	}
	if r.err = err; err == nil {
		w.addResult(ctx, r, found, taken, at.Add(-g.offset))
	}
	r.took = now().Sub(r.began)
	return true
}

func (g *Group) log() *slog.Logger {
	env := g.tenant.env
	return env.Log.With("tenant", env.TenantName(g.id.Tenant), "file", g.id.Source, "group", g.id.Name)
}

// logProblem logs a problem unless the group was troubled before.
func (g *Group) logProblem(troubled bool) {
	if g.problem != nil && !troubled {
		g.log().Warn("rule group has a problem", "err", g.problem)
	}
}

// count updates the statistics after a round. It logs a failure, a warning or a delay when it begins.
func (g *Group) count(began time.Time, missed int64) {
	c := &g.counts
	c.began, c.took = began, g.tenant.env.Now().Sub(began)
	c.rounds += 1 + missed
	c.roundsMissed += missed
	c.evaluations += int64(len(g.rules))
	c.skipped += missed * int64(len(g.rules))
	late := missed > 0 || c.took > g.interval
	if late && !c.late {
		g.log().Warn("rule group is late", "missed", missed, "took", c.took, "interval", g.interval, "slowest_rule", g.slowest())
	}
	c.late = late
	for _, r := range g.rules {
		switch {
		case r.err != nil && !r.failing:
			g.log().Warn("rule failed", "rule", r.name, "err", r.err)
		case r.err == nil && r.failing:
			g.log().Info("rule works again", "rule", r.name)
		}
		if r.failing = r.err != nil; r.failing {
			c.failures++
			continue
		}
		if len(r.warnings) > 0 && !r.warned {
			g.log().Warn("query of a rule has warnings", "rule", r.name, "warnings", r.warnings)
		}
		r.warned = len(r.warnings) > 0
	}
}

func (g *Group) slowest() (name string) {
	var longest time.Duration
	for _, r := range g.rules {
		if r.took > longest {
			name, longest = r.name, r.took
		}
	}
	return name
}

// followLocked takes over the wanted plan, and the state of rules that have moved here.
func (g *Group) followLocked() {
	if p := g.wanted.Load(); p != g.plan {
		g.replan(p)
	}
	g.exchangeLocked()
}

// replan puts a plan in force. Rules with the same name and labels keep their state.
func (g *Group) replan(p *plan) {
	old, before := g.rules, make([]origin, len(g.rules))
	for i, r := range old {
		before[i] = r.origin
		if r.alerting != nil && g.tenant.movedOutOf(p.definition, r.origin) {
			before[i] = origin{id: r.id} // A new namesake looks like an edit. It must not get the alerts.
		}
	}
	slower := p.interval > g.interval
	former := g.plan
	g.plan, g.rules = p, nil
	g.tenant.dropChains()
	g.resequence(former)
	if p.definition != nil {
		g.rules = newRules(p.definition)
	}
	predecessors := findPredecessors(g.rules, before)
	g.assignIDs(before, predecessors)
	g.rounds.replan(predecessors)
	for i, r := range g.rules {
		j := predecessors[i]
		if j < 0 {
			continue
		}
		r.outcome = old[j].outcome
		if r.alerting != nil {
			r.alerting.waiting, r.alerting.restored = old[j].alerting.takeOut(), old[j].alerting.restored
			r.alerting.warmUntil = old[j].alerting.warmUntil
			r.alerting.history = old[j].alerting.history
		}
		old[j] = nil
	}
	for _, r := range old {
		// With catch_up the metric's next round ends its old series. A marker from here could pass for a later round.
		continued := r == nil || former.catchesUp() && g.caughtUp(r.name)
		if !continued {
			g.retire(r)
		}
	}
	if slower { // the alerts could expire at the Alertmanager before the next round
		g.eachAlert(func(_ *origin, a *promrules.Alert, _ sending) { a.LastSentAt = time.Time{} })
		g.alerts.urgent = true
	}
	g.publish()
}
