package replay

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/rules/status"
)

const stateLabel = "alertstate"

// span includes its start, and not its end.
type span struct{ start, end int64 }

// spans ascend and do not overlap.
type spans []span

// without returns the times of s that others lack.
func (s spans) without(others spans) (rest spans) {
	for _, one := range s {
		for len(others) > 0 && others[0].end <= one.start {
			others = others[1:]
		}
		for i := 0; i < len(others) && others[i].start < one.end; i++ {
			if others[i].start > one.start {
				rest = append(rest, span{one.start, others[i].start})
			}
			one.start = others[i].end
		}
		if one.start < one.end {
			rest = append(rest, one)
		}
	}
	return rest
}

// readStored reads in which rounds up to a time the stored ALERTS were firing.
func (a *alerting) readStored(ctx context.Context, r *run, until int64) error {
	if a.nextStored > until {
		return nil
	}
	// The fixed labels tell the rules of one name apart, such as a warning and a critical one.
	selector := labels.NewBuilder(a.labels)
	a.labels.Range(func(l labels.Label) {
		if strings.Contains(l.Value, "{{") {
			selector.Del(l.Name)
		}
	})
	selector.Set(model.MetricNameLabel, "ALERTS").Set(labels.AlertName, a.name).Set(stateLabel, status.Firing)
	q := status.RangeQuery{Text: selector.Labels().String(), First: a.nextStored, Last: until, Step: a.rounds.Every}
	q.Stored = r.history.Selections(q)
	warnings, err := r.history.Range(ctx, q, func(result promql.Matrix) error {
		for _, s := range result {
			one := a.alertOf(labels.NewBuilder(s.Metric).Del(model.MetricNameLabel, stateLabel).Labels())
			for _, p := range s.Floats {
				if len(one.stored) == 0 || one.stored[len(one.stored)-1].end < p.T {
					one.stored = append(one.stored, span{start: p.T})
					a.uncharged += spanBytes
				}
				one.stored[len(one.stored)-1].end = p.T + q.Step
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("read ALERTS: %w", err)
	}
	a.warn(warnings...)
	a.nextStored = until + q.Step
	a.extendFiring(a.nextStored)
	return a.charge(r)
}

// report compares the alerts with the stored ones, once all rules of the group have run.
func (a *alerting) report(group []*alerting) status.ReplayedRule {
	out := status.ReplayedRule{
		Group: a.group.Name, Name: a.name, Interval: float64(a.rounds.Every) / 1000, Alerts: []status.ReplayedAlert{},
	}
	if a.unfit != nil {
		out.Error = a.unfit.Error()
		return out
	}
	out.FailedRounds = a.failedRounds
	out.FirstFailure = a.firstFailure
	out.Warnings = a.warnings
	for _, key := range slices.Sorted(maps.Keys(a.alerts)) {
		one := a.alerts[key]
		firing := one.replayed.without(spans{{never, a.first}})
		onlyStored := one.stored
		for _, other := range group { // ALERTS does not tell which of two namesakes has fired.
			if same := other.alerts[key]; same != nil {
				onlyStored = onlyStored.without(same.replayed)
			}
		}
		if len(firing)+len(onlyStored) > 0 {
			out.Alerts = append(out.Alerts, status.ReplayedAlert{
				Labels: one.labels, Firing: a.listed(firing),
				OnlyReplayed: a.listed(firing.without(one.stored)), OnlyStored: a.listed(onlyStored),
			})
		}
	}
	return out
}

func (a *alerting) listed(all spans) (list []status.Span) {
	for _, s := range all {
		list = append(list, status.Span{Start: time.UnixMilli(s.start).UTC(), End: time.UnixMilli(s.end).UTC(), Ongoing: s.end > a.last})
	}
	return list
}
