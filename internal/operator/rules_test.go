package operator

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/template"
)

func TestAlertWithoutNamespaceGetsTheObjects(t *testing.T) {
	for _, c := range []struct {
		group, rule string
		series      map[string]string
		want        string
	}{
		{"", "", nil, "shop"},
		{"", "", map[string]string{"namespace": "bank"}, "bank"},
		{"", "namespace: ''", nil, "shop"},
		{"", "namespace: bank", map[string]string{"namespace": "other"}, "bank"},
		{"namespace: bank", "", nil, "bank"},
		{"namespace: bank", "namespace: ''", nil, "shop"},
		{"", "namespace: '{{ $labels.exported_namespace }}'", map[string]string{"exported_namespace": "bank"}, "bank"},
		{"", "namespace: '{{ $labels.exported_namespace }}'", nil, "shop"},
	} {
		spec := fmt.Sprintf("groups: [{name: a, labels: {%s}, rules: [{alert: A, expr: up, labels: {%s}}]}]", c.group, c.rule)
		group := parseRules(t, accept(t, PrometheusRule, spec, confined).RuleFile)[0]
		text, isSet := group.Rules[0].Labels["namespace"]
		if !isSet {
			text = group.Labels["namespace"]
		}
		data := template.AlertTemplateData(c.series, nil, "", promql.Sample{})
		got, err := template.NewTemplateExpander(context.Background(), "{{$labels := .Labels}}"+text, "a", data, 0, nil, nil, nil).Expand()
		if err != nil || got != c.want {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

func TestOtherRulesKeepTheirLabels(t *testing.T) {
	for rule, policy := range map[string]Policy{"record: a": confined, "alert: A": trusted} {
		group := parseRules(t, accept(t, PrometheusRule, "groups: [{name: a, rules: [{expr: up, "+rule+"}]}]", policy).RuleFile)[0]
		if len(group.Labels)+len(group.Rules[0].Labels) > 0 {
			t.Errorf("%s got labels: %+v", rule, group)
		}
	}
}

func TestRefusesRulesByTheirField(t *testing.T) {
	for groups, field := range map[string]string{
		"{rules: []}":               "spec.groups[0].name",
		"{name: a}, {name: a}":      "spec.groups[1].name",
		"{name: a, catch_up: true}": "spec.groups[0].catch_up",

		"{name: a, rules: [{alert: A, expr: up, for: soon}]}":            "spec.groups[0].rules[0].for",
		"{name: a, rules: [{alert: A, expr: up, labels: {page: true}}]}": "spec.groups[0].rules[0].labels.page",
	} {
		wantRefusal(t, PrometheusRule, "groups: ["+groups+"]", confined, field)
	}
}

func TestRuleFileKeepsEachText(t *testing.T) {
	for _, text := range []string{" a\n\tb \n", "\x00\x1b\x7f\u0085\u009f\u2028\ufeff\uffff", `\u0041 "/' <&> 🔥`, "null", "kind: x"} {
		quoted, _ := json.Marshal(text)
		spec := fmt.Appendf(nil, `{"metadata": {"namespace": "shop", "name": "web"},
			"spec": {"groups": [{"name": %s, "rules": [{"alert": "A", "expr": "up", "annotations": {%[1]s: %[1]s}}]}]}}`, quoted)
		result, err := Translate(PrometheusRule, spec, confined)
		if err != nil {
			t.Fatal(err)
		}
		if group := parseRules(t, result.RuleFile)[0]; group.Name != text || group.Rules[0].Annotations[text] != text {
			t.Errorf("%q became %+v", text, group)
		}
	}
}
