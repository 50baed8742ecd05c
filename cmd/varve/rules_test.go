package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func ruleFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "rules.yml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// wantRules runs varve rules and checks its exit code and a part of its output.
func wantRules(t *testing.T, code int, text string, args ...string) {
	t.Helper()
	got, stdout, stderr := ask(t, append([]string{"rules"}, args...)...)
	if got != code || !strings.Contains(stdout+stderr, text) {
		t.Errorf("%v: exit code %d, want %d and %q:\n%s%s", args, got, code, text, stdout, stderr)
	}
}

// TestPromtoolsTestFiles wants promtool's verdict on its own files, and failures for its reasons.
//
//test:unraced
func TestPromtoolsTestFiles(t *testing.T) {
	module, err := exec.CommandContext(t.Context(), "go", "list", "-m", "-f", "{{.Dir}}", "github.com/prometheus/prometheus").Output()
	if err != nil {
		t.Fatal(err)
	}
	path := func(name string) string {
		return filepath.Join(strings.TrimSpace(string(module)), "cmd", "promtool", "testdata", name+".yml")
	}
	for _, name := range []string{
		"unittest", "long-period", "at-modifier-test", "negative-offset-test", "experimental-functions-test", "no-test-group-interval", "start-time-test",
	} {
		wantRules(t, 0, ": ok (tests: ", "test", path(name))
	}
	for name, reason := range map[string]string{
		"bad-input-series": "input series", "bad-promql": "many-to-many", "bad-rules-syntax-test": "could not parse expression",
		"bad-rules-error-test": "rule joined: found duplicate", "failing": "results differ", "rules_run_extrafields": "not found",
		"rules_run_no_fuzzy": "results differ",
	} {
		wantRules(t, 1, reason, "test", path(name))
	}
	for _, name := range []string{"rules_run", "rules_run_fuzzy"} {
		wantRules(t, 0, "ok (tests: 1)", "test", "--run=correct", path(name))
		wantRules(t, 1, "results differ", "test", "--run=wrong", path(name))
	}
	wantRules(t, 0, "ok (tests: 1)", "test", "--ignore-unknown-fields", path("rules_run_extrafields"))
	wantRules(t, 1, "--ignore-unknown-fields", "check", path("rules_extrafields"))
	wantRules(t, 1, "--ignore-unknown-fields", "test", path("rules_run_extrafields"))
	wantRules(t, 0, ": ok", "check", "--ignore-unknown-fields", path("rules_extrafields"))
	wantRules(t, 0, "rules: 5", "check", path("rules"))
	wantRules(t, 1, "error", "check", path("rules-bad"))
	wantRules(t, 0, "same name and labels", "check", path("prometheus-rules.lint"))
	wantRules(t, 1, "--strict", "check", "--strict", path("prometheus-rules.lint"))
}

func TestCheckConfigWarnsOfAPatternWithoutRuleFiles(t *testing.T) {
	code, stdout, stderr := ask(t, "check-config", ruleFile(t, "rule_files: ['*.rules']"))
	if code != 0 || !strings.Contains(stdout+stderr, "*.rules: warning: no rule file matches") {
		t.Errorf("exit code %d:\n%s%s", code, stdout, stderr)
	}
}

//test:unraced
func TestShippedAlerts(t *testing.T) {
	wantRules(t, 0, "ok (tests: 22)", "test", "testdata/alerts_test.yml")
}

func TestRulesCommandsNeedFiles(t *testing.T) {
	for _, command := range []string{"check", "test", "backfill"} {
		wantRules(t, 2, "at least one file", command)
		wantRules(t, 1, "no file matches", command, filepath.Join(t.TempDir(), "*.yml"))
	}
	wantRules(t, 1, "does not exist", "test", ruleFile(t, "rule_files: [absent.yml]"))
	wantRules(t, 2, "needs --start", "backfill", ruleFile(t, ""))
	wantRules(t, 1, "no recording rules", "backfill", "--start=-1h", ruleFile(t, ""))
	wantRules(t, 1, "uses end()", "backfill", "--start=-1h", ruleFile(t, "groups: [{name: g, rules: [{record: r, expr: up @ end()}]}]"))
}

