package rules

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/sleep"
)

// How a recording waits for a takeover or an import. A stored value cannot be corrected, but a late one is right.
//
//  1. The rule owes a round whose range meets what is left to copy, or which reads a round that another
//     rule owes. It then owes all later rounds too.
//  2. The group stores its oldest owed round, as a gap on the names of these rules. A start reads that gap.
//  3. Between its rounds the group evaluates the oldest owed round that need not wait any longer.
//  4. If catching up takes as long as the rule may wait, the remaining rounds are lost.

// debt is the rounds that a recording owes.
type debt struct {
	next, last time.Time
	// opened is when its cause opened. deadline ends the catching up; it is zero while the rule waits.
	opened, deadline time.Time
}

// patience is how long a recording may wait, and then again how long it may catch up.
func (g *Group) patience(rule int) time.Duration {
	if env := g.tenant.env; env.WarmUp > 0 && !g.link(rule).alerted {
		return env.OutageTolerance
	}
	return g.tenant.env.WarmUp
}

// mustWait reports whether it is too early for a recording's round.
func (g *Group) mustWait(rule int, at time.Time) bool {
	if slices.ContainsFunc(g.tenant.env.Gaps.list().All(), func(left gap.Gap) bool { return g.awaits(rule, at, &left) }) {
		return true
	}
	// The oldest owed round of all waits for no other one, so a cycle of rules goes on.
	return slices.ContainsFunc(g.link(rule).sources, func(source *link) bool {
		switch source.group {
		case nil:
			return false
		case g:
			d := g.rules[source.index].gaps.debt
			return d != nil && (d.next.Before(at) || d.next.Equal(at) && source.index < rule)
		}
		next, owes := source.group.snapshot.Load().owed[source.index]
		return owes && next.Before(at)
	})
}

// awaits reports whether a round waits for the history that a gap has left. An import sends its newest times last,
// and may run beside production. So it does not long hold up a rule whose present input is whole.
func (g *Group) awaits(rule int, at time.Time, left *gap.Gap) bool {
	env := g.tenant.env
	if left.Cause != gap.Takeover && left.Cause != gap.Import || left.State != gap.Filling || !left.Of(env.TenantName(g.id.Tenant)) {
		return false
	}
	meets := func(at time.Time) bool {
		return slices.ContainsFunc(g.link(rule).selections(at, env.Gaps.Lookback), left.Meets)
	}
	waited := env.Now().Sub(left.Opened)
	if left.Cause.Policy().Recordings == gap.WaitUnlessAlerted {
		if g.link(rule).alerted {
			return false
		}
		if d := g.rules[rule].gaps.debt; d != nil {
			waited = max(waited, env.Now().Sub(d.opened))
		}
	}
	return waited < g.patience(rule) && meets(at) && (left.Cause == gap.Takeover || waited < env.WarmUp || meets(env.Now()))
}

// deferRecordings adds a round to the debts of the recordings that cannot run it now.
func (g *Group) deferRecordings(ctx context.Context, at time.Time) {
	env := g.tenant.env
	var opened time.Time
	all := env.Gaps.list().All()
	for i := range all {
		if (bringsHistory(&all[i]) || all[i].Pending() && all[i].Cause == gap.Import) && all[i].Of(env.TenantName(g.id.Tenant)) {
			opened = later(opened, all[i].Opened)
		}
	}
	if opened.IsZero() && g.snapshot.Load().owed == nil || !env.first() {
		return
	}
	for i, r := range g.rules {
		if d := r.gaps.debt; d != nil {
			g.mayRepay(i) // The deadline also runs in a group that has no time between its rounds.
			if !d.deadline.IsZero() && !env.Now().Before(d.deadline) {
				env.loseRounds(g.owedGap([]string{r.name}, d), d.last.Add(g.interval-g.offset))
				r.gaps.debt = nil
			}
		}
		if r.recording != nil && r.gaps.debt == nil && g.mustWait(i, at) {
			r.gaps.debt = &debt{next: at, opened: opened}
		}
		if d := r.gaps.debt; d != nil {
			d.last = at
			r.warnings = []string{"the rule waits for Prometheus's history or an import, and then evaluates its rounds since " +
				gap.TimeText(d.next.UnixMilli())}
		}
	}
	g.storeDebts(ctx)
}

