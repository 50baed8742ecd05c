package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestKeysOfVmagent(t *testing.T) {
	for line, want := range map[string]string{
		"max_scrape_size: 64MiB":                      "<nil> [varve.yml:3: scrape_configs.max_scrape_size: use body_size_limit",
		"series_limit: 5":                             `varve.yml:3: unknown field "series_limit"; for vmagent's key, use sample_limit`,
		"relabel_configs: [{if: 'up', action: drop}]": "use source_labels and regex",
		"metrics_path: /%{APP}/metrics":               "<nil> [] [varve.yml: line 3 has text of the form %{NAME},",
		"metrics_path: /a%20b # %{APP}":               "<nil> [] []",
	} {
		c, err := load("scrape_configs:\n- job_name: a\n  "+line, nil, "--config.file=varve.yml")
		if got := fmt.Sprint(err, c.Omitted(), c.Placeholders()); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
}
