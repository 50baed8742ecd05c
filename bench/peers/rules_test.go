package main

import (
	"net/http"
	"testing"
)

func TestRulesAreCountedOnce(t *testing.T) {
	const common = `process_cpu_seconds_total 2
prometheus_rule_group_rules{rule_group="a"} 5
prometheus_rule_evaluation_failures_total{rule_group="a"} 1
`
	const own = `varve_rules_group_rules{rule_group="a"} 5
varve_rules_evaluation_failures_total{rule_group="a"} 1
`
	for name, page := range map[string]string{"prometheus": common, "varve": common + own} {
		s, _ := fakeServer(t, name, page, http.StatusOK)
		e := evaluator{running: s}
		got, err := e.work(t.Context())
		if want := (ruleWork{seconds: 2, rules: 5, troubles: 1}); err != nil || got != want {
			t.Errorf("%s: got %+v and %v, want %+v", name, got, err, want)
		}
	}
}
