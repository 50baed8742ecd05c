package server

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/server/config"
)

// startAsPrometheus starts a node by Prometheus's flags and the file prometheus.yml of a folder.
func startAsPrometheus(t *testing.T, folder string, flags ...string) *testNode {
	p, err := config.ParsePrometheus(append(flags, "--config.file="+filepath.Join(folder, "prometheus.yml"),
		"--storage.tsdb.path="+t.TempDir(), "--web.listen-address=127.0.0.1:0", "--web.enable-lifecycle"))
	if err != nil {
		t.Fatal(err)
	}
	return openNode(t, func(c *config.Config, o *Options) {
		o.Prometheus = p
		o.Reload = func() (config.Config, error) {
			return p.Load(config.Sources{Env: []string{"VARVE_STORAGE_MEMORY=512MiB"}, ReadFile: os.ReadFile})
		}
		if *c, err = o.Reload(); err != nil {
			t.Fatal(err)
		}
	}, nil).serve().awaitReady()
}

func TestSubqueriesFollowTheEvaluationInterval(t *testing.T) {
	folder := t.TempDir()
	file := filepath.Join(folder, "prometheus.yml")
	putRuleFile(t, file, "{}")
	n := startAsPrometheus(t, folder)
	const count = "count_over_time(vector(1)[5m:])"
	for _, c := range []struct{ file, steps string }{{"{}", "5"}, {"global: {evaluation_interval: 15s}", "20"}} {
		putRuleFile(t, file, c.file)
		n.answered(200, "POST", "/-/reload", "")
		want := `"` + c.steps + `"]`
		n.get("/api/v1/query?query="+url.QueryEscape(count)).want(t, "an instant", 200, want)
		n.get("/api/v1/query_range?start=600&end=1200&step=60&query="+url.QueryEscape(count)).want(t, "a range", 200, want)
	}
}

func TestOTLPKeysFollowAReload(t *testing.T) {
	folder := t.TempDir()
	file := filepath.Join(folder, "prometheus.yml")
	putRuleFile(t, file, "{}")
	n := startAsPrometheus(t, folder, "--web.enable-otlp-receiver")
	const body = `{"resourceMetrics":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"s%d"}},
		{"key":"a..b","value":{"stringValue":"1"}},{"key":"_c","value":{"stringValue":"2"}},{"key":"d","value":{"stringValue":"3"}}]},
		"scopeMetrics":[{"metrics":[{"name":"m","gauge":{"dataPoints":[{"timeUnixNano":"%d","asInt":"1"}]}}]}]}]}`
	for i, c := range []struct{ section, want string }{
		{"", `{"__name__":"m","job":"s0"}`},
		{"promote_all_resource_attributes: true, ignore_resource_attributes: [d, service.name]", `{"__name__":"m","a__b":"1","job":"s1","key_c":"2"}`},
		{"promote_resource_attributes: [_c], label_name_underscore_sanitization: false", `{"__name__":"m","_c":"2","job":"s2"}`},
		{"promote_resource_attributes: [a..b], label_name_preserve_multiple_underscores: false", `{"__name__":"m","a_b":"1","job":"s3"}`},
		{"keep_identifying_resource_attributes: true", `"service_name":"s4"`},
	} {
		putRuleFile(t, file, "otlp: {"+c.section+"}")
		n.answered(200, "POST", "/-/reload", "")
		n.do("POST", "/api/v1/otlp/v1/metrics", fmt.Sprintf(body, i, time.Now().UnixNano()), "Content-Type", "application/json").
			want(t, "the write", 200, "")
		n.get("/api/v1/series?match[]="+url.QueryEscape(fmt.Sprintf(`{job="s%d"}`, i))).want(t, c.section, 200, c.want)
		if omitted := n.Config().Omitted(); len(omitted) > 0 {
			t.Errorf("left out: %v", omitted)
		}
	}
}

