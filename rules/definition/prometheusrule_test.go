package definition

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

const operatorRules = `# Source: shop/templates/rules.yaml
---
apiVersion: v1
kind: Service
metadata: {name: shop}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: shop
  labels: &team {team: shop}
spec:
  groups:
  - name: general
    partial_response_strategy: warn
    limit: 10
    rules:
    - alert: Down
      expr: |
        up{job="shop"}
        == 0
      for: 5m
      labels:
        <<: *team
        page: true
      annotations: {summary: "{{ $labels.instance }} ist \\ \"weg\" ☠", empty: }
    - {record: one, expr: 1, labels: *team}
---
`

const sameRulesPlain = `groups:
- name: general
  limit: 10
  rules:
  - alert: Down
    expr: "up{job=\"shop\"}\n== 0\n"
    for: 5m
    labels: {team: shop, page: "true"}
    annotations: {summary: '{{ $labels.instance }} ist \ "weg" ☠', empty: }
  - {record: one, expr: "1", labels: {team: shop}}
`

func TestAPrometheusRuleMeansItsGroups(t *testing.T) {
	want := Parser{}.File("f", []byte(sameRulesPlain))
	for _, text := range []string{operatorRules, "\ufeff" + strings.ReplaceAll(operatorRules, "\n", "\r\n")} {
		if got := (Parser{}).File("f", []byte(text)); len(want.Groups) != 1 || !reflect.DeepEqual(got, want) {
			t.Errorf("got  %+v\nwant %+v", got, want)
		}
	}
}

func TestFilesOfKubernetesObjects(t *testing.T) {
	const spec = `"metadata": {"name": "b"}, "spec": {"groups": [{"name": "general", "catch_up": true, "rules": []}]}`
	const object = `{"kind": "PrometheusRule", ` + spec + `}`
	block := func(name string) string { return "kind: PrometheusRule\nspec:\n  groups: [{name: " + name + "}]\n" }
	for text, want := range map[string]string{
		operatorRules + object: "[general b/general] [] []",
		`{"kind": "List", "items": [{"kind": "Secret"}, ` + object + `]}`: "[general] [] []",
		`{"kind": "PrometheusRuleList", "items": [{` + spec + `}]}`:       "[general] [] []",
		"- " + object + "\n- " + object:                                   "[general b/general] [] []",
		"{kind: List, items: []}":                                         "[] [] []",
		"{kind: PrometheusRule, spec: {}}":                                "[] [] []",
		operatorRules + "{kind: VMRule, spec: {groups: []}}":              "[general] [] [line 29: the groups of a VMRule are ignored",
		"groups: [{name: first}]\n---\n" + object:                         "[first] [] [] line 2: a second YAML document",

		block("a") + block("b"):                                                                      `[a] [] [] line 4: the key "kind" is repeated from line 1`,
		block("a") + "---\nkind: Service\n" + block("b"):                                             `] line 6: the key "kind" is repeated from line 5`,
		block("a") + "spec: {groups: [{name: b}]}":                                                   `[a] [] [] line 4: the key "spec" is repeated`,
		"{kind: List, items: [" + object + "], items: [" + object + "]}":                             `[general] [] [] line 1: the key "items" is repeated`,
		block("a") + "---\n{kind: Service, metadata: {a: 1, a: 2}}":                                  "[a] [] [] <nil>",
		block("a") + "---\n{kind: CustomResourceDefinition, spec: {names: {kind: PrometheusRule}}}":  "[a] [] [] <nil>",
		block("a") + "---\n{kind: Template, objects: [" + object + "]}":                              "[a] [] [line 5: the rules inside a Template are ignored",
		block("a") + "---\n{kind: List, items: [{kind: List, items: [" + object + "]}]}":             "[a] [] [line 5: the rules inside a List are ignored",
		block("a") + "---\n" + `{kind: ConfigMap, data: {a.yml: "groups:\n- rules:\n  - expr: up"}}`: "the rules inside a ConfigMap",

		"kind: Service\n---\nkind: ConfigMap":                            "[] [the file has no PrometheusRule, only the kinds ConfigMap, Service]",
		"{kind: PrometheusRule, metadata: {name: a}, spec: {group: []}}": `[] [line 1: the PrometheusRule "a" needs a spec with the list groups`,
		"{kind: PrometheusRule, spec: {groups: [{name: a}, {name: a}]}}": `groupname: "a" is repeated`,
		operatorRules + "groups: []":                                     "[] [line 29: this part has no kind",
		operatorRules + "kind: [":                                        "[] [yaml: line 29",
		strings.Replace(operatorRules, "== 0", "== ", 1):                 `[] [19:`,
		strings.Replace(operatorRules, "for: 5m", "for: 5", 1):           `[] [line 22: for is "5"`,
		strings.Replace(operatorRules, "for: 5m", "four: 5m", 1):         "line 22: field four not found",
	} {
		f := Parser{}.File("f", []byte(text))
		var names []string
		for _, g := range f.Groups {
			names = append(names, g.Name)
		}
		if got := fmt.Sprint(names, f.Errors, f.Warnings, f.Ignored); !strings.Contains(got, want) {
			t.Errorf("%s\ngot  %s\nwant %s", text, got, want)
		}
	}
}

