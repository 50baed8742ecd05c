package rules

import (
	"cmp"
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
	// roundBytes are the labels and annotations of the last round that succeeded.
	roundBytes int64
	// restored says that ALERTS_FOR_STATE was read for this rule.
	restored bool
	// warmUntil is how long after a start or a pause no alert begins to fire while its input is missing.
	warmUntil time.Time
	// history is set while a takeover has yet to bring ALERTS_FOR_STATE.
	history *history
	// annotated says that an alert may have gapAnnotation.
	annotated bool
}

func newAlerting(r rulefmt.Rule, ruleLabels labels.Labels, stored bool) *alerting {
	annotations := labels.FromMap(r.Annotations)
	return &alerting{
		machine: newMachine(r.Alert, time.Duration(r.For), time.Duration(r.KeepFiringFor)),
		labels:  newFields(ruleLabels, stored), annotations: newFields(annotations, stored), annotationTexts: annotations,
		waiting: map[uint64]*waiting{},
	}
}

func newMachine(name string, hold, keepFiring time.Duration) *promrules.AlertingRule {
	none := labels.EmptyLabels()
	return promrules.NewAlertingRule(name, noExpression, hold, keepFiring, none, none, none, "", true, slog.New(slog.DiscardHandler))
}

// queries reports whether a template may run a query.
func (a *alerting) queries() bool {
	return slices.ContainsFunc(slices.Concat(a.labels, a.annotations), func(f field) bool {
		return f.templated && strings.Contains(f.text, "query")
	})
}

// each visits the pending, firing and recently resolved alerts.
func (a *alerting) each(visit func(alert *promrules.Alert, may sending)) {
	a.machine.ForEachActiveAlert(func(alert *promrules.Alert) { visit(alert, sendAll) })
	for _, w := range a.waiting {
		switch {
		case w.hint:
		case w.stored(): // it waits for the first round
			visit(&w.Alert, sendNothing)
		case w.muted:
			visit(&w.Alert, sendResolved)
		default:
			visit(&w.Alert, sendAll)
		}
	}
}

// evaluateAlerts moves the alerts on by the result of the rule's query, and returns the samples
// of ALERTS and ALERTS_FOR_STATE.
func (r *rule) evaluateAlerts(ctx context.Context, meter *roundMeter, result promql.Vector, h holding) (promql.Vector, error) {
	a, g, at := r.alerting, h.group, h.at
	if h.full != nil && r.name == ownDownAlert {
		result = withoutAbsence(result)
	}
	if len(result) == 0 && len(a.waiting) == 0 && a.machine.ActiveAlertsCount() == 0 {
		a.roundBytes = 0
		return nil, nil
	}
	var raw []labels.Labels
	if at.Before(a.warmUntil) && (g.pause != nil || g.tenant.hadOutage(ctx)) {
		raw = labelsOf(result)
	}
	meter.replaced = a.roundBytes
	annotations, err := a.expand(ctx, expansion{group: g, rule: r, meter: meter, alert: r.name, at: at, samples: result})
	if err = cmp.Or(ctx.Err(), err); err != nil {
		meter.cancel()
		return nil, err // a template may have failed for that, and changed the labels
	}
	if r.followsTargets() {
		result = r.yieldToKubernetes(ctx, h, result, annotations)
		result = r.followTargets(ctx, h, result, annotations)
		if raw != nil {
			raw = labelsOf(result)
		}
	}
	if err := g.grow(a.bytesWith(at, result, annotations)); err != nil {
		meter.cancel()
		return nil, err
	}
	a.roundBytes = meter.kept
	a.annotated = a.annotated || len(a.waiting) > 0 || len(h.gaps) > 0 || h.full != nil
	if len(a.waiting) > 0 || len(raw) > 0 || len(h.gaps) > 0 || h.full != nil {
		h.resumeFiring(annotations)
		result = r.holdBack(ctx, h, result, raw)
		h.keep(ctx, annotations)
		result = h.delay(result)
		if err := a.admit(ctx, at, result, annotations); err != nil {
			return nil, err
		}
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
	if a.annotated {
		h.annotate()
	}
	return a.waitingSamples(samples, at.Add(-g.offset)), nil
}

func labelsOf(result promql.Vector) (all []labels.Labels) {
	for _, s := range result {
		all = append(all, s.Metric)
	}
	return all
}

// expandedTogether is how many alerts share one run of a template. Each needs a map of its labels meanwhile.
const expandedTogether = 4096

// expand gives each sample of e the labels of its alert. It returns the annotations by the
// hash of these labels.
func (a *alerting) expand(ctx context.Context, e expansion) (map[uint64]labels.Labels, error) {
	result := e.samples
	ctx, cancel := context.WithTimeoutCause(ctx, templatesTimeMax, errTemplatesSlow)
	defer cancel()
	bytes := len(result) * (alertBytes + len(e.alert) + fixedBytes(a.labels) + fixedBytes(a.annotations))
	for _, s := range result {
		bytes += int(s.Metric.ByteSize())
	}
	e.keep(bytes)
	annotations := make(map[uint64]labels.Labels, len(result))
	for piece := range slices.Chunk(result, expandedTogether) {
		e.samples, e.data = piece, nil
		a.expandPiece(ctx, &e, annotations)
	}
	return annotations, e.err
}

// expandPiece adds to the annotations of expand, unless it fails with e.err.
func (a *alerting) expandPiece(ctx context.Context, e *expansion, annotations map[uint64]labels.Labels) {
	result := e.samples
	labelValues, annotationValues := e.fields(ctx, a.labels), e.fields(ctx, a.annotations)
	if e.err != nil {
		return
	}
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
}
