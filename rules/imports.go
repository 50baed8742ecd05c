package rules

import (
	"context"
	"slices"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	// importPoll is how often a paused recording looks at the gaps.
	importPoll = 50 * time.Millisecond
	// requeriesMax bounds how often a recording repeats its query in one round.
	requeriesMax = 3
	// alertedPauseMax replaces gap.ShortImport in a group that has an alert, or a recording that an alert reads.
	alertedPauseMax = 5 * time.Second
)

// awaitImports lets the short imports of a recording's input end, and reports whether they have. Else a job of cron
// would leave a gap whenever it meets a round. The pauses of a round end before the next round is due.
func (g *Group) awaitImports(ctx context.Context, rule int, at time.Time) bool {
	for g.meetsShortImport(rule, at, g.tenant.env.Gaps.list().All()) {
		if g.counts.paused >= g.interval*3/4 || !sleep.For(ctx, importPoll) {
			return false
		}
		g.counts.paused += importPoll
	}
	return true
}

func (g *Group) meetsShortImport(rule int, at time.Time, all []gap.Gap) bool {
	env := g.tenant.env
	_, owes := g.rounds.Owes(rule)
	for i := range all {
		one := &all[i]
		// On a further shard, a recording may read one that owes a round to such an import.
		youngBacklog := isBacklog(one) && one.Age(env.Now()) < gap.ShortImport
		owed := youngBacklog && !env.first() && !owes
		if short := one.YoungImport(env.Now()) || owed; !short || g.rules[rule].recording == nil || !one.Of(env.TenantName(g.id.Tenant)) {
			continue
		}
		urgent := g.alerted() && max(one.Age(env.Now()), g.counts.paused) >= alertedPauseMax
		if !urgent && slices.ContainsFunc(g.link(rule).chain().selections(at, env.Gaps.Lookback), one.Meets) {
			return true
		}
	}
	return false
}

// queryBetweenImports runs a rule's query, and returns the list of gaps from before that query. A recording repeats a
// query that a short import has overtaken. A group with catch_up repeats its whole round instead.
func (g *Group) queryBetweenImports(ctx context.Context, rule int, at time.Time, back time.Duration) (Answer, *gap.List, error) {
	for try := 0; ; try++ {
		mayRepeat := false
		if g.sequence == nil && !g.rules[rule].ahead {
			awaited := g.awaitImports(ctx, rule, at)
			mayRepeat = awaited && try < requeriesMax
		}
		list := g.tenant.env.Gaps.list()
		a, err := g.tenant.query(ctx, g.rules[rule].inputs.Query, at.Add(-g.offset), back)
		if err != nil || !mayRepeat || !g.meetsShortImport(rule, at, list.Since("", a.Found...)) {
			return a, list, err
		}
	}
}
