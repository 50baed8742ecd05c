package rules

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/series"
)

// How rules meet gaps. Without a gap none of this runs.
//
//  1. Before a round, recordings whose input a takeover or an import is filling begin to wait (package schedule).
//  2. Each other rule runs on what is there, and then finds the gaps of its input. That includes the
//     input of the recordings which it reads (chain.go), until their next results have reached it.
//  3. A recording notes the pending gaps before it writes.
//  4. An alerting rule holds the alerts that a pending gap may have changed (hold.go, lack.go). Each
//     bound counts from the opening of the cause, so a chain of rules does not add them up.

// Keeper has the node's gaps. Package replica/gaps implements it.
type Keeper interface {
	Board() *gap.Board
	Recorded(tenant, name string, at time.Time, input *gap.Gap)
	Keep(ctx context.Context, cause gap.Cause, gaps []gap.Gap) error
	Lose(gap.Gap)
	Sync(context.Context) error
}

// Answer is the result of a rule's query.
type Answer struct {
	Vector      promql.Vector
	SamplesRead int64
	Warnings    []string
	// Found are the gaps that the views of shards have brought.
	Found []gap.Gap
}

// Gaps tells a Ruler which samples may be missing. With the zero value none are.
type Gaps struct {
	Keeper Keeper
	// Publish replaces the Keeper's pending gaps of a cause. It may be nil.
	Publish func(gap.Cause, []gap.Gap)
	// Gather is Backend.Query that leaves out the further shards which do not respond. It may be nil.
	// A lookback other than 0 replaces the engine's.
	Gather func(ctx context.Context, tenant series.TenantID, text string, at time.Time, lookback time.Duration) (Answer, error)
	// Lookback is that of the queries, and Region the label of this region's series.
	Lookback time.Duration
	Region   labels.Label
	// Expiries returns one or more milliseconds. Retention keeps each series of a selector from one of them on. It may be nil.
	Expiries func(tenant string, selector []*labels.Matcher) []int64
	// CutShort returns a warning if the retention keeps less than a rule reads, and else "". It may be nil.
	CutShort func(tenant string, reaches []definition.Reach) string
	// Changes returns those of a tenant, up to date for the shards with samples from a time on. Nil: all times may have changed.
	Changes func(ctx context.Context, tenant series.TenantID, from time.Time) (Changes, error)

	// One group at a time stores its owed rounds, and one evaluates such a round.
	storing, lateTurn sleep.Mutex
	// missed says that the first shard may lack a gap of missed rounds.
	missed *atomic.Bool
	// lagChanged wakes publishLags.
	lagChanged chan struct{}
}

func (s *Gaps) list() *gap.List {
	if s.Keeper == nil {
		return nil
	}
	return s.Keeper.Board().List()
}

// ofCause returns the gaps of a list that have a cause, and concern the tenant.
func (t *tenant) ofCause(all []gap.Gap, cause gap.Cause) (found []*gap.Gap) {
	for i := range all {
		if all[i].Cause == cause && all[i].Of(t.env.TenantName(t.id)) {
			found = append(found, &all[i])
		}
	}
	return found
}

// takeover returns the tenant's pending gap of that cause, or nil.
func (t *tenant) takeover() *gap.Gap {
	for _, one := range t.ofCause(t.env.Gaps.list().All(), gap.Takeover) {
		if one.Pending() {
			return one
		}
	}
	return nil
}

// queuedWaitMax is how long after a start recordings wait for the samples that other regions have queued meanwhile.
const queuedWaitMax = 10 * time.Second

// awaitPeers delays a round with recordings in the short cut that follows a start. Else each restart would leave a gap.
func (g *Group) awaitPeers(ctx context.Context, p *plan) {
	t := g.tenant
	short := func(cut *gap.Gap) bool { return cut.Quiet }
	waitMax := min(queuedWaitMax, t.env.WarmUp)
	for t.env.Now().Sub(t.started()) < waitMax && slices.ContainsFunc(t.ofCause(t.env.Gaps.list().All(), gap.Cut), short) {
		if !p.records() || !sleep.For(ctx, queuedWaitMax/100) {
			return
		}
	}
}

// records reports whether a group has a recording rule.
func (p *plan) records() bool {
	return p.definition != nil && slices.ContainsFunc(p.definition.Rules, func(r rulefmt.Rule) bool { return r.Record != "" })
}

// causes remembers the pending gaps that a tenant's rules have met. Recorded values outlast them.
type causes struct {
	any  atomic.Bool
	mu   sync.Mutex // a leaf
	byID map[string]*cause
}

type cause struct {
	gap.Gap
	first, last, expires time.Time // when rules have met it, and when it is forgotten
	// recorded is the last round that each recording has written in the gap.
	recorded map[string]time.Time
}

