package metricsql

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/teststorage"

	"github.com/varve-db/varve/internal/metricsql/vmtest"
)

// constructs equal VictoriaMetrics at each step of each grid, apart from metric names.
var constructs = []string{
	`sum(g[1h])`, `g[10m]`, `increase(c)`, `rate(c)`, `sum_over_time(g[2i])`, `rate(c[45s])`, `delta(g)`, `changes(g)`, `resets(c)`, `irate(c)`,
	`idelta(g)`, `max_over_time(g)`, `median_over_time(g[10m])`, `range_over_time(g[10m])`, `tlast_over_time(g[10m])`, `rate(c offset 1h)`,
	`none or 0`, `clamp(g, 0, avg(g))`, `g / sum(g)`, `max(g) - g`, `g * 1Ki + 1m + step()`, `-g ^ 2`, `round(g / 30) == (1, 2)`,
	`range_sum(g > 50 default 1)`, `topk_max(1, c)`, `topk_min(2, c)`, `bottomk_avg(1, g)`, `topk_last(1, g)`, `topk_median(1, g)`,
	`range_sum(g)`, `range_avg(g)`, `range_first(g)`, `range_last(g)`, `range_median(g)`, `range_stddev(g)`, `range_max(g - range_min(g))`,
	`running_sum(increase(c))`, `running_max(g)`, `running_avg(g)`, `keep_last_value(g > 50)`,
	`sum(g, c)`, `avg(g, c) without (i)`, `median(g)`, `sum(union(g, c))`, `g{i="0" or i=~"2|3"}`, `increase(c{i="0" or i!~"0|1"})`,
	`g > 50 default 0`, `g > 1000 default 1`, `none default 2`, `sum(g) > 150 default 0`, `g > 50 default c`, `(g - g) / (g - g) default 3`,
	`c if g > 50`, `c ifnot g > 50`, `c if sum(g) > 150`, `label_keep(g, "i")`, `label_del(g, "a.b")`, `label_set(g, "x", "$1")`,
	`label_move(g, "i", "j")`, `label_copy(g, "i", "j")`, `label_match(g, "i", "0|1")`, `label_mismatch(g, "i", "0")`, `g{a.b="c"}`,
	`label_copy(alias(g, "x"), "__name__", "n")`, `label_copy(abs(g) keep_metric_names, "__name__", "n")`, `ru(g, 200)`,
	`histogram_quantiles("q", 0.5, 0.9, (label_set(g + 0, "le", "1"), label_set(g + 9, "le", "2"), label_set(g + 9, "le", "+Inf")))`,
	`WITH (p = "0|1", f = {i=~p}, w = 10m, top(m) = max_over_time(m{f}[w])) top(g) / top(c)`,
	`sum2_over_time(g[10m])`, `zscore_over_time(g[10m])`, `rate_over_sum(g[10m])`, `deriv_fast(g)`, `ideriv(g)`, `lag(g[10m] offset 1h)`,
	`increase_pure(c)`, `increase_pure(c[7h])`, `decreases_over_time(g)`, `increases_over_time(g)`, `scrape_interval(meter[5h])`,
	`lifetime(sensor[3d])`, `quantiles_over_time("q", 0.1, 0.9, g[10m])`, `aggr_over_time(("avg_over_time", "median_over_time"), g[10m])`,
	`drop_empty_series(g > 1000) default 1`, `range_normalize(g)`, `range_zscore(g)`, `range_mad(g)`, `range_trim_zscore(1, g)`,
	`range_trim_outliers(1, g)`, `range_trim_spikes(0.23, g)`, `keep_next_value(g > 50)`, `interpolate(g > 50)`, `remove_resets(g > 20)`,
	`histogram_share(1.5, (label_set(g + 0, "le", "1"), label_set(g + 9, "le", "2"), label_set(g + 9, "le", "+Inf")))`,
	`sum2(g)`, `g / geomean(g)`, `share(g - 20)`, `zscore(g) without (i)`, `mad(g) by (a.b)`, `distinct(round(g / 50))`, `count(any(g))`,
	`quantiles("q", 0.1, 0.9, g)`, `count(sum(g) by (i) limit 2)`, `topk_avg(1, g, "i=rest")`, `label_map(g, "i", "0", "1", "1", "$1")`,
	`holt_winters(g[1h], 0.5, 0.5)`,
	`rate(c[5m])`, `increase(c[2h])`, `delta(g[5m])`, `rate(g[75s])`, `irate(g[5m])`,
	`increase(sum(c)[1h:1m])`, `increase(brief[10m])`, `increase(brief)`, `sum(rate(brief[75s]))`, `rate(brief[15s])`, `rate(brief)`,
	`changes(g[5m])`, `changes(brief[10m])`, `resets(brief[10m])`, `idelta(brief[75s])`, `increases_over_time(brief[10m])`,
	`irate(brief[1m])`, `delta(brief[4h])`, `integrate(brief[5m])`, `integrate(brief[4h])`,
	`avg(g * (g > bool 50) / (g > bool 50))`, `sum(g - g) / sum(g - g) or vector(0)`, `count(abs((g > bool 50) / (g > bool 50)) != 2)`,
	`g @ (end() - 1h)`, `hour(time() + timezone_offset("Australia/Sydney"))`, `sum_over_time(timezone_offset("Europe/Berlin")[400d:1d])`,
	`label_copy(abs({__name__=~"g|c"}) keep_metric_names, "__name__", "n")`,
	`label_copy((2 * {__name__=~"g|c"}) keep_metric_names, "__name__", "n")`,
}

