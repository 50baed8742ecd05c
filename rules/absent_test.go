package rules

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	promrules "github.com/prometheus/prometheus/rules"

	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/series"
)

// TestAbsentHasPrometheussLabels names a label twice, in each order. Prometheus's index takes part
// in the result, so the reference has a real head.
func TestAbsentHasPrometheussLabels(t *testing.T) {
	matchers := []string{`a="x"`, `a=""`, `a!="y"`, `a!=""`, `a=~"x.*"`, `a=~"x|"`, `a!~"y.*"`, `a!~"y|"`}
	var queries, rules []string
	for _, first := range matchers {
		for _, second := range matchers {
			for _, form := range []string{`absent(m{%s,b="c",%s})`, `absent_over_time(m{%s,b="c",%s}[5m])`} {
				queries = append(queries, fmt.Sprintf(form, first, second))
				rules = append(rules, fmt.Sprintf("{alert: A%d, expr: '%s'}", len(rules), queries[len(rules)]))
			}
		}
	}
	n, at := newNode(t), time.Now()
	n.start()
	path := n.path("absent.rules")
	must(t, os.WriteFile(path, []byte("groups: [{name: g, rules: ["+strings.Join(rules, ",")+"]}]"), 0o600))
	ref, errs := newReference(t, path)
	if len(errs) > 0 {
		t.Fatal(errs)
	}
	ours := NewGroup(definition.Parser{}.Files([]string{path})[0].Groups[0], n, Settings{})
	ours.Evaluate(t.Context(), at)
	ref.groups[0].Eval(t.Context(), at)
	ask := promrules.EngineQueryFunc(promql.NewEngine(promql.EngineOpts{MaxSamples: 100, Timeout: time.Hour}), ref)
	for i, text := range queries {
		got, _, _, err := n.Query(t.Context(), series.DefaultTenant, text, at)
		must(t, err)
		want, err := ask(t.Context(), text, at)
		must(t, err)
		if !labels.Equal(got[0].Metric, want[0].Metric) {
			t.Errorf("the query %s gives %s, want %s", text, got[0].Metric, want[0].Metric)
		}
		own, theirs := ours.Status().Rules[i].Alerts[0].Labels, ref.groups[0].Rules()[i].(*promrules.AlertingRule).ActiveAlerts()[0].Labels
		if !labels.Equal(own, theirs) {
			t.Errorf("the rule %s gives %s, want %s", text, own, theirs)
		}
	}
}
