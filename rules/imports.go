package rules

import (
	"context"
	"slices"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/sleep"
)

// How rules meet imports that come again and again.
//
//  1. A round pauses while a young import writes its input. A query that an import has overtaken runs again.
//     So a short import holds no alert and leaves no gap, on any shard.
//  2. An import that outlasts the pause is a gap like a takeover (gaps.go).
//  3. Imports that leave a rule no round in between count from the opening of the first import.

const (
	// importPoll is how often a paused round looks at the gaps.
	importPoll = 50 * time.Millisecond
	// requeriesMax bounds how often a rule repeats its query in one round.
	requeriesMax = 3
)

// pauseMax has all pauses of a round end before the next round is due.
func (p *plan) pauseMax() time.Duration { return min(p.interval*3/4, gap.ShortImport) }

// pauseForImports begins a round.
func (g *Group) pauseForImports(ctx context.Context, at time.Time) {
	g.counts.pauseLeft = g.pauseMax()
	for i := range g.rules {
		g.awaitImports(ctx, i, at)
	}
}

// awaitImports reports whether the young imports in a rule's input have ended in time.
func (g *Group) awaitImports(ctx context.Context, rule int, at time.Time) bool {
	for g.meetsYoungImport(rule, at, g.tenant.env.Gaps.list().All()) {
		if g.counts.pauseLeft <= 0 || !sleep.For(ctx, importPoll) {
			return false
		}
		g.counts.pauseLeft -= importPoll
	}
	return true
}

func (g *Group) meetsYoungImport(rule int, at time.Time, all []gap.Gap) bool {
	env := g.tenant.env
	for i := range all {
		one := &all[i]
		if one.Cause != gap.Import || !one.YoungImport(env.Now()) || !one.Of(env.TenantName(g.id.Tenant)) {
			continue
		}
		for _, l := range append(g.link(rule).allSources(), g.link(rule)) {
			if slices.ContainsFunc(l.selections(at, env.Gaps.Lookback), one.Meets) {
				return true
			}
		}
	}
	return false
}

// queryBetweenImports runs a rule's query. It gets the list from before the call, and returns the list from before the query.
// A group with catch_up repeats its whole round instead.
func (g *Group) queryBetweenImports(ctx context.Context, rule int, at time.Time, back time.Duration, list *gap.List,
) (Answer, *gap.List, error) {
	for try := 0; ; try++ {
		a, err := g.tenant.query(ctx, g.rules[rule].query, at.Add(-g.offset), back)
		if err != nil || g.sequence != nil || try == requeriesMax ||
			!g.meetsYoungImport(rule, at, list.Since("", a.Found...)) || !g.awaitImports(ctx, rule, at) {
			return a, list, err
		}
		list = g.tenant.env.Gaps.list()
	}
}

// firstOwed returns the round with which a new debt begins. The last evaluator may have stopped in a pause,
// before it could store the debt. The rule then owes all rounds since the import's opening.
func (g *Group) firstOwed(rule int, at time.Time) time.Time {
	first := at
	for _, one := range g.tenant.env.Gaps.list().All() {
		if g.counts.rounds == 0 && one.Cause == gap.Import && one.Opened.Before(g.tenant.started) && g.awaits(rule, at, &one) {
			first = earlierOpening(first, g.slot(one.Opened.Add(g.interval), g.interval))
		}
	}
	return first
}

// importStreak is a run of rounds that have all met an import, or the rounds owed for an import. The zero value has no round.
type importStreak struct{ opened, round time.Time }

// backdate is step 3 for the gaps that a round has met.
func (s *importStreak) backdate(met []gap.Gap, round time.Time) []gap.Gap {
	for i := range met {
		if one := &met[i]; ofTakeover(one) && one.Cause != gap.Takeover {
			one.Opened = earlierOpening(one.Opened, s.opened)
			*s = importStreak{one.Opened, round}
		}
	}
	if !s.round.Equal(round) {
		*s = importStreak{}
	}
	return met
}

// waitsSince returns the time from which a recording's wait for a gap counts.
func (r *ruleGaps) waitsSince(left *gap.Gap) time.Time {
	if left.Cause != gap.Import {
		return left.Opened
	}
	since := earlierOpening(left.Opened, r.imports.opened)
	if r.debt != nil {
		since = earlierOpening(since, r.debt.opened)
	}
	return since
}

// earlierOpening ignores a former opening that is zero.
func earlierOpening(opened, former time.Time) time.Time {
	if !former.IsZero() && former.Before(opened) {
		return former
	}
	return opened
}
