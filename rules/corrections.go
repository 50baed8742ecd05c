package rules

import (
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/rules/schedule"
)

// In the gap of varve correct, samples may be doubled or missing. While the command runs, and then for up to WarmUp:
//
//  1. An alert that may rest on a corrected series neither fires nor resolves (hold.go).
//  2. A recording owes its rounds (package schedule).
//  3. If an alert reads that recording, it also runs ahead of its backlog, so that alerts on other series are on time.
//  4. A recording that runs withholds the results which may rest on a corrected series. The owed round stores them later.
//
// A recording that no alert reads goes on waiting for the next run, up to OutageTolerance.

// correcting reports whether g is the gap of a correction that still holds the tenant's rules.
func (t *tenant) correcting(g gap.Gap) bool {
	env := t.env
	if !g.Corrects() || !g.Of(env.TenantName(t.id)) {
		return false
	}
	return env.WarmUp > 0 && g.Age(env.Now()) < env.OutageTolerance && !t.abandoned(&g)
}

// abandoned reports whether g is the gap of a correction that has stopped, and holds no alert any longer.
func (t *tenant) abandoned(g *gap.Gap) bool {
	return g.Corrects() && g.State != gap.Filling && g.Age(t.env.Now()) >= t.env.WarmUp
}

// runsAhead takes step 3 for a rule that is about to run, or to be left out.
func (r *rule) runsAhead(g *Group, rule int, step schedule.Step) bool {
	t := g.tenant
	_, owes := g.rounds.Owes(rule)
	alertWaits := owes && step.Kind == schedule.Round && g.link(rule).alerted
	r.ahead = alertWaits && slices.ContainsFunc(t.env.Gaps.list().All(), t.correcting) && t.takeover() == nil
	if r.writtenInOrder != nil && step.Runs(rule) {
		r.written = *r.writtenInOrder
		r.writtenInOrder = nil
	}
	return r.ahead
}

// meetCorrections brings the gaps that a rule has met up to date with the corrections among all gaps.
func (g *Group) meetCorrections(l *link, at time.Time, all, met []gap.Gap) []gap.Gap {
	t, r := g.tenant, g.rules[l.index]
	if l.records() && !r.ahead && slices.ContainsFunc(met, t.correcting) { // The gap may have opened within this round.
		r.ahead = g.rounds.Overtaken(t.env.Now(), l.index, at)
	}
	recordsInOrder := l.records() && !r.ahead
	if recordsInOrder || !slices.ContainsFunc(all, t.correcting) || t.takeover() != nil {
		return met
	}
	// The sources run ahead, so their backlogs lack only what they have withheld. A range may reach back to that.
	c, backlog := l.chain(), func(one gap.Gap) bool { return isBacklog(&one) }
	readsWithheld := (r.ahead || slices.ContainsFunc(met, backlog)) &&
		slices.ContainsFunc(c, func(l *link) bool { return len(l.sources) > 0 && !isInstant(l.expr) })
	reads := slices.Concat(c.selections(at, t.env.Gaps.Lookback), c.selections(at.Add(-l.lag), t.env.Gaps.Lookback))
	met = slices.DeleteFunc(met, func(one gap.Gap) bool { return backlog(one) || t.correcting(one) })
	for _, one := range all {
		if t.correcting(one) && (readsWithheld || slices.ContainsFunc(reads, one.Meets)) {
			met = append(met, one)
		}
	}
	return met
}

// mayRestOn reports whether a result with some labels may rest on a series of a gap.
func (c chain) mayRestOn(g *gap.Gap, result labels.Labels) bool {
	input := c.inputLabels(result)
	return !slices.ContainsFunc(g.Matchers, func(m *labels.Matcher) bool { return input.Has(m.Name) && !m.Matches(input.Get(m.Name)) })
}

// withhold takes step 4. The withheld series of the last round stay among the results, so that they get no stale marker.
func (r *rule) withhold(g *Group, rule int, samples promql.Vector, met []gap.Gap) results {
	if r.ahead && r.writtenInOrder == nil {
		r.writtenInOrder = new(r.written)
	}
	if !slices.ContainsFunc(met, g.tenant.correcting) {
		return newResults(samples, r.written)
	}
	c, withheld := g.link(rule).chain(), map[uint64]bool{}
	doubtful := func(s promql.Sample) bool {
		return slices.ContainsFunc(met, func(one gap.Gap) bool { return g.tenant.correcting(one) && c.mayRestOn(&one, s.Metric) })
	}
	samples = slices.DeleteFunc(samples, doubtful)
	for ls := range r.written.all {
		if s := (promql.Sample{Metric: ls.Copy()}); doubtful(s) {
			withheld[ls.Hash()] = true
			samples = append(samples, s)
		}
	}
	found := newResults(samples, r.written)
	found.withheld = withheld
	return found
}
