package definition

import (
	"fmt"
	"strings"
	"testing"
)

func inputsIn(t *testing.T, d Dialects, group, expr string) Inputs {
	t.Helper()
	g, err := Parser{Dialects: d}.Group("n", fmt.Appendf(nil, "{name: %q, rules: [{alert: A, expr: %q}]}", group, expr))
	if err != nil {
		t.Fatal(err)
	}
	return g.Inputs[0]
}

func TestOnlyRulesThatTheDialectChangesAreMarked(t *testing.T) {
	for expr, differs := range map[string]bool{
		`rate(m[1m]) > 0`: true, `m / sum(m) > 0.6`: true, `max_over_time(m[1h:])`: true,
		`up == 0`: false, `a / b > 1`: false, `sum(a) / sum(b)`: false, `absent(m)`: false, `avg_over_time(m[5m])`: false,
		`increase(m[1m] anchored)`: false, `time() - max(m) > 60`: false, `m / on () group_left () sum(m)`: false,
		`rate(m)`: false, `rate_prometheus(m[1m])`: false, // These mean MetricsQL under both settings.
	} {
		queries, rules := inputsIn(t, Dialects{Queries: "metricsql"}, "g", expr), inputsIn(t, Dialects{Rules: "metricsql"}, "g", expr)
		if queries.DiffersAsQuery != differs || rules.DiffersAsQuery {
			t.Errorf("%s has the wrong mark: %+v, %+v", expr, queries, rules)
		}
		if (queries.Query != rules.Query) != differs || queries.Shown != rules.Shown {
			t.Errorf("%s has the wrong text: %+v, %+v", expr, queries, rules)
		}
	}
}

func TestBuiltInAlertsAlwaysMeanPromQL(t *testing.T) {
	for _, d := range []Dialects{{Rules: "metricsql"}, {Queries: "metricsql"}} {
		all := []Inputs{inputsIn(t, d, "builtin:HostDown", `rate(m[1m]) > 0`)}
		for _, f := range (Parser{Dialects: d}).Files([]string{HostAlerts, ServiceAlerts, KubernetesAlerts}) {
			if len(f.Groups) == 0 {
				t.Fatal(f.Errors)
			}
			for _, g := range f.Groups {
				all = append(all, g.Inputs...)
			}
		}
		for _, in := range all {
			marked := in.AsInVmalert || in.DiffersAsQuery
			if marked || in.Query != in.Shown || in.ShownIn != "promql" {
				t.Errorf("%+v: %+v", d, in)
			}
		}
	}
}

func TestWithoutADialectRulesArePromQL(t *testing.T) {
	for expr, want := range map[string]string{
		`rate(m)`:                               "set rules.dialect=metricsql",
		`metricsql_rate(m[10m], 60, 0, 300, 0)`: "unknown function",
	} {
		_, err := Parser{}.Group("n", fmt.Appendf(nil, "{name: g, rules: [{alert: A, expr: %q}]}", expr))
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", expr, err, want)
		}
	}
}
