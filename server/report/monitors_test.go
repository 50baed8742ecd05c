package report

import (
	"context"
	"encoding/json"
	"slices"
	"testing"
)

func TestMonitorsAreListedAndOnlyARefusalWarns(t *testing.T) {
	responses := map[string]string{
		"/api/v1/targets?state=active": `{"activeTargets": []}`,
		"/api/v1/scrape_pools":         `{"scrapePools": ["idle/0", "half/0", "half/1"]}`,
		"/api/v1/targets/monitors": `{"watches": [{"kind": "PodMonitor", "state": "absent"}], "objects": [
			{"kind": "PrometheusRule", "namespace": "a", "name": "rules", "rules": 2},
			{"kind": "ServiceMonitor", "namespace": "a", "name": "idle", "jobs": [{"scrapePool": "idle/0", "reason": "no pods"}]},
			{"kind": "ServiceMonitor", "namespace": "a", "name": "half", "jobs": [{"scrapePool": "half/0", "targets": 2}, {"scrapePool": "half/1", "reason": "no port"}]},
			{"kind": "ServiceMonitor", "namespace": "a", "name": "bad", "refusal": "a field", "lastGoodInUse": true}]}`,
	}
	l := line{source: source{get: func(_ context.Context, path string, response any) error {
		return json.Unmarshal([]byte(`{"data": `+responses[path]+`}`), response)
	}}}
	l.targets(t.Context())
	var got []string
	for _, f := range l.found[1:] {
		got = append(got, f.Severity.String()+": "+f.Text)
		for _, d := range f.Details {
			got = append(got, d.Text)
		}
	}
	want := []string{
		"warning: 1 object of Kubernetes refused.",
		"ServiceMonitor a/bad: refused: a field; its last good version stays",
		"ok: 3 objects of Kubernetes in force, 2 with missing targets.",
		"ServiceMonitor a/idle: no pods",
		"ServiceMonitor a/half: 2 targets; no port",
		"PrometheusRule a/rules: 2 rules",
		"ok: The cluster has no CRD for PodMonitor.",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
