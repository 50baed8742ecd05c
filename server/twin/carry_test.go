package twin

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/rules"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

// warmUp is the default of rules.alert.warm-up.
const warmUp = 2 * time.Minute

// carriedAlert is an alert on its way over a restart or a move.
type carriedAlert struct {
	rules.Alert
	query string
	// seen is when it was last evaluated or stored.
	seen time.Time
	// restoring is true from a stop until its rule's next evaluation.
	restoring bool
	// It stays until keptUntil without a result, and does not fire before firesAfter.
	keptUntil, firesAfter time.Time
	// muted says that it is not sent as firing without a result.
	muted bool
}

// samples returns its samples of ALERTS and ALERTS_FOR_STATE, without a time.
func (c *carriedAlert) samples() promql.Vector {
	if c.State == rules.StateInactive {
		return nil
	}
	b := labels.NewBuilder(c.Labels)
	forState := promql.Sample{Metric: b.Set(model.MetricNameLabel, "ALERTS_FOR_STATE").Labels(), F: float64(c.ActiveAt.Unix())}
	alerts := promql.Sample{Metric: b.Set(model.MetricNameLabel, "ALERTS").Set("alertstate", c.State.String()).Labels(), F: 1}
	if c.muted {
		return promql.Vector{alerts}
	}
	return promql.Vector{alerts, forState}
}

// inRule visits the alerts that Prometheus's rule has.
func (s *ruleState) inRule(visit func(*rules.Alert)) {
	if r, ok := s.rule.(*rules.AlertingRule); ok && s.group != nil {
		r.ForEachActiveAlert(visit)
	}
}

// takeOut holds the alerts of a rule that Prometheus forgets.
func (s *ruleState) takeOut() {
	s.carried = true
	s.inRule(func(alert *rules.Alert) { s.held[alert.Labels.Hash()] = &carriedAlert{Alert: *alert} })
}

// noteMove has the alerts stored and sent anew.
func (s *ruleState) noteMove(to rules.Rule) {
	for hash, h := range s.held {
		h.LastSentAt = time.Time{}
		s.stored[hash] = &carriedAlert{Alert: h.Alert, query: to.Query().String(), seen: s.savedAt(hash, time.Now())}
	}
}

// savedAt returns the time of an alert's new row. An outage lasts until the rule's next evaluation.
func (s *ruleState) savedAt(hash uint64, now time.Time) time.Time {
	if h := s.held[hash]; h != nil && h.restoring {
		return h.seen
	}
	return now
}

// store follows the changes of the alerts' states.
func (s *ruleState) store(at time.Time) {
	before, query := s.stored, s.rule.Query().String()
	s.stored = map[uint64]*carriedAlert{}
	keep := func(a *rules.Alert) {
		row := before[a.Labels.Hash()]
		if row == nil || row.query != query || !row.ActiveAt.Equal(a.ActiveAt) || !row.FiredAt.Equal(a.FiredAt) ||
			!row.KeepFiringSince.Equal(a.KeepFiringSince) || !row.ResolvedAt.Equal(a.ResolvedAt) {
			row = &carriedAlert{Alert: *a, query: query, seen: s.savedAt(a.Labels.Hash(), at)}
		}
		s.stored[a.Labels.Hash()] = row
	}
	s.inRule(keep)
	for _, h := range s.held {
		keep(&h.Alert)
	}
}

// noteEvaluation moves seen on as far as ALERTS_FOR_STATE tells.
func (s *ruleState) noteEvaluation(at time.Time) {
	at = at.Truncate(time.Millisecond)
	for hash, row := range s.stored {
		if h := s.held[hash]; (h == nil || !h.muted) && at.After(row.seen) {
			row.seen = at
		}
	}
}

// send sends the held alerts that are due, by Prometheus's schedule. With all, it sends the rule's too.
func (a *amendments) send(s *ruleState, at time.Time, all bool) {
	var due []*rules.Alert
	add := func(alert *rules.Alert) {
		if alert.State != rules.StatePending && (alert.ResolvedAt.After(alert.LastSentAt) || at.After(alert.LastSentAt.Add(resendDelay))) {
			alert.LastSentAt, alert.ValidUntil = at, at.Add(4*max(s.group.Interval(), resendDelay))
			due = append(due, new(*alert))
		}
	}
	for _, h := range s.held {
		if !h.restoring && (h.State != rules.StateFiring || !h.muted) {
			add(&h.Alert)
		}
	}
	if all {
		s.inRule(add)
	}
	a.plain.NotifyFunc(context.Background(), s.rule.Query().String(), due...)
}

