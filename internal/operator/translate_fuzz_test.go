package operator

import (
	"errors"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"go.yaml.in/yaml/v3"
)

// FuzzTranslate checks that any input is refused, or gives a readable rule file or jobs that stay confined.
func FuzzTranslate(f *testing.F) {
	o := loadOracle(f)
	for _, c := range o.Cases[:60] {
		f.Add(string(c.Kind), []byte(c.Object))
	}
	f.Fuzz(func(t *testing.T, kind string, text []byte) {
		result, err := Translate(Kind(kind), text, confined)
		if err != nil {
			if _, ok := errors.AsType[*Refusal](err); !ok || result != nil {
				t.Fatalf("got %v beside the error %#v", result, err)
			}
			return
		}
		if err := yaml.Unmarshal(result.RuleFile, new(any)); err != nil {
			t.Fatalf("%s: %v", result.RuleFile, err)
		}
		inNamespace := `namespace="` + result.Namespace + `"`
		for _, job := range result.Jobs {
			client := job.Config.HTTPClientConfig
			if client.FollowRedirects || client.Authorization != nil || client.TLSConfig.CAFile != "" {
				t.Fatalf("the client is %+v", client)
			}
			if len(job.Discoveries) != 1 || job.Discoveries[0].Namespace != result.Namespace {
				t.Fatalf("the discoveries are %+v", job.Discoveries)
			}
			series := relabelSeries(job.Config, labels.FromStrings("__name__", "a", "namespace", "other"))
			if series != "dropped" && !strings.Contains(series, inNamespace) {
				t.Fatalf("a series becomes %s", series)
			}
			groups := o.groupsOf(job)
			targets := describeTargets(job.Config, groups, job.Guard(groups))
			for _, target := range targets {
				if !strings.Contains(target, "://198.51.100.") || !strings.Contains(target, inNamespace) {
					t.Fatalf("a target is %s", target)
				}
			}
			if why := job.Explain(groups); (why == "") != (len(targets) > 0) {
				t.Fatalf("%d targets have the explanation %q", len(targets), why)
			}
		}
	})
}
