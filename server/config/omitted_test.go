package config

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

const prometheusFile = `global:
  evaluation_interval: 15s
  rule_query_offset: 1m
  query_log_file: /var/log/queries
rule_files: [rules/*.yml]
alerting:
  alertmanagers:
  - mainframe_sd_configs: [{role: x}]
    static_configs: [{targets: ["127.0.0.1:9093"]}]
    basic_auth: {username: u, password: hidden-1}
scrape_configs:
- job_name: mixed
  <<: &shared
    konsul_sd_configs: [{server: x}]
  static_configs: [{targets: ["127.0.0.1:9100"]}]
- {job_name: merged, <<: [*shared]}
- {job_name: plain, mainframe_sd_configs: []}
remote_write: [{url: "http://127.0.0.1:1/", bearer_token: hidden-2}]
remote_read: [{url: "http://127.0.0.1:1/"}]
storage:
  path: /x
  tsdb: {out_of_order_time_window: 1h}
  exemplars: {}
runtime: {gogc: 50}
tracing: {endpoint: "127.0.0.1:1"}
otlp:
  promote_resource_attributes: [service.name]
  promote-scope: true
`

func TestPrometheusFileIsAcceptedAndOmissionsAreNamed(t *testing.T) {
	c, err := load(prometheusFile, nil, "--config.file=varve.yml")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, o := range c.Omitted() {
		got = append(got, fmt.Sprint(o.Line, " ", o.Name))
	}
	want := []string{
		"4 global.query_log_file", "8 alerting.alertmanagers[0]", "14 mixed", "16 merged", "19 remote_read",
		"22 storage.tsdb", "24 runtime", "25 tracing",
	}
	if !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
	if got := c.Omitted()[2].String(); got != `varve.yml:14: job "mixed": konsul_sd_configs is not a known kind of discovery (did you mean consul_sd_configs?)` {
		t.Error(got)
	}
	jobs := c.Scrape.Jobs
	if jobs.EvaluationInterval() != 15*time.Second || jobs.RuleQueryOffset() != time.Minute || c.Storage.Path != "/x" || !c.OTLP.ScopeLabels ||
		c.OTLP.Promote != "service.name" {
		t.Errorf("the rest is not in force:\n%s", c.YAML())
	}
	shown := c.YAML()
	for part, want := range map[string]bool{"127.0.0.1:9100": true, "127.0.0.1:9093": true, "rules/*.yml": true, "hidden-": false} {
		if strings.Contains(shown, part) != want {
			t.Errorf("%q shown: want %t in\n%s", part, want, shown)
		}
	}
	if seen := c.SeenBy(7).Omitted(); len(seen) > 0 {
		t.Errorf("another tenant sees %v", seen)
	}
	_, err = load(prometheusFile, nil, "--config.file=varve.yml", "--config.strict")
	if err == nil || strings.Count(err.Error(), "config.strict forbids") != len(want) {
		t.Errorf("strict: %v", err)
	}
	if after, _, err := c.Follow(Defaults()); err != nil || len(after.Omitted()) > 0 {
		t.Errorf("after a reload: %v, %v", after.Omitted(), err)
	}
}

func TestAMissingKindNamesTheTag(t *testing.T) {
	c, err := load("scrape_configs: [{job_name: pods, kubernetes_sd_configs: [{role: pod}]}]", nil, "--config.file=varve.yml")
	if err != nil {
		t.Fatal(err)
	}
	if named := strings.Contains(fmt.Sprint(c.Omitted()), "TAGS=sd_all"); named == slices.Contains(Discoveries(), "kubernetes_sd_configs") {
		t.Errorf("a build with %v leaves out %v", Discoveries(), c.Omitted())
	}
}

func TestJobFilesAreReadLikeTheMainFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "jobs.yml")
	for text, want := range map[string]string{
		"\ufeffscrape_configs:\r\n- job_name: b\r\n  mainframe_sd_configs: [{}]\r\n": "[a b] [" + path + `:3: job "b"`,
		"# nothing yet\n": "[a] []",
		"scrape_configs:\n- job_name: b\n  x_sd_configs: [{}]\n  sheme: http\n": path + `:4: unknown field "sheme"`,
		"scrape_configs: [{job_name: a}]":                                       path + ": found multiple",
		"scrape_configs: [null]":                                                path + ": empty or null",
		"scrape_configs:\n\t- x":                                                path + ":2: the line is indented with a tab",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := load("scrape_configs: [{job_name: a}]\nscrape_config_files: ['"+path+"']", nil, "--config.file=varve.yml")
		if got := fmt.Sprint(c.Scrape.Jobs.JobNames(), c.Omitted(), err); !strings.Contains(got, want) {
			t.Errorf("%q:\n got %s\nwant %s", text, got, want)
		}
	}
}

// FuzzPrune checks that one pass removes all that is left out.
func FuzzPrune(f *testing.F) {
	f.Add([]byte(prometheusFile))
	f.Add([]byte("scrape_configs: {a: b}\nalerting: [1]"))
	f.Fuzz(func(t *testing.T, text []byte) {
		document, err := readDocument("f", text)
		if err != nil {
			return
		}
		var first, second Scrape
		if document, err = first.prune("f", document); err != nil {
			return
		}
		if _, err := second.prune("f", document); err == nil && second.omitted != nil {
			t.Errorf("a second pass finds %v", second.omitted)
		}
	})
}

func TestKubePrometheusFile(t *testing.T) {
	file, err := os.ReadFile("../../ingest/scrape/discoveries/testdata/kube-prometheus.yml")
	if err != nil {
		t.Fatal(err)
	}
	c, err := load(string(file), nil, "--config.file=varve.yml")
	if err != nil {
		t.Fatal(err)
	}
	var sections []string
	for _, o := range c.Omitted() {
		if o.Tag == "" {
			sections = append(sections, o.Name)
		}
	}
	if !slices.Equal(sections, []string{"storage.tsdb"}) || len(c.Scrape.Jobs.JobNames()) != 1 {
		t.Errorf("jobs %q, left out %v", c.Scrape.Jobs.JobNames(), c.Omitted())
	}
}
