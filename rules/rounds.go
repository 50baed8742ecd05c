package rules

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/rules/rows"
	"github.com/varve-db/varve/rules/schedule"
)

var (
	errNoPartial = errors.New("no alert needs a partial result of this rule")
	errUnwritten = errors.New("store results")
)

// rounds connects a group to its schedule: it answers the schedule's questions, and stores its decisions.
// The lock of the group guards all but due.
type rounds struct {
	*schedule.Schedule
	group *Group
	// due is the millisecond that keepDueRounds stores. It is 0 without shards, and with catch_up.
	due atomic.Int64
	// unstored says why the stored backlog is out of date.
	unstored error
}

func newRounds(g *Group) *rounds {
	r, env := &rounds{group: g}, g.tenant.env
	r.Schedule = schedule.New(r, schedule.Options{Hash: spread(g.id), WarmUp: env.WarmUp, Tolerance: env.OutageTolerance})
	r.replan(nil)
	r.loadBacklog()
	return r
}

// spread is Prometheus's hash, so a group keeps its times when it moves here.
func spread(id rows.GroupID) uint64 {
	const apart = 0x9e3779b97f4a7c15 // keeps equal groups of different tenants apart
	return labels.FromStrings("file", id.Source, "name", id.Name).Hash() + uint64(id.Tenant)*apart
}

func (r *rounds) replan(predecessors []int) {
	g := r.group
	p := schedule.Plan{Interval: g.interval, CatchUp: g.catchesUp()}
	for i := range g.rules {
		p.Records = append(p.Records, g.definition.Rules[i].Record)
	}
	r.Replan(p, predecessors)
}

// Gaps implements schedule.Inputs. A further shard waits only for corrections, and for the backlogs of its sources.
func (r *rounds) Gaps() (awaited []gap.Gap) {
	env := r.group.tenant.env
	for _, one := range env.Gaps.list().All() {
		policy := one.Cause.Policy().Recordings
		everyShardWaits := policy == gap.Follow || one.Corrects()
		firstShardWaits := policy == gap.Wait || policy == gap.WaitUnlessAlerted
		waits := everyShardWaits || env.first() && firstShardWaits
		if waits && one.Pending() && one.Of(env.TenantName(r.group.id.Tenant)) {
			awaited = append(awaited, one)
		}
	}
	return awaited
}

// Reads implements schedule.Inputs.
func (r *rounds) Reads(rule int, at time.Time, g *gap.Gap) bool {
	readers := chain{r.group.link(rule)}
	if g.Corrects() && r.group.tenant.env.Shards.Sharded() { // The backlog of a source takes seconds to reach another shard.
		readers = readers[0].chain()
	}
	return slices.ContainsFunc(readers.selections(at, r.group.tenant.env.Gaps.Lookback), g.Meets)
}

// Alerted implements schedule.Inputs.
func (r *rounds) Alerted(rule int) bool { return r.group.link(rule).alerted }

// Sources implements schedule.Inputs.
func (r *rounds) Sources(rule int, at time.Time) (own []int, behind bool) {
	for _, source := range r.group.link(rule).sources {
		if source.group == r.group {
			own = append(own, source.index)
		} else if source.group != nil {
			next, owes := source.group.snapshot.Load().owed[source.index]
			behind = behind || owes && next.Before(at)
		} else {
			behind = behind || r.group.tenant.owesElsewhere(source, at)
		}
	}
	return own, behind
}

// HandedOver implements schedule.Inputs.
func (r *rounds) HandedOver(at time.Time) bool {
	return r.group.tenant.env.Shards.Sharded() && at.Before(r.group.tenant.started())
}

// finish tells the schedule what has become of a step.
func (r *rounds) finish(step schedule.Step) {
	sharded, skipped := r.due.Load() != 0, step.Kind == schedule.Skip
	r.Done(step, func(rule int) schedule.Outcome {
		switch err := r.group.rules[rule].err; {
		case !skipped && err == nil:
			return schedule.Stored
		case sharded && (skipped || r.group.tenant.env.lacksShard(err)):
			return schedule.Missed
		}
		return schedule.Excused
	})
}

// lacksShard reports whether an absent shard can explain a rule's failure.
func (e *environment) lacksShard(err error) bool {
	_, late := errors.AsType[promql.ErrQueryTimeout](err)
	causes := []error{errNoPartial, errUnwritten, e.Shards.Unavailable, context.DeadlineExceeded}
	return late || slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// commit notes the losses, stores the backlog if asked to, and then offers the due round. After a failure the later
// parts keep their old values, and the next round tries again.
func (r *rounds) commit(ctx context.Context, backlog bool) {
	g, env := r.group, r.group.tenant.env
	reported := r.Report(func(l schedule.Loss) bool {
		if env.Confirm(ctx) != nil { // A successor may still run these rounds.
			return false
		}
		why := missedRounds
		if l.Owed {
			why = skippedBacklog(g.gapSource())
		}
		env.lose(env.TenantName(g.id.Tenant), why, l.Names, l.From.Add(-g.offset), l.Before.Add(-g.offset))
		return true
	})
	if !reported {
		r.unstored = ErrInactive
	} else if backlog {
		r.unstored = r.storeBacklog(ctx)
	}
	if !env.Shards.Sharded() || g.catchesUp() {
		r.due.Store(0)
	} else if r.unstored == nil {
		r.due.Store(r.Due().UnixMilli())
	}
}

// reason is what the gap of lost rounds says.
type reason struct{ source, text, advice string }

var missedRounds = reason{
	"shards", "recordings have missed rounds, as a shard was absent or slow",
	"Once all shards are back, run varve rules backfill for these rules and times, and then varve gaps forget.",
}

func skippedBacklog(source string) reason {
	return reason{
		source, "recordings have skipped rounds in which they waited for Prometheus's history or an import",
		"Run varve rules backfill for these rules and times, and then varve gaps forget.",
	}
}

// lose notes a lost gap for the results of some recordings. The times are those of samples.
func (e *environment) lose(tenant string, why reason, names []string, from, before time.Time) {
	if e.Gaps.Keeper == nil || len(names) == 0 {
		return
	}
	e.Gaps.Keeper.Lose(gap.Gap{
		Tenant: tenant, Cause: gap.Owed, Source: why.source, Text: why.text, Advice: why.advice,
		Min: from.UnixMilli(), Max: max(from.UnixMilli(), before.UnixMilli()-1), Names: slices.Compact(slices.Sorted(slices.Values(names))),
	})
	e.Gaps.missed.Store(true)
}
