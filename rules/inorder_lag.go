package rules

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/rules/rows"
)

// How answers name the results that a group with catch_up still owes. Nothing is stored, since the disk may be full.
//
//  1. A group lags while it waits, or is more than a round behind. It then has a pending gap from its oldest owed round on.
//  2. The first shard's leader publishes the gaps. The other evaluators add theirs to the request that they send each second.
//  3. The groups of a silent evaluator count as standing still.
//  4. From a node's start until a group has read its newest results, the group's gap is presumed.

// lagReport is what the evaluator of another shard has said last.
type lagReport struct {
	gaps  []gap.Gap
	heard time.Time
}

// position is how far a group has come. Its times are those of samples, and zero while they are unknown.
type position struct {
	// owed is the oldest round that may be incomplete, and unbegun the oldest round without any result.
	owed, unbegun time.Time
	// resumes says that the group waits only for the first samples after a start or an outage.
	waits, resumes bool
}

func (s *sequence) position() position {
	p := position{owed: cmp.Or(s.Next, s.found.owed), unbegun: s.Next, waits: s.obstacle != nil}
	p.resumes = errors.Is(s.obstacle, errBacklog)
	if !s.ran {
		p.unbegun = later(p.unbegun, s.found.unbegun)
	}
	return p
}

func (p position) lags(of *plan, now time.Time) bool {
	return p.waits || p.overdue(of, now)
}

func (p position) overdue(of *plan, now time.Time) bool {
	return now.Sub(p.unbegun) > of.offset+of.interval+lateAfter
}

// findPosition tells a new evaluator how far the group has come. Unlike resume, it need not wait for the fence.
func (s *sequence) findPosition(ctx context.Context) {
	oldest := s.began.Add(-s.group.offset)
	for _, name := range s.group.outputs() {
		newest, err := s.newestResult(ctx, name)
		if err != nil {
			return // The first attempt reads again.
		}
		if !newest.IsZero() && newest.Before(oldest) {
			oldest = newest
		}
	}
	s.found = position{owed: s.group.roundUntil(oldest), unbegun: oldest.Add(s.group.interval)}
	s.group.publishPosition()
}

// publishPosition is publish for a group whose lag may have begun or ended.
func (g *Group) publishPosition() {
	before, now := g.snapshot.Load().position, g.tenant.env.Now()
	g.publish()
	if after := g.snapshot.Load().position; before.lags(g.plan, now) != after.lags(g.plan, now) || before.owed.IsZero() {
		sleep.Wake(g.tenant.env.Gaps.lagChanged)
	}
}

// appendLag adds the gap of a group, if the group lags.
func (e *environment) appendLag(to []gap.Gap, id rows.GroupID, p *plan, at position) []gap.Gap {
	if !p.catchesUp() || !at.lags(p, e.Now()) || !p.records() {
		return to
	}
	g := gap.Gap{
		Tenant: e.TenantName(id.Tenant), Cause: gap.Lag, Source: id.Source + ";" + id.Name, State: gap.Filling,
		Min: at.owed.UnixMilli(), Max: gap.Open, Names: slices.Compact(slices.Sorted(slices.Values(p.outputs()))),
		Text:   "the rule group " + id.Name + " lags, and has yet to record its newest results",
		Advice: "The group catches up by itself. If the lag grows, remove the cause that the field waiting of /api/v1/rules names.",
	}
	g.Quiet = e.Now().Before(at.unbegun.Add(p.offset)) || at.resumes && !at.overdue(p, e.Now())
	if at.owed.IsZero() {
		g.Min = gap.Earliest
		g.Quiet = !at.waits
		g.Presumed = !at.waits
		g.Text = "the rule group " + id.Name + " starts, and may have to catch up"
	}
	return append(to, g)
}

// presumeLagsLocked takes step 4 before the node serves. Rows that cannot be read are reported when the groups start.
func (r *Ruler) presumeLagsLocked() {
	if r.env.Gaps.Publish == nil || !r.env.first() {
		return
	}
	var all []gap.Gap
	settings := r.settings.Load()
	add := func(id rows.GroupID, d *definition.Group) {
		all = r.env.appendLag(all, id, newPlan(d, settings), position{})
	}
	for path, f := range r.files {
		for i := range f.groups {
			add(rows.GroupID{Source: path, Name: f.groups[i].Name}, &f.groups[i])
		}
	}
	stored, _ := rows.ReadWithin(r.env.store, 0)
	for _, row := range stored.Groups {
		if !strings.Contains(row.YAML, "catch_up") {
			continue
		}
		if d, err := settings.Parser.Group(row.ID.Source, []byte(row.YAML)); err == nil {
			add(row.ID, &d)
		}
	}
	r.env.Gaps.Publish(gap.Lag, all)
}

// lagsLocked returns the gaps of a leadership's own groups, and in the first shard also those of step 2 and 3.
// Watched says that a group has catch_up.
func (r *Ruler) lagsLocked(l *leadership) (all []gap.Gap, watched bool) {
	for _, t := range l.tenants {
		for _, g := range t.list() {
			p := g.wanted.Load()
			watched = watched || p.catchesUp()
			all = r.env.appendLag(all, g.id, p, g.snapshot.Load().position)
		}
		for id, p := range t.plansElsewhere() {
			if !p.catchesUp() || !r.env.first() {
				continue
			}
			var last position
			if report, heard := l.lags[l.shardOf(id)]; heard {
				last.unbegun = report.heard.Add(-p.offset)
				last.owed = last.unbegun.Add(-p.interval - lateAfter)
			}
			watched = true
			all = r.env.appendLag(all, id, p, last)
		}
	}
	for _, report := range l.lags { // Of two gaps of a group the later one counts.
		all = append(all, report.gaps...)
	}
	return all, watched
}

// ownLags returns what an evaluator outside the first shard reports.
func (r *Ruler) ownLags(l *leadership) []gap.Gap {
	r.mu.Lock()
	defer r.mu.Unlock()
	all, _ := r.lagsLocked(l)
	return all
}

// hearLags takes such a report.
func (r *Ruler) hearLags(l *leadership, q Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	l.lags[q.Shard] = lagReport{q.Lags, r.env.Now()}
	sleep.Wake(r.env.Gaps.lagChanged)
}

// publishLags takes step 2 until the leadership ends. It rests while no group has catch_up.
func (r *Ruler) publishLags(ctx context.Context, l *leadership) {
	gaps := &r.env.Gaps
	for gaps.Publish != nil && r.env.first() && ctx.Err() == nil && sleep.Lock(ctx, r.mu) {
		all, watched := r.lagsLocked(l)
		r.mu.Unlock()
		if gaps.Publish(gap.Lag, all); watched {
			sleep.OnFor(ctx, gaps.lagChanged, retryEvery)
		} else {
			sleep.On(ctx, gaps.lagChanged)
		}
	}
}

// isLag reports whether a gap has the rounds that a group with catch_up owes.
func isLag(g *gap.Gap) bool { return g.Cause == gap.Lag }

// ownsLag reports whether a gap is the lag of a metric that this group records. The group may have had another name.
func (g *Group) ownsLag(one *gap.Gap) bool {
	return isLag(one) && slices.ContainsFunc(g.rules, func(r *rule) bool { return slices.Contains(one.Names, r.name) })
}