// FuzzPrometheusRule requires the same groups from a plain file and from the PrometheusRule around it.
func FuzzPrometheusRule(f *testing.F) {
	f.Add(sameRulesPlain)
	f.Add(operatorRules)
	f.Add("groups: &a [*a, {name: !!str 1, rules: ~}]")
	f.Fuzz(func(t *testing.T, text string) {
		plain := Parser{}.File("f", []byte(text))
		wrapped := Parser{}.File("f", []byte("kind: PrometheusRule\nspec:\n  "+strings.ReplaceAll(text, "\n", "\n  ")))
		if len(plain.Groups) > 0 && len(wrapped.Groups) > 0 && !reflect.DeepEqual(plain.Groups, wrapped.Groups) {
			t.Errorf("plain   %+v\nwrapped %+v", plain.Groups, wrapped.Groups)
		}
	})
}

func TestAnIgnoredPartCanBeOnlyAWarning(t *testing.T) {
	f := Parser{WarnOfIgnored: true}.File("f", []byte("groups: [{name: a}]\n---\ngroups: [{name: b}]"))
	if len(f.Groups) != 1 || len(f.Warnings) != 1 || Errors([]File{f}) != nil {
		t.Errorf("%+v", f)
	}
}

func TestGroupsOfOneNameTellTheirNamespace(t *testing.T) {
	const groups = "[{name: g, partial_response_strategy: warn, rules: [{alert: A, expr: up}]}]"
	object := func(namespace, groups string) string {
		return fmt.Sprintf("- {kind: PrometheusRule, metadata: {name: o, namespace: %q}, spec: {groups: %s}}\n", namespace, groups)
	}
	in := func(namespaces ...string) (text string) {
		for _, namespace := range namespaces {
			text += object(namespace, groups)
		}
		return text
	}
	for text, want := range map[string]string{
		in("a", "b", "c", "d"):      "g o/g c/o/g d/o/g",
		in("", "", "", ""):          "g o/g o/g/2 o/g/3",
		in("a", "a", "a", "a", "a"): "g o/g a/o/g a/o/g/2 a/o/g/3",
		object("a", "&all "+groups) + object("b", "*all") + object("c", "*all"):          "g o/g c/o/g",
		object("a", "[&one "+groups[1:]) + object("b", "[*one]") + object("c", "[*one]"): "g o/g c/o/g",
	} {
		f := Parser{}.File("f", []byte(text))
		var names []string
		for _, group := range f.Groups {
			if len(group.Rules) == 1 {
				names = append(names, group.Name)
			}
		}
		if got := strings.Join(names, " "); got != want || len(f.Errors) > 0 {
			t.Errorf("%s: %s %v, want %s", text, got, f.Errors, want)
		}
	}
	if f := (Parser{}).File("f", []byte(in("", "")+object("", "[{name: g}, {name: g}]"))); len(f.Errors) == 0 {
		t.Error("an object may repeat a name")
	}
}

func TestManyObjectsOfOneNameTakeLinearWork(t *testing.T) {
	for _, namespaces := range []int{1, 2000} {
		allocations := func(objects int) float64 {
			var text []byte
			for i := range objects {
				text = fmt.Appendf(text, "- {kind: PrometheusRule, metadata: {name: o, namespace: n%d}, spec: {groups: [{name: g}]}}\n", i%namespaces)
			}
			return testing.AllocsPerRun(1, func() {
				if f := (Parser{}).File("f", text); len(f.Groups) != objects {
					t.Fatal(len(f.Groups), f.Errors)
				}
			})
		}
		if few, many := allocations(200), allocations(2000); many > 12*few {
			t.Errorf("%d namespaces: %.0f allocations for 200 objects, and %.0f for 2,000", namespaces, few, many)
		}
	}
}
