package blame

import (
	"os"
	"strings"
	"testing"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"go.yaml.in/yaml/v2"
)

// kept reports whether Prometheus keeps a series under the culprits' rules.
func kept(t *testing.T, culprits []Culprit, ls labels.Labels) bool {
	t.Helper()
	var rules []*relabel.Config
	for _, c := range culprits {
		rule := new(relabel.Config)
		if err := yaml.UnmarshalStrict([]byte(c.Rule()), rule); err != nil {
			t.Fatalf("%s: %v", c.Rule(), err)
		}
		if err := rule.Validate(model.UTF8Validation); err != nil {
			t.Fatalf("%s: %v", c.Rule(), err)
		}
		rules = append(rules, rule)
	}
	return relabel.ProcessBuilder(labels.NewBuilder(ls), rules...)
}

func TestRuleQuotesNames(t *testing.T) {
	for _, odd := range []string{"a.b", "it's", `"a\`, "a\nb", "a;b", "(a|b", "ü: {#}", "null"} {
		for _, c := range []Culprit{{Metric: odd, Job: odd}, {Label: odd, Job: odd}, {Label: "__name__", Prefix: odd, Job: odd}} {
			all := []Culprit{c}
			drops := !kept(t, all, labels.FromStrings("__name__", odd, "job", odd, odd, "1"))
			keepsJob := kept(t, all, labels.FromStrings("__name__", odd, "job", "axb", odd, "1"))
			keepsMetric := kept(t, all, labels.FromStrings("__name__", "axb", "job", odd))
			if !drops || !keepsJob || !keepsMetric || strings.Contains(c.Refusal(), "\n") {
				t.Errorf("%s: drops the culprit: %v, keeps other jobs: %v, and other metrics: %v", c.Refusal(), drops, keepsJob, keepsMetric)
			}
		}
	}
	if rule := (Culprit{Label: "__name__"}).Rule(); rule != "" {
		t.Errorf("%s drops all series", rule)
	}
}

func TestRefusalIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../docs/metrics/CARDINALITY.md")
	if err != nil {
		t.Fatal(err)
	}
	want := []string{Culprit{Metric: "requests_total", Label: "path", Job: "api", Harm: HarmDisk}.Refusal()}
	for harm := range harmWords {
		want = append(want, "`"+string(harm)+"`")
	}
	for _, text := range want {
		if !strings.Contains(string(page), text) {
			t.Errorf("the page lacks %s", text)
		}
	}
}