// subqueries equal it on the first grid.
var subqueries = []string{
	`rate(sum(c)[1h])`, `increase(sum(c))`, `(g / c) offset 1h`, `integrate(g[1h:1m])`, `avg_over_time(sum(g)[1h:])`,
	`count_gt_over_time(g[10m], 50)`, `count_le_over_time(sensor[2h] offset 1h, 50)`, `count_eq_over_time(round(g / 50)[10m], 1)`,
	`count_ne_over_time(g, 50)`, `sum_eq_over_time(g[1h], 50)`, `sum_gt_over_time(g[10m], 50)`, `sum_le_over_time(g[10m] @ end(), 50)`,
	`share_eq_over_time(g[1h], 50)`, `share_gt_over_time(g[10m], 50)`, `share_le_over_time(g[10m], 50)`, `geomean_over_time(g[10m])`,
	`ascent_over_time(g[10m])`, `descent_over_time(g[10m])`, `distinct_over_time(g[10m])`, `duration_over_time((g > 30)[8h:1m], 1m)`,
	`tlast_change_over_time(sensor[2h])`, `tlast_change_over_time((g > bool 90)[10m:1m])`, `tlast_change_over_time((0 * g)[8h:1m])`,
	`label_copy(sum_over_time({__name__=~"g|c"}[10m]) keep_metric_names, "__name__", "n")`,
	`label_copy(changes({__name__=~"g|c"}[10m]) keep_metric_names, "__name__", "n")`,
	`integrate(keep_last_value(g > 20)[1h:1m])`, `integrate((g > 50 default 0)[1h:1m] offset -1h)`,
}

// differing are the queries whose difference docs/metrics/DIFFERENCES.md gives.
var differing = []string{
	`integrate(g[1h])`, `deriv(g)`, `increase(meter)`, `rate(meter)`, `sensor`, `avg_over_time(sensor)`, `rate(c[15s])`,
	`lifetime(g[1h])`, `increase(meter[1h])`, `increase(meter[3h])`, `duration_over_time(g[1h], 1m)`,
}

var (
	origin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	grids  = []Times{gridOf(0, time.Minute), gridOf(0, time.Hour), gridOf(77*time.Second, 5*time.Minute), {Start: origin.Add(9 * time.Hour)}}
	record = flag.Bool("rewrite", false, "record the answers of VictoriaMetrics anew")
)

const recordedFile = "testdata/victoria-metrics.json"