// mayRepay reports whether a rule can evaluate an owed round now. The first time starts its deadline.
func (g *Group) mayRepay(rule int) bool {
	d := g.rules[rule].gaps.debt
	if d == nil || g.mustWait(rule, d.next) {
		return false
	}
	if d.deadline.IsZero() {
		d.deadline = g.tenant.env.Now().Add(g.patience(rule))
	}
	return true
}

// nextRepaid returns the oldest owed round that can be evaluated now, or zero.
func (g *Group) nextRepaid() (at time.Time) {
	for i, r := range g.rules {
		if g.mayRepay(i) && (at.IsZero() || r.gaps.debt.next.Before(at)) {
			at = r.gaps.debt.next
		}
	}
	return at
}

// awaitRepaying returns the lock to take for repay, or else when to ask again. Without debts both are nil.
func (g *Group) awaitRepaying() (turn sleep.Mutex, retry <-chan time.Time) {
	if g.snapshot.Load().owed == nil {
		return nil, nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.nextRepaid().IsZero() {
		return nil, time.After(retryEvery)
	}
	return g.tenant.env.Gaps.repaying, nil
}

// repay evaluates one owed round. Other groups and the list of gaps learn of it once its samples are readable.
func (g *Group) repay(ctx context.Context) {
	g.mu.Lock()
	defer g.mu.Unlock()
	at := g.nextRepaid()
	if !at.IsZero() {
		g.awaitSamples(ctx, at)
	}
	g.counts.paused = 0
	w := writer{group: g}
	settled := false
	for i, r := range g.rules {
		d := r.gaps.debt
		if d == nil || !d.next.Equal(at) || !g.mayRepay(i) {
			continue
		}
		if !g.runRule(ctx, &w, i, at) {
			return
		}
		if r.err != nil {
			g.counts.failures++
		}
		if d.next = g.slot(at.Add(g.interval), g.interval); d.next.After(d.last) {
			r.gaps.debt = nil
			settled = true
		}
	}
	w.flush(ctx)
	switch {
	case ctx.Err() != nil:
	case settled:
		g.storeDebts(ctx)
	default:
		g.publish()
	}
}

func (g *Group) gapSource() string { return g.id.Source + ";" + g.id.Name }

// owedGap returns the group's gap for a debt of some recordings.
func (g *Group) owedGap(names []string, d *debt) gap.Gap {
	owed := gap.Gap{
		Tenant: g.tenant.env.TenantName(g.id.Tenant), Cause: gap.Owed, Source: g.gapSource(), State: gap.Filling,
		Opened: d.opened.UTC(), Min: d.next.Add(-g.offset).UnixMilli(), Max: gap.Open, Names: names,
		Text:   fmt.Sprintf("recordings of the group %s wait for Prometheus's history or an import", g.id.Name),
		Advice: "The rules catch up by themselves.",
	}
	return owed.Identified()
}

// storedDebts returns the pending gaps of all groups.
func (e *environment) storedDebts() (stored []gap.Gap) {
	for _, one := range e.Gaps.list().All() {
		if one.Cause == gap.Owed && one.Pending() && e.first() {
			stored = append(stored, one)
		}
	}
	return stored
}

// loseRounds turns owed rounds into a lost gap.
func (e *environment) loseRounds(owed gap.Gap, before time.Time) {
	owed.Max = max(owed.Min, before.UnixMilli()-1)
	owed.Text = "recordings have skipped rounds in which they waited for Prometheus's history or an import"
	owed.Advice = "Run varve rules backfill for these rules and times, and then varve gaps forget."
	e.Gaps.Keeper.Lose(owed)
}

// replaceDebts stores the gap of a group, or removes it if it has no names. Losses are stored first.
func (e *environment) replaceDebts(ctx context.Context, owed gap.Gap) error {
	if !sleep.Lock(ctx, e.Gaps.storing) {
		return ctx.Err()
	}
	defer e.Gaps.storing.Unlock()
	all := slices.DeleteFunc(e.storedDebts(), func(one gap.Gap) bool { return one.ID == owed.ID })
	if len(owed.Names) > 0 {
		all = append(all, owed)
	}
	if err := e.Gaps.Keeper.Sync(ctx); err != nil {
		return err
	}
	return e.Gaps.Keeper.Keep(ctx, gap.Owed, all)
}

// storedDebt returns the group's gap. It has no names if there is none.
func (g *Group) storedDebt() gap.Gap {
	if all := g.tenant.env.storedDebts(); len(all) > 0 {
		id := g.owedGap(nil, &debt{}).ID
		if i := slices.IndexFunc(all, func(one gap.Gap) bool { return one.ID == id }); i >= 0 {
			return all[i]
		}
	}
	return gap.Gap{}
}

// storeDebts brings the group's gap up to date. The next round tries again after a failure.
func (g *Group) storeDebts(ctx context.Context) {
	defer g.publish()
	env := g.tenant.env
	var names []string
	oldest := &debt{}
	defined := map[string]bool{}
	for _, r := range g.rules {
		defined[r.name] = true
		if d := r.gaps.debt; d != nil {
			if names = append(names, r.name); len(names) == 1 || d.next.Before(oldest.next) {
				oldest = d
			}
		}
	}
	slices.Sort(names)
	owed, stored := g.owedGap(slices.Compact(names), oldest), g.storedDebt()
	if slices.Equal(owed.Names, stored.Names) && (len(names) == 0 || owed.Min == stored.Min && owed.Opened.Equal(stored.Opened)) {
		return
	}
	stored.Names = slices.DeleteFunc(slices.Clone(stored.Names), func(name string) bool { return defined[name] })
	if len(stored.Names) > 0 {
		env.loseRounds(stored, env.Now())
	}
	if err := env.replaceDebts(ctx, owed); err != nil {
		g.problem = fmt.Errorf("store the owed rounds: %w", err)
	}
}

// loadDebts gives a new group the rounds that it owed before a stop, and those of the stop. A repeated round yields the same.
func (g *Group) loadDebts() {
	env, stored := g.tenant.env, g.storedDebt()
	if len(stored.Names) == 0 {
		return
	}
	now := env.Now()
	next := g.slot(time.UnixMilli(stored.Min+1).Add(g.offset), g.interval) // A slot lies within a millisecond.
	// No wait, catching up and tolerated outage are longer together.
	if now.Sub(next) > 3*env.OutageTolerance {
		env.loseRounds(stored, now)
		return
	}
	opened := stored.Opened
	if left := g.tenant.takeover(); left != nil {
		opened = left.Opened
	}
	for _, r := range g.rules {
		if r.recording != nil && slices.Contains(stored.Names, r.name) {
			r.gaps.debt = &debt{next: next, last: g.slot(now, g.interval), opened: opened}
		}
	}
}

// loseOrphanedDebts ends the gaps of groups that this node no longer has. Run tries again after a failure.
func (r *Ruler) loseOrphanedDebts(ctx context.Context) {
	stored := r.env.storedDebts()
	if len(stored) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.leading == nil {
		return
	}
	running := map[[2]string]bool{}
	for id, t := range r.leading.tenants {
		for _, g := range t.list() {
			running[[2]string{r.env.TenantName(id), g.gapSource()}] = true
		}
	}
	for _, one := range stored {
		if !running[[2]string{one.Tenant, one.Source}] {
			r.env.loseRounds(one, r.env.Now())
			_ = r.env.replaceDebts(ctx, gap.Gap{ID: one.ID}) // The Keeper logs that the loss is not stored.
		}
	}
}

// isBacklog reports whether a gap has the rounds that a group owes.
func isBacklog(g *gap.Gap) bool { return g.Cause == gap.Owed && g.Pending() }