// TestMetricsOfPrometheusAlerts looks for what the alerts of Prometheus's mixin read.
func TestMetricsOfPrometheusAlerts(t *testing.T) {
	folder := t.TempDir()
	putRuleFile(t, filepath.Join(folder, "prometheus.yml"), "global: {evaluation_interval: 50ms}\nrule_files: ['*.rules']")
	putRuleFile(t, filepath.Join(folder, "broken.rules"), "groups: [")
	failing := filepath.Join(folder, "failing.rules")
	putRuleFile(t, failing, `groups: [{name: g, rules: [{record: a, expr: 'label_replace(vector(1), "a", "1", "", "") or vector(1)', labels: {a: b}}]}]`)
	n := startAsPrometheus(t, folder)
	inForce := func(value string) {
		t.Helper()
		metrics := n.get("/metrics")
		metrics.want(t, "Prometheus's gauge", 200, "\nprometheus_config_last_reload_successful "+value)
		metrics.want(t, "Varve's gauge", 200, "\nvarve_server_last_reload_successful "+value)
	}
	inForce("0")
	putRuleFile(t, filepath.Join(folder, "broken.rules"), "groups: []")
	n.answered(200, "POST", "/-/reload", "")
	inForce("1")
	putRuleFile(t, filepath.Join(folder, "prometheus.yml"), "global: [")
	n.answered(500, "POST", "/-/reload", "")
	inForce("0")

	group := fmt.Sprintf("{rule_group=%q} ", failing+";g")
	await(t, func() bool {
		_, value, found := strings.Cut(n.get("/metrics").body, "\nprometheus_rule_evaluation_failures_total"+group)
		return found && value[0] != '0'
	})
	metrics := n.get("/metrics")
	for _, line := range []string{
		"rule_group_iterations_missed_total" + group, "rule_group_rules" + group + "1", "engine_queries 0", "engine_queries_concurrent_max 20",
		`tsdb_head_samples_appended_total{type="float"} 0`, "tsdb_compactions_failed_total 0",
	} {
		metrics.want(t, line, 200, "\nprometheus_"+line)
	}
}

func TestEmptyRuleFoldersAreExpectedUnderTheOperator(t *testing.T) {
	folder := t.TempDir()
	for _, name := range []string{"mounted/..data", "misnamed/rules.yml"} {
		if err := os.MkdirAll(filepath.Join(folder, name), 0o750); err != nil {
			t.Fatal(err)
		}
	}
	putRuleFile(t, filepath.Join(folder, "prometheus.yml"), "rule_files: [mounted/*.yaml, misnamed/*.yaml, missing/*.yaml]")
	log := startAsPrometheus(t, folder).log.String()
	for name, want := range map[string]bool{"mounted": false, "misnamed": true, "missing": true} {
		if strings.Contains(log, filepath.Join(name, "*.yaml")) != want {
			t.Errorf("a warning about %s: want %t in\n%s", name, want, log)
		}
	}
}

func TestFeatureFlagsOfPromQL(t *testing.T) {
	folder := t.TempDir()
	const filled = `label_replace(vector(1), "a", "b", "", "") + fill_right(2) vector(5)`
	putRuleFile(t, filepath.Join(folder, "prometheus.yml"), "rule_files: [rules.yml]\nconfig: {strict: true}")
	putRuleFile(t, filepath.Join(folder, "rules.yml"), "groups: [{name: g, rules: [{record: a, expr: '"+filled+"'}]}]")
	n := startAsPrometheus(t, folder, "--enable-feature=promql-binop-fill-modifiers,promql-duration-expr,promql-extended-range-selectors")
	n.answered(200, "POST", "/-/reload", "")
	for text, want := range map[string]string{filled: `"3"]`, "count_over_time(vector(1)[2*1m:])": `"2"]`, "rate(a[1m] anchored)": "success"} {
		n.get("/api/v1/query?query="+url.QueryEscape(text)).want(t, text, 200, want)
	}
	if omitted := n.Config().Omitted(); len(omitted) > 0 {
		t.Errorf("left out: %v", omitted)
	}
}
