package rules

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/gap"
)

const (
	// writeMax bounds a write of a group with catch_up, from before its evaluator is confirmed.
	writeMax = 10 * time.Second
	// lateAfter is the delay of a round from which the node may have stood still.
	lateAfter = 2 * time.Second
)

var (
	errGap       = errors.New("the input has a gap")
	errBacklog   = errors.New("senders may still deliver the samples of an outage")
	errFirstAway = errors.New("shard 1 is away")
)

// confirm fails unless this node still evaluates the group.
func (g *Group) confirm(ctx context.Context) error {
	if g.tenant.env.Shards.FirstAway() {
		return errFirstAway
	}
	err := g.tenant.env.Confirm(ctx)
	if held := g.tenant.lease; held != nil && err == nil {
		_, err = held.ask(ctx, Request{Confirm: true})
	}
	return cmp.Or(err, ctx.Err())
}

// awaitInput says why the next round, which is due, cannot run yet.
func (s *sequence) awaitInput(ctx context.Context) error {
	g := s.group
	env := g.tenant.env
	now := env.Now()
	punctual := now.Sub(s.Next.Add(g.offset)) < lateAfter
	if s.punctual && !punctual && s.failures == 0 {
		s.recovered = now
	}
	s.punctual = punctual
	if env.Shards.FirstAway() {
		return errFirstAway
	}
	g.counts.paused = 0
	for i := 0; punctual && i < len(g.rules); i++ {
		g.awaitImports(ctx, i, s.Next.Add(g.offset))
	}
	if err := cmp.Or(s.checkOwnsMetrics(), s.awaitGaps(env.Gaps.list())); err != nil {
		return err
	}
	if s.unwritten && len(g.rules) > 0 { // A marker between two rounds finds the end of the senders' outage.
		w := writer{group: g, fenced: true}
		w.addStale(ctx, listOf(g.rules[0].bareSeries()), s.Next.Add(-time.Millisecond))
		if w.write(ctx); w.err != nil {
			return w.err
		}
		s.unwritten = false
	}
	if !s.ran && s.oldestOwed().Before(s.found.unbegun) && s.continues {
		return nil // The last evaluator has begun this round, so its input is here. The next round awaits the backlog.
	}
	if s.continues && env.WarmUp > 0 && now.Sub(s.recovered) < env.WarmUp {
		if err := s.awaitBacklog(ctx); err != nil {
			return err
		}
	}
	s.recovered = time.Time{}
	return nil
}

// checkOwnsMetrics fails a rule whose metric another group records too, or whose input may lag.
func (s *sequence) checkOwnsMetrics() error {
	recordings := s.group.chains().recordings
	for _, r := range s.group.rules {
		for _, name := range append([]string{r.name}, r.inputs.Metrics...) {
			for _, l := range recordings[name] {
				if l.group != s.group && (name == r.name || l.plan.catchesUp()) {
					r.began = s.group.tenant.env.Now()
					r.err = fmt.Errorf("group %q records %s: with catch_up, both rules must be in one group", l.plan.definition.Name, name)
					return r.err
				}
			}
		}
	}
	return nil
}

// selections returns what all rules read in a round.
func (s *sequence) selections(round time.Time) []gap.Selection {
	return chain(s.group.chains().groups[s.group.definition]).selections(round.Add(s.group.offset), s.group.tenant.env.Gaps.Lookback)
}

// awaitGaps returns errGap if the next round has to wait for a gap since a list, or for one that a query has found.
func (s *sequence) awaitGaps(list *gap.List, found ...gap.Gap) error {
	env := s.group.tenant.env
	met := gap.Meeting(list.Since(env.TenantName(s.group.id.Tenant), found...), s.selections(s.oldestOwed()))
	met = slices.DeleteFunc(met, func(one gap.Gap) bool { return !one.Pending() || isLag(&one) })
	if len(met) == 0 {
		s.blocked = time.Time{}
	}
	for _, one := range met {
		s.blocked = cmp.Or(s.blocked, env.Now())
		if s.waitsFor(&one) {
			return fmt.Errorf("%w: %s", errGap, one.Text)
		}
	}
	return nil
}

// waitsFor reports whether the next round still waits for a pending gap in its input.
func (s *sequence) waitsFor(one *gap.Gap) bool {
	env, policy := s.group.tenant.env, one.Policy()
	age := one.Age(env.Now())
	waited := max(age, env.Now().Sub(s.blocked)) // A series of gaps counts as one.
	switch {
	case policy.ShardAbsent || env.WarmUp == 0:
		return policy.ShardAbsent
	case isBacklog(one) && s.group.alerted() && !slices.ContainsFunc(one.Names, s.group.chains().alerted):
		// A selector without a metric's name also meets the rounds that wait for an import. If it reads them, they are late input.
		return false
	case s.group.tenant.abandoned(one) && s.group.alerted():
		return false
	case policy.Delay == gap.WhileFilling:
		return age < env.OutageTolerance
	case !s.group.alerted():
		return waited < env.OutageTolerance
	case policy.Delay == gap.NoDelay:
		return waited < alertedPauseMax
	}
	return waited+retryMax < env.WarmUp
}

// awaitBacklog fails until each series that the owed rounds read has ended, or has a sample from after the outage.
func (s *sequence) awaitBacklog(ctx context.Context) error {
	g := s.group
	round := s.oldestOwed()
	reader := survey{input: input{resumed: true}, tenant: g.tenant, start: round.UnixMilli(), end: g.tenant.env.Now().UnixMilli()}
	for _, read := range s.selections(round) {
		if s.records(read.Matchers) {
			continue
		}
		if _, err := reader.selector(ctx, read.Matchers, s.recovered.UnixMilli(), 0); err != nil || !reader.resumed {
			return cmp.Or(err, errBacklog)
		}
	}
	return nil
}

// records reports whether a selector reads results of this group.
func (s *sequence) records(selector []*labels.Matcher) bool {
	return slices.ContainsFunc(s.group.chains().recorders(selector), func(l *link) bool { return l.group == s.group })
}

// expiries is Gaps.Expiries for the group's tenant.
func (s *sequence) expiries(selector []*labels.Matcher) []int64 {
	if env := s.group.tenant.env; env.Gaps.Expiries != nil {
		return env.Gaps.Expiries(env.TenantName(s.group.id.Tenant), selector)
	}
	return []int64{gap.Earliest}
}

// inputExpired reports whether retention may have removed input of a round since the round was due. A range
// that reaches beyond the retention anyway counts once all of it has expired.
func (s *sequence) inputExpired(round time.Time) bool {
	env := s.group.tenant.env
	if s.punctual {
		return false
	}
	lag := env.Now().Sub(round.Add(s.group.offset)).Milliseconds()
	return slices.ContainsFunc(s.selections(round), func(read gap.Selection) bool {
		oldest := slices.Max(s.expiries(read.Matchers))
		expired := func(at int64) bool { return at < oldest && oldest <= at+lag-lateAfter.Milliseconds() }
		return expired(read.Min) || expired(read.Max)
	})
}
