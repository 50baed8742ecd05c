package rules

import (
	"context"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	promrules "github.com/prometheus/prometheus/rules"

	"github.com/varve-db/varve/rules/definition"
)

// The metrics that alerting rules write.
const (
	alertsMetric   = "ALERTS"
	forStateMetric = "ALERTS_FOR_STATE"
)

// rule is one rule of a group. It has either recording or alerting.
type rule struct {
	// id stays the same while name and labels do, so a changed expression keeps its state.
	id        uint64
	name      string
	labels    labels.Labels
	inputs    definition.Inputs
	recording *promrules.RecordingRule
	alerting  *alerting
	outcome
}

// outcome is what the last evaluation of a rule left.
type outcome struct {
	// written are the series to mark stale once they are missing. The slice is never changed.
	written     []labels.Labels
	began       time.Time
	took        time.Duration
	samplesRead int64
	series      int
	err         error
	// failing says that the error of an earlier round was logged.
	failing bool
}

// Prometheus's rules get the result of the query from given. They print their expression twice
// at each evaluation, so they get the shortest one.
var noExpression = &parser.NumberLiteral{}

func given(result promql.Vector) promrules.QueryFunc {
	return func(context.Context, string, time.Time) (promql.Vector, error) { return result, nil }
}

func newRules(d *definition.Group) []*rule {
	list := make([]*rule, len(d.Rules))
	repeats := map[string]int{}
	for i, text := range d.Rules {
		r := &rule{name: d.RuleName(i), labels: d.RuleLabels(i), inputs: d.Inputs[i]}
		identity := text.Record + "\xff" + text.Alert
		r.labels.Range(func(l labels.Label) { identity += "\xff" + l.Name + "\xff" + l.Value })
		r.id = xxhash.Sum64String(identity + "\xff" + strconv.Itoa(repeats[identity]))
		repeats[identity]++
		if text.Alert == "" {
			r.recording = promrules.NewRecordingRule(r.name, noExpression, r.labels)
		} else {
			r.alerting = newAlerting(text, r.labels, d.Stored)
			r.inputs.Unnamed = r.inputs.Unnamed || r.alerting.queries()
		}
		list[i] = r
	}
	return list
}

// evaluate returns the samples that the rule writes for the round at a time.
func (r *rule) evaluate(ctx context.Context, g *Group, at time.Time) (promql.Vector, error) {
	result, read, err := g.tenant.query(ctx, r.inputs.Query, at.Add(-g.offset))
	r.samplesRead, r.series = read, len(result)
	switch {
	case err != nil:
		return nil, err
	case r.recording != nil:
		return r.recording.Eval(ctx, g.offset, at, given(result), nil, g.definition.Limit)
	}
	return r.alerting.evaluate(ctx, g, at, result)
}

// outputs returns the metrics that the rule writes.
func (r *rule) outputs() []string {
	if r.alerting != nil {
		return []string{alertsMetric, forStateMetric}
	}
	return []string{r.name}
}
