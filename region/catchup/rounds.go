package catchup

import (
	"context"
	"slices"
	"time"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/rules/status"
)

// Each region runs a rule at other times, so a copy must not put one region's results between another's. The pedigree
// has the schedules that the tenant's rule groups have had in any region. A sample on such a schedule is a result.
// Any other sample is a client's.
const (
	// schedulesMax bounds those of a tenant. The oldest one goes first.
	schedulesMax = 2000
	// schedulesEvery is how often a region notes its schedules.
	schedulesEvery = time.Minute
)

// Schedule says that a rule group writes some metrics at the milliseconds that leave Phase when divided by Every.
type Schedule struct {
	Every   int64    `json:"every"`
	Phase   int64    `json:"phase"`
	Metrics []string `json:"metrics"`
}

func (s *Schedule) has(at int64) bool { return (at-s.Phase)%s.Every == 0 }

// rounds are the facts with the schedules of one metric.
type rounds []*fact

func (p pedigree) roundsByMetric() map[string]rounds {
	all := map[string]rounds{}
	for i := range p {
		if f := &p[i]; f.Schedule.Every > 0 {
			for _, metric := range f.Schedule.Metrics {
				all[metric] = append(all[metric], f)
			}
		}
	}
	return all
}

func longestInterval(all map[string]rounds) (every int64) {
	for _, r := range all {
		for _, f := range r {
			every = max(every, f.Schedule.Every)
		}
	}
	return every
}

// interval returns that of the rule which has written a sample of a series, or 0 for a client's sample. Before a
// schedule was first noted, its group may have had another phase. A result then lies one interval from its neighbour.
func (r rounds) interval(times []int64, i int) (every int64) {
	at := times[i]
	for _, f := range r {
		s := &f.Schedule
		steady := i > 0 && at-times[i-1] == s.Every || i+1 < len(times) && times[i+1]-at == s.Every
		if s.has(at) || steady && !covers(f.Spans, at) {
			every = max(every, s.Every)
		}
	}
	return every
}

// doubles visits the arriving results that lie within one interval of a stored result of another schedule, and those
// whose time is taken. Both lists ascend.
func (r rounds) doubles(arriving, stored []int64, now int64, visit func(at int64)) {
	for i, kept := range stored {
		every := r.interval(stored, i)
		end := kept + every
		if now < end+every { // The next round may be under way.
			end += every
		}
		for n, _ := slices.BinarySearch(arriving, kept-every+1); n < len(arriving) && arriving[n] < end; n++ {
			at := arriving[n]
			both := func(f *fact) bool { return f.Schedule.has(at) && f.Schedule.has(kept) }
			inStep := (at-kept)%every == 0 || slices.ContainsFunc(r, both)
			if at == kept || !inStep && r.interval(arriving, n) > 0 {
				visit(at)
			}
		}
	}
}

// scheduled returns the longest interval of the schedules that have a time, or 0.
func (r rounds) scheduled(at int64) (every int64) {
	for _, f := range r {
		if f.Schedule.has(at) {
			every = max(every, f.Schedule.Every)
		}
	}
	return every
}

// goesOn reports whether a time lies between a stored result and the next one, which may be under way.
func (r rounds) goesOn(stored []int64, at, now int64) bool {
	n, _ := slices.BinarySearch(stored, at)
	if n == 0 {
		return false
	}
	last := stored[n-1]
	every := r.scheduled(last)
	return at < last+every && (now < last+2*every || n < len(stored) && stored[n] <= last+every)
}

// seams visits the ends of each hole that a copy leaves where two schedules meet. Such a hole lasts between one and two
// intervals: a further result would double a round, and without it a window may lack one. All lists ascend.
func (r rounds) seams(arriving, copied, stored []int64, visit func(at int64)) {
	if len(r) == 0 {
		return
	}
	all := slices.Concat(copied, stored)
	slices.Sort(all)
	for i := 1; i < len(all); i++ {
		before := r.interval(all, i-1)
		after := r.interval(all, i)
		if hole := all[i] - all[i-1]; min(before, after) == 0 || hole <= max(before, after) || hole >= 2*max(before, after) {
			continue
		}
		if n, _ := slices.BinarySearch(arriving, all[i-1]+1); n < len(arriving) && arriving[n] < all[i] || oneIn(copied, all[i-1], all[i]) {
			visit(all[i-1] + 1)
			visit(all[i] - 1)
		}
	}
}