func gridOf(phase, step time.Duration) Times {
	start := origin.Add(6*time.Hour + phase)
	return Times{Range: true, Start: start, End: start.Add(40 * step), Step: step}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// samples stores counters with resets, gauges, hourly meters and sparse sensors. It also returns them as text.
func samples(t *testing.T) (storage.Queryable, io.Reader) {
	db, text, random := teststorage.New(t), &bytes.Buffer{}, rand.New(rand.NewPCG(1, 2))
	app := db.Appender(t.Context())
	for kind, name := range []string{"c", "g", "meter", "sensor"} {
		for i := range 3 {
			series, v := labels.FromStrings("__name__", name, "i", fmt.Sprint(i), "a.b", "c"), 0
			for s := 7 * i; s < 48*3600; s += []int{30, 30, 3600, 1200}[kind] {
				if kind%2 == 1 || name == "c" && s/30 == 750 {
					v = 0
				}
				v += 1 + random.IntN(100)
				at := origin.UnixMilli() + int64(s)*1000
				_, err := app.Append(0, series, at, float64(v))
				must(t, err)
				fmt.Fprintf(text, "%s{i=\"%d\",a.b=\"c\"} %d %d\n", name, i, v, at)
			}
		}
	}
	// These counters live for 20 minutes, and dip once. Only the last one begins far above its increase.
	for i, first := range []int{1, 300, 90_000} {
		for k := range 20 {
			at, v := origin.UnixMilli()+int64(365+k)*60_000+int64(i)*20_000, first+60*k-61*(k/10)
			_, err := app.Append(0, labels.FromStrings("__name__", "brief", "i", fmt.Sprint(i)), at, float64(v))
			must(t, err)
			fmt.Fprintf(text, "brief{i=\"%d\"} %d %d\n", i, v, at)
		}
	}
	must(t, app.Commit())
	return db, text
}

func near(a, b float64) bool { return a == b || math.Abs(a-b) <= 1e-9*max(math.Abs(b), 1) }

// difference is empty if both are equal.
func difference(got, want vmtest.Points) string {
	equal, off, total := 0, 0.0, 0.0
	for key, w := range want {
		if v, ok := got[key]; ok {
			off, total = off+math.Abs(v-w), total+math.Abs(w)
			if near(v, w) {
				equal++
			}
		}
	}
	if equal == len(got) && equal == len(want) {
		return ""
	}
	return fmt.Sprintf("%d points for %d, %d equal, off by %.2f %%", len(got), len(want), equal, 100*off/total)
}

func evaluate(t *testing.T, db storage.Queryable, query string, at Times) vmtest.Points {
	text, err := Translate(query, at, promQL.ParseExpr)
	must(t, err)
	engine := promql.NewEngine(promql.EngineOpts{
		MaxSamples: 1e7, Timeout: time.Hour, LookbackDelta: max(at.Step, 5*time.Minute),
		EnableAtModifier: true, EnableNegativeOffset: true, Parser: promQL,
	})
	if !at.Range {
		at.End, at.Step = at.Start, time.Second
	}
	q, err := engine.NewRangeQuery(t.Context(), db, nil, text, at.Start, at.End, at.Step)
	must(t, err)
	defer q.Close()
	matrix, err := q.Exec(t.Context()).Matrix()
	if err != nil {
		t.Errorf("%s: %v", query, err)
	}
	return vmtest.PointsOf(matrix)
}

// eachEqual calls f with the cases that must equal VictoriaMetrics.
func eachEqual(f func(query string, grid int)) {
	for i, at := range grids {
		for _, query := range constructs {
			if at.Range || !strings.HasSuffix(query, "]") { // That asks for raw samples.
				f(query, i)
			}
		}
	}
	for _, query := range subqueries {
		f(query, 0)
	}
}

func randomQuery(random *rand.Rand, depth int) string {
	forms := []string{`g`, `rate(c)`, `increase(c)`, `max_over_time(g)`, `abs(meter[2h])`, `abs(sensor[1h])`, `(g offset 7m)`}
	if depth > 0 {
		forms = []string{
			`(Q + Q)`, `(Q > 40.123 default 1)`, `(Q / sum(Q, 1))`, `range_avg(Q)`, `range_last(Q)`, `running_max(Q)`, `clamp_max(Q, avg(Q))`,
			`max(Q, Q) without (x)`, `(WITH (q = Q) q * q)`, `((Q if g > 50.5) + 0 or g + 0)`, `keep_last_value(Q)`,
		}
	}
	query := forms[random.IntN(len(forms))]
	for strings.Contains(query, "Q") {
		query = strings.Replace(query, "Q", randomQuery(random, random.IntN(depth)), 1)
	}
	return query
}

func TestAgainstVictoriaMetrics(t *testing.T) {
	v := vmtest.Start(t)
	db, text := samples(t)
	v.Import(t, text)
	compare := func(query string, at Times, report func(string, ...any)) vmtest.Points {
		want := v.Ask(t, query, at.Start, at.End, at.Step)
		if d := difference(evaluate(t, db, query, at), want); d != "" {
			report("%s, step %v: %s", query, at.Step, d)
		}
		return want
	}
	digests := map[string][][2]float64{}
	eachEqual(func(query string, i int) {
		digests[query] = append(digests[query], compare(query, grids[i], t.Errorf).Digest())
	})
	random := rand.New(rand.NewPCG(3, 4))
	for i := range 400 {
		compare(randomQuery(random, 3), grids[i%len(grids)], t.Errorf)
	}
	compare(`rate(c)`, gridOf(0, 15*time.Second), t.Logf)
	for _, query := range append(differing, subqueries...) {
		for _, at := range grids[:3] {
			compare(query, at, t.Logf)
		}
	}
	if *record {
		data, err := json.Marshal(digests)
		must(t, err)
		must(t, os.WriteFile(recordedFile, append(bytes.ReplaceAll(data, []byte("]],"), []byte("]],\n")), '\n'), 0o644))
	}
}

//test:unraced
func TestDerivOfOneSampleIsZeroInARule(t *testing.T) {
	db, _ := samples(t)
	if got := evaluate(t, db, `deriv(meter[1h]) == 0`, grids[3]); len(got) != 3 {
		t.Errorf("three meters give %v", got)
	}
}

//test:unraced
func TestAgainstRecordedAnswers(t *testing.T) {
	data, err := os.ReadFile(recordedFile)
	must(t, err)
	var digests map[string][][2]float64
	must(t, json.Unmarshal(data, &digests))
	db, _ := samples(t)
	eachEqual(func(query string, i int) {
		if len(digests[query]) <= i {
			t.Fatalf("%s is not recorded: run TestAgainstVictoriaMetrics with -rewrite", query)
		}
		if got, want := evaluate(t, db, query, grids[i]).Digest(), digests[query][i]; got[0] != want[0] || !near(got[1], want[1]) {
			t.Errorf("%s, step %v: %v, want %v", query, grids[i].Step, got, want)
		}
	})
}