// TestBackfill has a rule that reads a later one, and a series that ends between two queries.
func TestBackfill(t *testing.T) {
	url := serveVarve(t)
	start := time.Now().Add(-20 * time.Hour).Truncate(time.Hour)
	minute := func(n int) int64 { return start.Add(time.Duration(n) * time.Minute).UnixMilli() }
	input := fmt.Sprintf(`{"metric":{"__name__":"load","host":"a"},"values":[1,2,null,3,null],"timestamps":[%d,%d,%d,%d,%d]}`+"\n",
		minute(718), minute(719), minute(720), minute(730), minute(731))
	if _, err := importInto(t, input, "--url="+url, "jsonl", "-"); err != nil {
		t.Fatal(err)
	}
	file := ruleFile(t, `groups:
- {name: second, labels: {team: x}, rules: [{record: result, expr: double + 1}, {alert: Skipped, expr: load}]}
- {name: first, rules: [{record: double, expr: load * 2}]}`)
	want := strings.NewReplacer(`"load","host":"a"`, `"result","host":"a","team":"x"`, "1,2,null,3", "3,5,null,7").Replace(input)
	for _, from := range []time.Time{start, start.Add(-77 * time.Second)} {
		wantRules(t, 0, "2 recording rules", "backfill", "--url="+url, "--start="+from.Format(time.RFC3339), file)
		if got, _, err := exportFrom(t, "--url="+url, `--match={__name__=~"result|ALERTS"}`); err != nil || got != want {
			t.Errorf("got  %s (%v)\nwant %s", got, err, want)
		}
	}
	colliding := ruleFile(t, `groups: [{name: g, rules: [{record: r, expr: '{__name__=~"load|double"}'}]}]`)
	wantRules(t, 1, "two results become", "backfill", "--url="+url, "--start=-1d", colliding)
}

func TestRulesCommandsNameInvisibleMistakes(t *testing.T) {
	for text, want := range map[string]string{
		"groups:\n\t- name: g": "line 2: the line is indented with a tab", "```yaml\ngroups: []\n```": "code fence",
		"groups:\n- name:\u00a0g\n  rules: []": "line 2: the line has a non-breaking space",
	} {
		wantRules(t, 1, want, "check", ruleFile(t, text))
		wantRules(t, 1, want, "test", ruleFile(t, text))
	}
}

func TestBackfillTellsOfRoundsAboveTheLimit(t *testing.T) {
	file := ruleFile(t, `groups: [{name: g, limit: 1, rules: [{record: r, expr: 'vector(1) or label_replace(vector(2), "a", "b", "", "")'}]}]`)
	wantRules(t, 0, "rule r exceeds its group's limit of 1, first with 2 series", "backfill", "--url="+serveVarve(t), "--start=-5m", file)
}

func TestRulesCommandsEnableFeatures(t *testing.T) {
	rules := ruleFile(t, "groups: [{name: g, rules: [{record: r, expr: 'vector(1) + fill(2) missing'}]}]")
	tests := ruleFile(t, fmt.Sprintf("{rule_files: [%q], tests: [{promql_expr_test: [{expr: r, exp_samples: [{labels: r, value: 3}]}]}]}", rules))
	for command, path := range map[string]string{"check": rules, "test": tests} {
		wantRules(t, 1, "fill", command, path)
		wantRules(t, 0, ": ok", command, "--enable-feature=promql-duration-expr,promql-binop-fill-modifiers", path)
		wantRules(t, 2, "is none of", command, "--enable-feature=fill", path)
	}
}

func TestRulesInMetricsQL(t *testing.T) {
	rules := ruleFile(t, "groups: [{name: g, rules: [{record: r, expr: m default 3}]}]")
	check := "{promql_expr_test: [{expr: r, exp_samples: [{labels: r, value: 3}]}]}"
	tests := ruleFile(t, fmt.Sprintf("{rule_files: [%q], tests: [%s]}", rules, check))
	for command, path := range map[string]string{"check": rules, "test": tests} {
		wantRules(t, 1, "default", command, path)
		wantRules(t, 0, ": ok", command, "--enable-feature=metricsql", path)
	}
}

func TestRulesWithTheMeaningOfVmalert(t *testing.T) {
	rules := ruleFile(t, "groups: [{name: g, rules: [{record: r, expr: 'rate(m[1m])'}]}]")
	wantRules(t, 0, `note: group "g", rule 1, "r": the rule is read as PromQL`, "check", "--strict", "--enable-feature=metricsql", rules)
	const check = `{input_series: [{series: m, values: 0+60x5}],
  promql_expr_test: [{expr: 'r + rate(m[1m])', eval_time: 5m, exp_samples: [{labels: '{}', value: 2}]}]}`
	tests := ruleFile(t, fmt.Sprintf("{rule_files: [%q], tests: [%s]}", rules, check))
	wantRules(t, 1, "failed", "test", "--enable-feature=metricsql", tests)
	wantRules(t, 0, ": ok", "test", "--dialect=metricsql", tests)
}
