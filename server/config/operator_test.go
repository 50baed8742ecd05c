package config

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// TestOperatorConfiguration only parses: it starts no discovery.
func TestOperatorConfiguration(t *testing.T) {
	c, err := Load(Sources{Args: []string{"--config.file=testdata/operator.yml"}, ReadFile: os.ReadFile})
	if err != nil {
		t.Fatal(err)
	}
	var sections []string
	tagged, wantTagged := 0, 14 // all jobs but the probe, and the Alertmanagers
	if slices.Contains(Discoveries(), "kubernetes_sd_configs") {
		wantTagged = 0
	}
	for _, o := range c.Omitted() {
		if o.Tag == "" {
			sections = append(sections, o.Name)
		} else {
			tagged++
		}
	}
	want := []string{"global.query_log_file", "runtime", "storage.tsdb", "storage.exemplars"}
	if jobs := c.Scrape.Jobs; !slices.Equal(sections, want) || tagged != wantTagged || len(jobs.JobNames()) != 14 || len(jobs.RuleFiles()) != 2 {
		t.Errorf("jobs %q, left out %v", jobs.JobNames(), c.Omitted())
	}
	shown := c.YAML()
	for text, want := range map[string]bool{"regex: 0;|.+;.+": true, "replacement: ${1}": true, `replacement: ""`: true, "/metrics/cadvisor": true, "hidden-": false} {
		if strings.Contains(shown, text) != want {
			t.Errorf("%q shown: want %t", text, want)
		}
	}
}