// meetLocked remembers a pending gap.
func (c *causes) meetLocked(g *gap.Gap, l *link, at time.Time) {
	known := c.byID[g.ID]
	if known == nil {
		known = &cause{recorded: map[string]time.Time{}}
		c.byID[g.ID] = known
	}
	if at.Sub(known.last) >= max(gap.ReopenWithin, 2*l.plan.interval) {
		known.first = at
	}
	if !g.Opened.IsZero() && g.Opened.Before(known.first) {
		known.first = g.Opened
	}
	known.Gap = *g
	known.last = later(known.last, at)
	known.expires = later(known.expires, at.Add(gap.ReopenWithin+l.lag+2*l.plan.interval))
	if l.records() {
		known.recorded[l.name()] = later(known.recorded[l.name()], at)
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// meetGaps returns the gaps in the input of a rule whose query has run. List is from before that query.
func (g *Group) meetGaps(rule int, at time.Time, list *gap.List, found []gap.Gap) ([]gap.Gap, error) {
	t, r := g.tenant, g.rules[rule]
	all := list.Since("", found...)
	if len(all) == 0 && !t.causes.any.Load() {
		return nil, nil
	}
	name := t.env.TenantName(t.id)
	all = slices.DeleteFunc(all, func(one gap.Gap) bool { return !one.Of(name) || one.Cause == gap.Damage || g.ownsLag(&one) })
	if len(all) == 0 && !t.causes.any.Load() {
		return nil, nil
	}
	l := g.link(rule)
	readers := l.chain()
	sources := readers[1:]
	if r.recording != nil {
		readers = readers[:1]
	}
	met := slices.DeleteFunc(gap.Meeting(slices.Clone(all), readers.selections(at, t.env.Gaps.Lookback)), func(one gap.Gap) bool {
		if r.recording != nil {
			return isBacklog(&one) && g.followsBacklogs(rule, all)
		}
		// A selector without a metric's name meets all owed rounds, also those that wait for an import.
		return isBacklog(&one) && !slices.ContainsFunc(sources, func(s *link) bool { return slices.Contains(one.Names, s.name()) })
	})
	met = g.meetCorrections(l, at, all, met)
	for _, one := range met {
		if one.Cause.Policy().Recordings == gap.FailUnlessAlerted && one.Pending() && !l.alerted {
			return nil, fmt.Errorf("shard %s is unavailable, and %w", one.Source, errNoPartial)
		}
		if !one.Quiet && !one.Cause.FoundByReads() {
			r.warn([]string{one.Notice().Error()})
		}
	}
	var awaited []gap.Gap // They leave no trace in a recording that runs ahead.
	if r.ahead {
		awaited = slices.DeleteFunc(slices.Clone(met), func(one gap.Gap) bool { return !t.correcting(one) })
		met = slices.DeleteFunc(met, t.correcting)
	}
	met = t.causes.addInherited(met, l, sources, at, t.env.Gaps.list())
	for _, one := range met {
		mayCome := one.Pending() || one.Accepted || one.Cause.Policy().Repeatable
		if r.recording != nil && (mayCome || recordedWithoutShard(&one, at.Add(-g.offset))) {
			t.env.Gaps.Keeper.Recorded(name, r.name, at.Add(-g.offset), &one)
		}
		r.lacksOwn = r.lacksOwn || delaying(&one) && one.Allows(t.env.Gaps.Region.Name, t.env.Gaps.Region.Value)
	}
	return append(met, awaited...), nil
}

// recordedWithoutShard reports whether a gap has results of this very time that lack a shard. The shard's return can end
// the lease within a round. The next evaluator then keeps these results, and has not met their cause.
func recordedWithoutShard(g *gap.Gap, at time.Time) bool {
	return g.Cause == gap.Recording && g.Marks.Input.FoundByReads() && at.UnixMilli() <= g.Max
}

// followsBacklogs reports whether the schedule has kept a recording behind its sources. A further shard
// hears late of the backlogs that a takeover or a plain import begins.
func (g *Group) followsBacklogs(rule int, all []gap.Gap) bool {
	_, owes := g.rounds.Owes(rule)
	return owes || g.tenant.env.first() || !slices.ContainsFunc(all, func(one gap.Gap) bool {
		bringsHistory := one.Cause == gap.Import || one.Cause == gap.Takeover
		return one.Pending() && !one.Corrects() && bringsHistory
	})
}

// unknownCause stands for a gap that only the evaluator of another shard has met. It has the shortest bounds.
const unknownCause gap.Cause = ""

// addInherited remembers the gaps that a rule has met, and adds those on which the newest results of its sources may rest.
func (c *causes) addInherited(met []gap.Gap, l *link, sources []*link, at time.Time, list *gap.List) []gap.Gap {
	c.mu.Lock()
	defer c.mu.Unlock()
	inherit := func(g gap.Gap) {
		if i := slices.IndexFunc(list.All(), func(o gap.Gap) bool { return o.ID == g.ID }); i >= 0 {
			g = list.All()[i] // It may have stalled, or been accepted.
		}
		if !slices.ContainsFunc(met, func(o gap.Gap) bool { return o.ID == g.ID }) {
			met = append(met, g)
		}
	}
	since := at.Add(-l.lag)
	for _, one := range met {
		elsewhere := func(source *link) bool { return source.group == nil && slices.Contains(one.Names, source.name()) }
		switch {
		case one.Cause != gap.Recording:
			if one.Pending() {
				c.meetLocked(&one, l, at)
			}
		case one.Max < since.Add(-l.plan.offset).UnixMilli() || !slices.ContainsFunc(sources, elsewhere):
		case l.records(): // Two of them that read each other would keep the gap open.
		case c.byID[one.Source] != nil && c.byID[one.Source].Corrects():
			inherit(c.byID[one.Source].Gap)
		case one.Marks.Input.Policy().Delay == gap.NoDelay: // Such a cause, as an import, holds no alert from afar either.
		case c.byID[one.Source] != nil:
			inherit(c.byID[one.Source].Gap)
		default:
			one.ID = one.Source
			one.Cause = unknownCause
			one.State = gap.Away
			inherit(one)
		}
	}
	maps.DeleteFunc(c.byID, func(_ string, known *cause) bool { return at.After(known.expires) })
	c.any.Store(len(c.byID) > 0)
	for _, known := range c.byID {
		if slices.ContainsFunc(sources, func(source *link) bool { return !known.recorded[source.name()].Before(since) }) {
			inherit(known.Gap)
		}
	}
	for i := range met {
		// The list learns of a dead shard later than the reads do. A recording's note needs the list's opening.
		if known := c.byID[met[i].ID]; known != nil && !l.records() && met[i].Cause.FoundByReads() {
			met[i].Opened = known.first
		}
	}
	return met
}