// oneIn reports whether an ascending list has exactly one of two times.
func oneIn(times []int64, a, b int64) bool {
	_, first := slices.BinarySearch(times, a)
	_, second := slices.BinarySearch(times, b)
	return first != second
}

// recorded notes the schedules of this region's rules for a tenant, and returns their metrics, sorted.
func (t *term) recorded(ctx context.Context, tenant string) ([]string, error) {
	names, _, err := t.askRulers(ctx, tenant)
	return names, err
}

// askRulers is recorded, and also returns the open rounds.
func (t *term) askRulers(ctx context.Context, tenant string) ([]string, openRounds, error) {
	replies, err := t.askAll(ctx, Question{Op: opRecorded, Tenants: []string{tenant}})
	if err != nil {
		return nil, nil, err
	}
	names := AlertMetrics()
	open := openRounds{}
	facts := t.upgradeFacts(t.pedigreeOf(tenant))
	for _, r := range replies {
		names = append(names, r.Names...)
		facts = append(facts, running(r.Schedules, t.o.Now().UnixMilli())...)
		open.addShard(&r)
	}
	if t.lossUnplanned(tenant, replies) {
		facts = append(facts, t.untimedUntil(t.o.Now().UnixMilli()))
	}
	return sortedSet(names), open, t.learn(tenant, facts...)
}

// openRounds has this region's groups by metric. A round is open while it runs, is owed, or may be repeated by the
// group's next evaluator. A copy asks for them before it reads the store, so it sees the results of all other rounds.
type openRounds map[string][]*status.Schedule

// addShard adds the groups of a reply.
func (o openRounds) addShard(r *Reply) {
	groups := r.Groups
	for i := range groups {
		for _, metric := range sortedSet(groups[i].Metrics) {
			o[metric] = append(o[metric], &groups[i])
		}
	}
}

// postpone leaves out the results before which this region may still write its own. The job fetches them again,
// unless a group with catch_up owes their rounds. That group waits for the job, and its running totals differ from the peer's.
func (m *merger) postpone(a *arriving) {
	if a == nil {
		return
	}
	for _, own := range m.open[a.metric] {
		first, _ := slices.BinarySearch(a.times, own.Open)
		for n := first; n < len(a.times) && a.times[n] <= m.now+own.Every; n++ { // No rule has written a later sample.
			at := a.times[n]
			inStep := (at-own.Phase)%own.Every == 0
			result := a.rounds.interval(a.times, n) > 0 || !m.doubt.forced && covers(m.doubt.unknown, at)
			if result && (!inStep || own.CatchUp) && !a.skip[at] && m.labelAt(a, at) == nil {
				a.skip[at] = true
				if !own.Owed {
					m.found.postponed.add(a.metric, at)
				}
			}
		}
	}
}

// running returns the facts of some schedules that are noted at a time.
func running(all []Schedule, since int64) (facts pedigree) {
	for _, s := range all {
		s.Metrics = sortedSet(s.Metrics)
		facts = append(facts, fact{Kind: factRuns, Schedule: s, Spans: []span{{since, timeMax}}})
	}
	return facts
}

// AlertMetrics returns those that an alerting rule writes.
func AlertMetrics() []string { return []string{"ALERTS", "ALERTS_FOR_STATE"} }

// keepSchedules notes schedules between copies, so that they outlast the shard that has stored them.
func (t *term) keepSchedules() {
	for sleep.For(t.ctx, schedulesEvery) {
		for _, tenant := range sortedSet(t.o.Sharing.Named()) {
			if _, err := t.recorded(t.ctx, tenant); err != nil {
				break // A shard is away, which the status tells.
			}
		}
	}
}