// release gives Prometheus's rule the held alerts that wait no longer. It returns the query's
// result without the alerts that have to wait.
func (a *amendments) release(s *ruleState, at time.Time, result promql.Vector) (passed promql.Vector) {
	rule, warming := s.rule.(*rules.AlertingRule), at.Before(s.warmUntil)
	a.restore(s, at)
	in := a.survey(rule, at.Add(-s.group.QueryOffset()))
	if warming && len(in.missing) > 0 {
		s.takeOut()
		clearAlerts(rule)
	}
	for _, h := range s.held {
		if in.resumed {
			h.firesAfter = time.Time{}
		}
		if in.resumed && !hasRange(rule.Query()) {
			h.keptUntil = time.Time{}
		}
	}
	waits := map[uint64]bool{} // of the alerts that the query has returned
	for _, sample := range result {
		var now rules.Alert
		a.withAlert(rule, sample, func(alert *rules.Alert) { now = *alert })
		hash := now.Labels.Hash()
		h := s.held[hash]
		if h == nil || h.State == rules.StateInactive {
			h = &carriedAlert{Alert: rules.Alert{State: rules.StatePending, Labels: now.Labels, ActiveAt: at}}
		}
		news := h.muted || h.State == rules.StatePending && at.Sub(h.ActiveAt) >= rule.HoldDuration()
		if waits[hash] = news && warming && in.lacks(sample.Metric) || at.Before(h.firesAfter); !waits[hash] {
			passed = append(passed, sample)
			continue
		}
		s.held[hash], h.Annotations = h, now.Annotations
		if h.State == rules.StatePending {
			h.keptUntil = time.Time{}
		}
	}
	for hash, h := range s.held {
		switch waiting, returned := waits[hash]; {
		case waiting, !returned && at.Before(h.keptUntil):
			continue
		case !returned && h.muted && h.State == rules.StateFiring:
			h.State, h.ResolvedAt = rules.StateInactive, at
		}
		from := a.withAlert(rule, promql.Sample{Metric: h.Labels}, func(alert *rules.Alert) { *alert = h.Alert })
		a.groupOf(rule).CopyState(a.groupOf(from))
		delete(s.held, hash)
	}
	return passed
}

// restore decides what becomes of the alerts from before an outage.
func (a *amendments) restore(s *ruleState, at time.Time) {
	rule, interval := s.rule.(*rules.AlertingRule), s.group.Interval()
	for hash, h := range s.held {
		outage, restoring := at.Sub(h.seen).Truncate(time.Millisecond), h.restoring
		h.restoring = false
		switch tooLong := outage > outageTolerance+interval; {
		case !restoring || h.State == rules.StateInactive:
		case tooLong && h.State == rules.StateFiring:
			h.State, h.ResolvedAt = rules.StateInactive, at
		case tooLong:
			delete(s.held, hash)
		case !h.KeepFiringSince.IsZero():
		case h.State == rules.StateFiring:
			expired := outage >= 4*max(interval, resendDelay)-resendDelay
			edited := h.query != rule.Query().String() && rule.KeepFiringFor() == 0
			h.keptUntil, h.muted = at.Add(min(outage, warmUp)), (expired || edited) && outage >= rule.KeepFiringFor()
		default:
			hold := rule.HoldDuration()
			h.keptUntil = at.Add(min(outage, warmUp))
			h.firesAfter = slices.MaxFunc([]time.Time{h.ActiveAt.Add(hold + outage), at.Add(min(hold+s.group.QueryOffset(), warmUp))}, time.Time.Compare)
		}
	}
}

// input says how far the series of a rule are back since the start. No alerting rule of the catalog
// reads recorded series.
type input struct {
	// missing are the series that had two samples in the 5 minutes before the outage, and none since.
	missing []labels.Labels
	// resumed says that each selector has new samples, in every series that had not ended.
	resumed bool
}

