package metricsql

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // The queries name time zones.

	mql "github.com/VictoriaMetrics/metricsql"
)

var anHour = Times{Range: true, Start: time.Unix(3607, 0), End: time.Unix(7200, 0), Step: time.Minute}

func TestPromQLKeepsItsText(t *testing.T) {
	for _, query := range []string{
		`sum by (a) (deriv(m{b=~"c.*"}[5m])) > -1 # why`, `histogram_count(m)`, `rate(m[1m] smoothed)`, `max_over_time(m[1h:1m])`,
		`histogram_quantiles(m, "q", 0.5)`, `absent(m{a="b"})`, `abs(a / b) > 1`, `sum(a / 2)`, `metricsql_rate(m[10m], 60, 0, 300, 0)`,
	} {
		if got, err := Translate(query, anHour, promQL.ParseExpr); got != query {
			t.Errorf("%s: %s, %v", query, got, err)
		}
	}
	for rule, want := range map[string]string{`increase(m[1m])`: `increase(m[1m])`, `increase(m)`: `metricsql_increase(m[10m], 300, 0, 300, 0)`} {
		if got, err := Parser(MetricsQL, promQL.ParseExpr)(rule); err != nil || got.String() != want {
			t.Errorf("the rule %s: %v, %v", rule, got, err)
		}
	}
}

func TestNowAndZonesNeedNoTimeInARule(t *testing.T) {
	if got, err := Translate(`now() - m`, Times{Now: time.Unix(77, 0)}, promQL.ParseExpr); got != `(77 - m{})` {
		t.Errorf("a query has %s, %v", got, err)
	}
	lastChange := fmt.Sprint(time.Date(2059, 10, 26, 1, 0, 0, 0, time.UTC).Unix())
	got, err := Translate(`now() + timezone_offset("Europe/Berlin")`, Times{}, promQL.ParseExpr)
	if !strings.HasPrefix(got, "(time() + (3600 + ") || !strings.Contains(got, lastChange) {
		t.Errorf("a rule has %s, %v", got, err)
	}
}

func TestRefusalsNameTheirCause(t *testing.T) {
	for query, want := range map[string]string{
		`rollup_rate(m[5m])`:              "rollup_rate is not supported",
		`mode(m)`:                         "mode is not supported",
		`nope(m)`:                         `"nope"`,
		`topk(1, m) by (a) limit 3`:       "limit after topk",
		`count_gt_over_time(m)`:           "count_gt_over_time is not supported with 1",
		`timezone_offset("Mars")`:         `zone "Mars"`,
		`a * on (b) group_left (*) c`:     "group_left with *",
		`({a="b"} + m) keep_metric_names`: "keep_metric_names",
		`m @ (end() / 2)`:                 "@ is supported only",
		`label_set(m, "a")`:               "label_set",
		`rate(m[999y])`:                   "292 years",
		`rate(m{a=~"("})`:                 "missing closing )",
		`m m{a=~"b"}`:                     `m{a=~\"b\"}`,
	} {
		if got, err := Translate(query, anHour, promQL.ParseExpr); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %s, %v; want %s", query, got, err, want)
		}
	}
}

// growing returns queries that double with each of n levels.
func growing(n int) (all []string) {
	for _, chain := range [][3]string{
		{`f0 = m`, `f%d = f%d + f%[2]d`, `f%d`},
		{`f0 = "s"`, `f%d = f%d + f%[2]d`, `m{a=f%d}`},
		{`f0(x) = x + x`, `f%d(x) = f%d(f%[2]d(x))`, `f%d(m)`},
		{`f0 = m`, `f%d = {"f%d"} + {__name__="f" + "%[2]d"}`, `f%d`},
		{`f0 = m`, `f%d = \x66%d + \x66%[2]d`, `f%d`},
		{`k(x) = 1m, f0 = 1m`, `f%d = k(m[1h:f%d] + m[1h:f%[2]d])`, `f%d`},
	} {
		list := []string{chain[0]}
		for i := range n {
			list = append(list, fmt.Sprintf(chain[1], i+1, i))
		}
		all = append(all, "WITH ("+strings.Join(list, ", ")+") "+fmt.Sprintf(chain[2], n))
	}
	for _, nest := range [][4]string{
		{``, `ru(1, `, `m`, `)`},
		{``, `r\u0075(1, `, `m`, `)`},
		{``, `interpolate(`, `m`, `)`},
		{``, `tlast_change_over_time(`, `m`, `)`},
		{``, `topk_max(1, `, `m`, `)`},
		{``, `(`, `m`, ` default 0)`},
		{``, `with (m = m + m) `, `m`, ``},
		{``, `with (a = `, `m`, `) a + a`},
		{`with (abs(x) = abs(x) + abs(x), g(y) = y) `, `g(`, `abs(m)`, `)`},
		{`with (sum(x) = x + x) `, `SUM by (a) (`, `m`, `)`},
		{`with (g(time, y) = y) `, `g(time() + time(), `, `time()`, `)`},
	} {
		all = append(all, nest[0]+strings.Repeat(nest[1], n)+nest[2]+strings.Repeat(nest[3], n))
	}
	return all
}

func TestNothingGrowsWithoutBound(t *testing.T) {
	for _, query := range growing(64) {
		if _, err := Translate(query, anHour, promQL.ParseExpr); err == nil {
			t.Errorf("%.100s is accepted", query)
		}
	}
}

func FuzzTranslate(f *testing.F) {
	for _, query := range slices.Concat(growing(3), constructs, subqueries) {
		f.Add(query, uint32(60_000))
	}
	f.Fuzz(func(t *testing.T, query string, step uint32) {
		if len(query) > 1000 { // The parser of this test has no limits.
			return
		}
		at := anHour
		at.Step, at.Range = time.Duration(step)*time.Millisecond, step > 0
		nodes := 0
		if read(query, func(e mql.Expr) { mql.VisitAll(e, func(mql.Expr) { nodes++ }) }) == nil && nodes > 4*bytesMax {
			t.Fatalf("it expands to %d nodes", nodes)
		}
		text, err := Translate(query, at, promQL.ParseExpr)
		if err != nil {
			return
		}
		if _, err := promQL.ParseExpr(text); err != nil || len(text) > bytesMax {
			t.Fatalf("%d bytes, %v: %.1000s", len(text), err, text)
		}
	})
}
