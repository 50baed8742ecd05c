package metricsql

import (
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/internal/metricsql/native"
)

var promQL = native.NewParser(parser.Options{EnableExperimentalFunctions: true})

// advice returns the two forms that the error of a query gives.
func advice(t *testing.T, query string) (from, to string) {
	t.Helper()
	_, err := promQL.ParseExpr(query)
	if err == nil {
		t.Fatalf("%s is PromQL", query)
	}
	explained := Explain(query, err, promQL.ParseExpr)
	if !errors.As(explained, new(parser.ParseErrors)) || !strings.HasPrefix(explained.Error(), err.Error()) {
		t.Errorf("%s: %v has lost the parser's error", query, explained)
	}
	forms := regexp.MustCompile("(?:MetricsQL's|add a range:) `(.+)` is written `(.+)` in PromQL(?:;|$)").FindStringSubmatch(explained.Error())
	if forms == nil {
		return "", ""
	}
	if _, err := promQL.ParseExpr(forms[2]); err != nil {
		t.Errorf("%s: the advice %s is no PromQL: %v", query, forms[2], err)
	}
	return forms[1], forms[2]
}

func TestErrorsGiveThePromQL(t *testing.T) {
	for query, want := range map[string]string{
		`sum(rate(x[5m])) by (job) default 0`:                   `q or vector(0)`,
		`(a DEFAULT 1) + b`:                                     `q or vector(0)`,
		"# all\n with (f(x) = x + 1, g = {a=\"b\"}) f(up{g})":   `(a + b) / c`,
		`sum(rate({job="a"}[1m]) keep_metric_names)`:            `label_replace(abs(m)`,
		`bottomk_last(5, x) by (job)`:                           `q and bottomk(3, last_over_time(`,
		`topk_median(5, x, "other")`:                            `q and topk(3, quantile_over_time(0.5`,
		`max(rollup_deriv(x[1h]))`:                              `max_over_time(deriv(`,
		`rollup_increase(x[1h])`:                                `max_over_time(idelta(`,
		`rollup_candlestick(x[1h])`:                             `max_over_time(m[5m])`,
		`label_set(time(), "a", "b")`:                           `label_replace(q,`,
		`sum(increase(x{a="b"}))`:                               `increase(m[5m])`,
		`quantile_over_time(0.5, x)`:                            `quantile_over_time(0.9, m[5m])`,
		`sum(up{namespace="default", a="keep_metric_names"}) b`: ``,
		`rollups(x)`:   ``,
		`without (a)(`: ``,
	} {
		if _, got := advice(t, query); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s: the advice is %q, want %q", query, got, want)
		}
	}
}

func TestTheManualSaysWhatErrorsSay(t *testing.T) {
	page, err := os.ReadFile("../../docs/metrics/FROM-VICTORIAMETRICS.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "### Without the dialect")
	rows := regexp.MustCompile("(?m)^\\| `(.+)` \\| `(.+)` \\|").FindAllStringSubmatch(section, -1)
	if len(rows) < 7 {
		t.Errorf("the manual lists %d forms", len(rows))
	}
	for _, row := range rows {
		if from, to := advice(t, row[1]); from != row[1] || to != row[2] {
			t.Errorf("the manual has %s, and the error gives %s for %s", row[0], to, from)
		}
	}
}

func TestMistakesThatAreNoMetricsQL(t *testing.T) {
	for query, want := range map[string]string{
		`rate(x{a="$b"}[$__rate_interval])`: "`$__rate_interval` is a variable of Grafana: write `$__window`",
		`rate(x[$__window])`:                "only the web UI",
		`x{instance=$instance}`:             "write `\"$instance\"`",
		`x{a="b", c != ${d}}`:               "write `\"$d\"`",
		`x{a=~$b}`:                          "needs quotes",
		`x{a="b"} != $limit`:                "replace it with its value",
		`x >= $limit`:                       "replace it with its value",
		`topk(${n}, x)`:                     "`${n}` is a variable",
		`sum by ([[label]]) (x)`:            "`[[label]]` is a variable",
		`rate(x{a="$b"}) # $c`:              "add a range",
	} {
		_, err := promQL.ParseExpr(query)
		if got := Explain(query, err, promQL.ParseExpr).Error(); !strings.Contains(got, want) || strings.Contains(got, "MetricsQL's") {
			t.Errorf("%s: %s", query, got)
		}
	}
}