// lacks reports whether a missing series has no label that contradicts a result's.
func (in input) lacks(result labels.Labels) bool {
	return slices.ContainsFunc(in.missing, func(series labels.Labels) bool {
		for name, own := range series.Map() {
			if other := result.Get(name); name != model.MetricNameLabel && other != "" && other != own {
				return false
			}
		}
		return true
	})
}

func (a *amendments) survey(rule *rules.AlertingRule, end time.Time) input {
	in, start := input{resumed: true}, a.since.UnixMilli()
	for _, selector := range parser.ExtractSelectors(rule.Query()) {
		last, renewed := int64(0), false
		a.eachSeries(selector, 0, start-1, func(_ labels.Labels, list []point) { last = max(last, list[len(list)-1].ms) })
		minute := time.Minute.Milliseconds()
		stopped := start - (start-last+minute-1)/minute*minute // Varve finds it to the minute
		a.eachSeries(selector, stopped-5*minute, end.UnixMilli(), func(series labels.Labels, list []point) {
			alive := func(fromEnd int) bool {
				return fromEnd <= len(list) && !value.IsStaleNaN(list[len(list)-fromEnd].value)
			}
			switch {
			case list[len(list)-1].ms >= start:
				renewed = true
			case alive(1) && alive(2):
				in.missing, in.resumed = append(in.missing, series), false
			case alive(1):
				in.resumed = false
			}
		})
		in.resumed = in.resumed && renewed
	}
	return in
}

// eachSeries visits the series that have floats in a span of time.
func (a *amendments) eachSeries(selector []*labels.Matcher, from, to int64, visit func(labels.Labels, []point)) {
	q, err := a.plain.Queryable.Querier(from, to)
	if err != nil {
		a.w.t.Error(err)
		return
	}
	defer q.Close()
	for set := q.Select(context.Background(), false, nil, selector...); set.Next(); {
		var list []point
		for it := set.At().Iterator(nil); it.Next() == chunkenc.ValFloat; {
			ms, v := it.At()
			list = append(list, point{ms: ms, value: v})
		}
		if len(list) > 0 {
			visit(set.At().Labels(), list)
		}
	}
}

func hasRange(query parser.Expr) (found bool) {
	parser.Inspect(query, func(n parser.Node, _ []parser.Node) error {
		_, isRange := n.(*parser.MatrixSelector)
		found = found || isRange
		return nil
	})
	return found
}

// withAlert returns a rule like the given one that has the alert of one sample, after visit has seen it.
func (a *amendments) withAlert(like *rules.AlertingRule, sample promql.Sample, visit func(*rules.Alert)) *rules.AlertingRule {
	r := rules.NewAlertingRule(like.Name(), like.Query(), 0, 0, like.Labels(), like.Annotations(), a.external, "", true, slog.New(slog.DiscardHandler))
	if _, err := r.Eval(context.Background(), 0, time.Now(), given(sample), nil, 0); err != nil {
		a.w.t.Error(err)
	}
	r.ForEachActiveAlert(visit)
	return r
}

// groupOf is for Group.CopyState, the one way to put an alert into a rule.
func (a *amendments) groupOf(r rules.Rule) *rules.Group {
	return rules.NewGroup(rules.GroupOptions{Rules: []rules.Rule{r}, Opts: &a.plain})
}

// clearAlerts takes from a rule what Prometheus gave it for its position. A rule that is over its
// limit drops all alerts.
func clearAlerts(r rules.Rule) {
	if alerting, ok := r.(*rules.AlertingRule); ok && alerting.ActiveAlertsCount() > 0 {
		two := given(promql.Sample{Metric: labels.FromStrings("n", "1")}, promql.Sample{Metric: labels.FromStrings("n", "2")})
		_, _ = alerting.Eval(context.Background(), 0, time.Now(), two, nil, 1) // the error names the limit
	}
}

func given(samples ...promql.Sample) rules.QueryFunc {
	return func(context.Context, string, time.Time) (promql.Vector, error) { return samples, nil }
}
