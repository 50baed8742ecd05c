package rules

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql"
	promrules "github.com/prometheus/prometheus/rules"
)

// alerting is the state of an alerting rule.
//
// Prometheus's AlertingRule moves alerts between pending, firing and resolved. It has no
// templates here and gets samples that carry their final labels. That is the one way to put a
// stored alert back into it.
type alerting struct {
	machine             *promrules.AlertingRule
	labels, annotations []field
	annotationTexts     labels.Labels
	// waiting are alerts from before a restart or a change, by the hash of their labels. They
	// are not in the machine yet.
	waiting map[uint64]*waiting
	// restored says that ALERTS_FOR_STATE was read for this rule.
	restored bool
}

// waiting is an alert that enters the machine when the query returns it, or else at until.
// After an outage a missing result may only mean that its input has not come back yet.
type waiting struct {
	promrules.Alert
	seen, until time.Time
	// hint marks an alert known from ALERTS_FOR_STATE alone. It may belong to another rule of
	// the same name, so it counts only if the query returns it.
	hint bool
}

func newAlerting(r rulefmt.Rule, ruleLabels labels.Labels, stored bool) *alerting {
	none, annotations := labels.EmptyLabels(), labels.FromMap(r.Annotations)
	return &alerting{
		machine: promrules.NewAlertingRule(r.Alert, noExpression, time.Duration(r.For), time.Duration(r.KeepFiringFor),
			none, none, none, "", true, slog.New(slog.DiscardHandler)),
		labels: newFields(ruleLabels, stored), annotations: newFields(annotations, stored), annotationTexts: annotations,
		waiting: map[uint64]*waiting{},
	}
}

// inherit takes over the alerts of the rule's previous definition.
func (a *alerting) inherit(old *alerting) {
	a.waiting, a.restored = old.waiting, old.restored
	old.machine.ForEachActiveAlert(func(alert *promrules.Alert) {
		a.waiting[alert.Labels.Hash()] = &waiting{Alert: *alert}
	})
}

// queries reports whether a template may run a query.
func (a *alerting) queries() bool {
	return slices.ContainsFunc(slices.Concat(a.labels, a.annotations), func(f field) bool {
		return f.templated && strings.Contains(f.text, "query")
	})
}

// each visits the pending, firing and recently resolved alerts.
func (a *alerting) each(visit func(*promrules.Alert)) {
	a.machine.ForEachActiveAlert(visit)
	for _, w := range a.waiting {
		if !w.hint {
			visit(&w.Alert)
		}
	}
}

// evaluate moves the alerts on by the result of the rule's query, and returns the samples of
// ALERTS and ALERTS_FOR_STATE.
func (a *alerting) evaluate(ctx context.Context, g *Group, at time.Time, result promql.Vector) (promql.Vector, error) {
	if len(result) == 0 && len(a.waiting) == 0 && a.machine.ActiveAlertsCount() == 0 {
		return nil, nil
	}
	annotations := a.expand(ctx, g, at, result)
	if err := ctx.Err(); err != nil {
		return nil, err // a template may have failed for that, and changed the labels
	}
	if err := a.admit(ctx, at, result, annotations); err != nil {
		return nil, err
	}
	samples, err := a.machine.Eval(ctx, g.offset, at, given(result), nil, g.definition.Limit)
	if err != nil {
		return nil, err
	}
	a.machine.ForEachActiveAlert(func(alert *promrules.Alert) {
		if expanded, ok := annotations[alert.Labels.Hash()]; ok {
			alert.Annotations = expanded
		}
	})
	for _, w := range a.waiting {
		if !w.hint {
			samples = append(samples, alertSamples(&w.Alert, at.Add(-g.offset))...)
		}
	}
	return samples, nil
}

// expand gives each sample of result the labels of its alert. It returns the annotations by the
// hash of these labels.
func (a *alerting) expand(ctx context.Context, g *Group, at time.Time, result promql.Vector) map[uint64]labels.Labels {
	e := expansion{group: g, alert: a.machine.Name(), at: at, samples: result}
	labelValues, annotationValues := e.fields(ctx, a.labels), e.fields(ctx, a.annotations)
	annotations := make(map[uint64]labels.Labels, len(result))
	builder, scratch := labels.NewBuilder(labels.EmptyLabels()), labels.NewScratchBuilder(len(a.annotations))
	for i := range result {
		builder.Reset(result[i].Metric)
		builder.Del(model.MetricNameLabel)
		for j, f := range a.labels {
			builder.Set(f.name, labelValues[j][i])
		}
		result[i].Metric = builder.Set(labels.AlertName, e.alert).Labels()
		scratch.Reset()
		for j, f := range a.annotations {
			scratch.Add(f.name, annotationValues[j][i])
		}
		annotations[result[i].Metric.Hash()] = scratch.Labels()
	}
	return annotations
}

// admit moves the waiting alerts that are due into the machine. An extra evaluation makes their
// entries, which are then overwritten. The other alerts do not notice it: a second evaluation at
// the same time changes nothing.
func (a *alerting) admit(ctx context.Context, at time.Time, result promql.Vector, returned map[uint64]labels.Labels) error {
	extended, due := slices.Clip(result), false
	for hash, w := range a.waiting {
		switch _, ok := returned[hash]; {
		case ok:
			due = true
		case at.Before(w.until):
		case w.hint:
			delete(a.waiting, hash)
		default:
			extended, due = append(extended, promql.Sample{Metric: w.Labels}), true
		}
	}
	if !due {
		return nil
	}
	if _, err := a.machine.Eval(ctx, 0, at, given(extended), nil, 0); err != nil {
		return err
	}
	a.machine.ForEachActiveAlert(func(alert *promrules.Alert) {
		hash := alert.Labels.Hash()
		if w := a.waiting[hash]; w != nil {
			*alert = w.Alert
			delete(a.waiting, hash)
		}
	})
	return nil
}
