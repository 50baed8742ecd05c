package rules

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	promrules "github.com/prometheus/prometheus/rules"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/rules/rows"
)

// An alert's state has two sources. Its row has all of it. ALERTS_FOR_STATE tells when the alert
// was evaluated last, and stands in where there is no row: for a rule that has moved, and for
// samples that a Prometheus wrote.

// loadAlerts gives stored alerts to their rules. Alerts of rules that are gone are retired.
func (g *Group) loadAlerts(stored []rows.Alert) {
	env := g.tenant.env
	defined, gone := map[uint64]*rule{}, map[uint64]*retired{}
	for _, r := range g.rules {
		defined[r.id] = r
	}
	for _, row := range stored {
		g.saved[row.ID] = row.Times
		a, written := alertOf(row)
		if r := defined[row.ID.Rule]; r != nil && r.alerting != nil {
			r.alerting.waiting[a.Labels.Hash()] = &waiting{Alert: a, seen: row.Saved}
			r.written = append(r.written, written...)
			continue
		}
		old := gone[row.ID.Rule]
		if old == nil {
			now := env.Now()
			old = &retired{id: row.ID.Rule, name: a.Labels.Get(labels.AlertName), query: row.Query, since: now, due: now.Add(2*g.interval + env.WarmUp)}
			gone[old.id], g.retired = old, append(g.retired, old)
		}
		old.alerts, old.written = append(old.alerts, &a), append(old.written, written...)
	}
}

// alertOf returns a stored alert, and the series that its last evaluation wrote.
func alertOf(row rows.Alert) (promrules.Alert, []labels.Labels) {
	a := promrules.Alert{
		State: promrules.StatePending, Labels: row.Labels, Annotations: row.Annotations, Value: math.NaN(),
		ActiveAt: row.Active, FiredAt: row.Fired, KeepFiringSince: row.KeepFiring, ResolvedAt: row.Resolved,
	}
	if v, err := strconv.ParseFloat(row.Value, 64); err == nil {
		a.Value = v
	}
	if !a.ResolvedAt.IsZero() {
		a.State = promrules.StateInactive
		return a, nil
	}
	if !a.FiredAt.IsZero() {
		a.State = promrules.StateFiring
	}
	samples := alertSamples(&a, row.Saved)
	return a, []labels.Labels{samples[0].Metric, samples[1].Metric}
}

// alertSamples returns the samples of an active alert that is not in the machine.
func alertSamples(a *promrules.Alert, at time.Time) promql.Vector {
	b := labels.NewBuilder(a.Labels)
	return promql.Vector{
		{Metric: b.Set(model.MetricNameLabel, forStateMetric).Labels(), T: at.UnixMilli(), F: float64(a.ActiveAt.Unix())},
		{Metric: b.Set(model.MetricNameLabel, alertsMetric).Set("alertstate", a.State.String()).Labels(), T: at.UnixMilli(), F: 1},
	}
}

// restore prepares the alerting rules that are about to run for the first time.
func (g *Group) restore(ctx context.Context, at time.Time) {
	env := g.tenant.env
	tolerance := env.OutageTolerance + g.interval
	for _, r := range g.rules {
		if r.alerting == nil || r.alerting.restored || env.store == nil {
			continue
		}
		r.alerting.restored = true
		err := g.readForState(ctx, r, at.Add(-tolerance), at)
		if err != nil {
			g.problem = fmt.Errorf("read %s of %s: %w", forStateMetric, r.name, err)
		}
		for hash, w := range r.alerting.waiting {
			switch outage := at.Sub(w.seen); {
			case w.State == promrules.StateInactive:
			case outage <= tolerance || err != nil:
				if w.KeepFiringSince.IsZero() {
					w.until = at.Add(min(outage, env.WarmUp))
				}
			case w.State == promrules.StateFiring:
				w.State, w.ResolvedAt = promrules.StateInactive, at
			default:
				delete(r.alerting.waiting, hash)
			}
		}
	}
}

// readForState adds what the last samples of ALERTS_FOR_STATE say to a rule's waiting alerts.
func (g *Group) readForState(ctx context.Context, r *rule, from, to time.Time) (err error) {
	q, err := g.tenant.env.backend.Queryable(g.id.Tenant).Querier(from.Add(-g.offset).UnixMilli(), to.UnixMilli())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, q.Close()) }()
	set := q.Select(ctx, false, nil,
		labels.MustNewMatcher(labels.MatchEqual, model.MetricNameLabel, forStateMetric),
		labels.MustNewMatcher(labels.MatchEqual, labels.AlertName, r.name))
	var it chunkenc.Iterator
	for set.Next() {
		last, activeAt := int64(0), math.NaN()
		for it = set.At().Iterator(it); it.Next() == chunkenc.ValFloat; {
			last, activeAt = it.At()
		}
		if it.Err() != nil {
			return it.Err()
		}
		own := labels.NewBuilder(set.At().Labels()).Del(model.MetricNameLabel).Labels()
		seen := time.UnixMilli(last).Add(g.offset)
		switch w := r.alerting.waiting[own.Hash()]; {
		case w != nil && seen.After(w.seen):
			w.seen = seen
		case w == nil && activeAt >= 0 && activeAt <= float64(to.Unix()): // false for a stale marker
			alert := promrules.Alert{State: promrules.StatePending, Labels: own, ActiveAt: time.Unix(int64(activeAt), 0).UTC()}
			r.alerting.waiting[own.Hash()] = &waiting{Alert: alert, seen: seen, hint: true}
		}
	}
	return set.Err()
}
