package rules

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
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
	origin
	labels    labels.Labels
	inputs    definition.Inputs
	recording *recording
	alerting  *alerting
	outcome
}

// recording is a rule that records a metric.
type recording struct {
	*promrules.RecordingRule
	namesakes *namesakes // nil: no other rule of the group records the metric
}

// outcome is what the last evaluation of a rule left.
type outcome struct {
	// written are the series to mark stale once they are missing.
	written     seriesList
	began       time.Time
	took        time.Duration
	samplesRead int64
	series      int
	err         error
	// failing says that the error of an earlier round was logged.
	failing bool
	// warnings are those of the rule's queries. The slice is never changed after its round.
	warnings []string
	// warned says that the warnings of an earlier round were logged.
	warned bool
	// inherited says that the rule continues another definition.
	inherited bool
	// lacksOwn says that the last round may have lacked series of this region.
	lacksOwn bool
	// ahead says that a recording has run ahead of its backlog. writtenInOrder is then what written was before.
	ahead          bool
	writtenInOrder *seriesList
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
		r := &rule{labels: d.RuleLabels(i), inputs: d.Inputs[i]}
		r.origin = origin{identity: identityOf(d, i), name: d.RuleName(i), query: r.inputs.Shown, dialect: r.inputs.ShownIn}
		r.id = ruleID(r.identity, repeats[r.identity])
		repeats[r.identity]++
		if text.Alert == "" {
			r.recording = &recording{RecordingRule: promrules.NewRecordingRule(r.name, noExpression, r.labels)}
		} else {
			r.alerting = newAlerting(text, r.labels, d.Bounded())
			r.fingerprint = fingerprint(r)
			r.inputs.Unnamed = r.inputs.Unnamed || r.alerting.queries()
		}
		list[i] = r
	}
	joinNamesakes(list)
	return list
}

// evaluate returns the samples that a rule writes for the round at a time.
func (g *Group) evaluate(ctx context.Context, rule int, at time.Time) (results, error) {
	r := g.rules[rule]
	before := g.tenant.env.Gaps.list()
	lookback, unwatched := g.sequence.watchInput(ctx, rule)
	answer, list, err := g.queryBetweenImports(ctx, rule, at, lookback)
	answer.Vector = slices.DeleteFunc(answer.Vector, r.inputs.OmitsSample)
	r.samplesRead, r.series, r.warnings = answer.SamplesRead, len(answer.Vector), nil
	r.lacksOwn = false
	r.warn(answer.Warnings)
	if g.sequence != nil {
		err = cmp.Or(g.sequence.awaitGaps(before, answer.Found...), err, unwatched)
	}
	if err != nil {
		return results{}, err
	}
	met, err := g.meetGaps(rule, at, list, answer.Found)
	if err != nil {
		return results{}, err
	}
	if r.alerting != nil {
		g.recall(ctx, r, at, met)
	}
	meter := &roundMeter{group: g}
	defer meter.end()
	if err := meter.borrow(r.workBytes(answer.Vector)); err != nil {
		return results{}, err
	}
	if r.alerting != nil {
		samples, err := r.evaluateAlerts(ctx, meter, answer.Vector, holding{g, rule, at, met, g.fullDisk(at, answer.Found)})
		samples = g.withoutGuesses(r, at, samples)
		found := newResults(samples, r.written)
		g.pin(max(found.series.bytes()-r.written.bytes(), 0)) // The alerts have moved on, so their series have to follow.
		return found, err
	}
	if strings.HasPrefix(r.name, collectorPrefix) {
		answer.Vector = nameCollectorHosts(answer.Vector)
	}
	samples, err := r.recording.Eval(ctx, g.offset, at, given(answer.Vector), nil, g.definition.Limit)
	r.warn(r.recording.namesakes.collisions(rule, at, samples))
	found := r.withhold(g, rule, samples, met)
	if err := cmp.Or(err, g.grow(r.written.bytes(), found.series.bytes())); err != nil {
		return results{}, err
	}
	return found, nil
}

// warningsMax bounds the warnings that a rule shows.
const warningsMax = 10

func (r *rule) warn(warnings []string) {
	for _, w := range warnings {
		if len(r.warnings) < warningsMax && !slices.Contains(r.warnings, w) {
			r.warnings = append(r.warnings, w)
		}
	}
}

// isNew reports whether the rule has no state yet, of its own or of a predecessor.
func (r *rule) isNew() bool { return r.began.IsZero() && !r.inherited }

// outputs returns the metrics that the rule writes.
func (r *rule) outputs() []string {
	if r.alerting != nil {
		return []string{alertsMetric, forStateMetric}
	}
	return []string{r.name}
}

// selector matches the rule's series of one of its outputs.
func (r *rule) selector(metric string) []*labels.Matcher {
	selector := []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, model.MetricNameLabel, metric)}
	if r.alerting != nil {
		selector = append(selector, labels.MustNewMatcher(labels.MatchEqual, labels.AlertName, r.name))
	}
	return selector
}
