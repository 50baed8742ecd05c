package why

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/ledger"
	"github.com/varve-db/varve/server/local"
	"github.com/varve-db/varve/tsdb/tsdbtest"
)

// The samples cover three hours, and the tests ask at the end of the second.
const data = `load 30s
	requests_total{job="shop",pod="a",code="200"} 0+30x360
	requests_total{job="shop",pod="a",code="500"} 0+3x360
	requests_total{job="depot",pod="b",code="200"} 0+60x360
	served_total{job="shop",pod="a"} 0+33x360
	served_total{job="depot",pod="b"} 0+60x360
	swapped{job="shop",pod="b"} 1x360
	swapped{job="depot",pod="a"} 1x360
	machine{job="node",pod="a"} 1x360
	up{job="shop"} 1x360
	ratio{job="shop"} _x239 NaN NaN
	took_seconds_bucket{job="shop",le="1"} 0+1x360
	took_seconds_bucket{job="shop",le="+Inf"} 0+2x360
	took_seconds_count{job="shop"} 0+2x360
	gone{job="shop"} 0+1x20
	ended{job="shop"} 1x236 stale
	late{job="shop"} _x300 1x10
	rare{job="shop"} _x130 1
	paused{job="shop"} 1x20 _x300 1x10
	early_half{job="shop"} 1x150 stale
	late_half{job="shop"} _x200 1x100
	size_bucket{job="depot",le="1.0"} 0+1x360
	size_bucket{job="depot",le="10.0"} 0+2x360
	size_bucket{job="depot",le="+Inf"} 0+3x360
	size_bucket{job="shop",le="1"} 0+1x20
	size_bucket{job="shop",le="1.0"} _x21 0+1x300
	pause{quantile="0.5"} 1x360
	load1{job="hosts",instance="web10:9100"} 1x360
	fans{job="hosts",instance="web2:9100"} 1x20
	disks{job="host",instance="web3:9100"} 1x360
	disks{job="hots",instance="web4:9100"} 1x360
	up{job="hosts",instance="web10:9100"} 1x20
	up{job="hosts",instance="web2:9100"} 1x20 _x100 0x20
	odd{note="a` + "`" + `b"} 1x360
`

var rewrite = flag.Bool("rewrite", false, "write what the tests find into testdata")

var asked = time.Unix(7200, 0)

type fixture struct {
	engine *query.Engine
	from   storage.Queryable
}

func newFixture(t *testing.T, mode string) fixture {
	var stored *tsdbtest.Storage
	promqltest.RunTestWithStorage(t, data, nil, func(t testing.TB) storage.Storage {
		stored = tsdbtest.New(t, mode)
		return keptOpen{stored}
	})
	t.Cleanup(func() { _ = stored.Close() })
	return fixture{query.New(query.Options{}), local.New(stored.DB(), 0)}
}

type keptOpen struct{ *tsdbtest.Storage }

func (keptOpen) Close() error { return nil }

// request is an instant query, or one of the hour before.
func request(text string, step time.Duration) query.Request {
	if step == 0 {
		return query.Request{Query: text, Start: asked, End: asked}
	}
	return query.Request{Query: text, Start: asked.Add(-time.Hour), End: asked, Step: step}
}

// explain returns a report as lines, and has Prometheus's engine confirm each correction.
func (f fixture) explain(t *testing.T, r query.Request) (lines []string) {
	t.Helper()
	report, err := Empty(t.Context(), f.engine, Source{Samples: f.from}, r, asked.Add(time.Hour))
	if err != nil {
		t.Fatalf("%s: %v", r.Query, err)
	}
	if report.Empty == f.hasSeries(t, r) || report.Empty && len(report.Findings) == 0 {
		t.Errorf("%s: %+v", r.Query, report)
	}
	for _, finding := range report.Findings {
		lines = append(lines, fmt.Sprintf("%s: %s", finding.Kind, finding.Text))
		for _, c := range finding.Corrections {
			corrected := r
			corrected.Query = c.Query
			if c.End != 0 {
				corrected.End = time.UnixMilli(int64(c.End*1000 + 0.5))
				corrected.Start = corrected.End.Add(r.Start.Sub(r.End))
			}
			if !f.hasSeries(t, corrected) {
				t.Errorf("%s: the correction %+v returns nothing", r.Query, c)
			}
			lines = append(lines, c.Text+" => "+c.Query)
		}
	}
	return lines
}

func (f fixture) hasSeries(t *testing.T, r query.Request) bool {
	t.Helper()
	r.Reference = true
	result, err := f.engine.Run(t.Context(), f.from, r)
	if err != nil {
		t.Fatalf("%s: %v", r.Query, err)
	}
	defer result.Close()
	return !summarize(result.Value, false).empty()
}

// TestFindings runs a script. A line "step> query" is followed by its findings and corrections.
func TestFindings(t *testing.T) {
	for _, mode := range []string{"memory", "sealed once"} { // The index of a partition knows times only roughly.
		t.Run(mode, func(t *testing.T) { runScript(t, newFixture(t, mode)) })
	}
}

func runScript(t *testing.T, f fixture) {
	const path = "testdata/findings.txt"
	script, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	for line := range strings.SplitSeq(string(script), "\n") {
		head, text, isQuery := strings.Cut(line, "> ")
		step, err := time.ParseDuration(head)
		if !isQuery || err != nil {
			continue
		}
		fmt.Fprintf(&out, "%s\n", line)
		for _, said := range f.explain(t, request(text, step)) {
			fmt.Fprintf(&out, "  %s\n", said)
		}
	}
	if *rewrite {
		if err := os.WriteFile(path, []byte(out.String()), 0o600); err != nil {
			t.Fatal(err)
		}
	} else if out.String() != string(script) {
		t.Errorf("the findings differ from %s:\n%s", path, &out)
	}
}

// TestCorrectionsReturnSeries combines faulty parts at random.
func TestCorrectionsReturnSeries(t *testing.T) {
	f := newFixture(t, "memory")
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(texts ...string) string { return texts[random.IntN(len(texts))] }
	part := func() string {
		selector := pick("requests_total", "request_total", "served_total", "machine", "gone", "took_seconds_count") +
			pick("", "", `{job="shop"}`, `{job="shopp"}`, `{jbo="shop"}`, `{job="shop",pod="b"}`, `{job=~"sho"}`)
		return fmt.Sprintf(pick("%s", "rate(%s[5m])", "rate(%s[10s] offset 1m)", "sum by (job) (%s)", "(%s < 0)",
			"histogram_quantile(0.9, sum(%s))", "max_over_time(%s[10m:5m])"), selector)
	}
	corrected := 0
	for range 60 {
		r := request(part()+pick(" / ", " and ", " > ", " or ", " unless ")+part(), time.Duration(random.IntN(2))*10*time.Minute)
		if strings.Contains(strings.Join(f.explain(t, r), "\n"), " => ") {
			corrected++
		}
	}
	if corrected < 10 {
		t.Errorf("only %d queries have a correction", corrected)
	}
}

func TestSlipsAreNotOtherNames(t *testing.T) {
	for pair, want := range map[string]bool{
		"shopp shop": true, "sohp shop": true, "chckout checkout": true, "shop shop": false, "http https": false, "zone-a zone-b": false,
		"east-1 east-1a": false, "rack12 rack21": false, "rack1 rack11": false, "sda sdaa": false, "prod preprod": false,
	} {
		if a, b, _ := strings.Cut(pair, " "); slip(a, b) != want || slip(b, a) != want {
			t.Errorf("%s: want %t", pair, want)
		}
	}
}

func TestProbesAreBounded(t *testing.T) {
	f := newFixture(t, "memory")
	var matchers []string
	for i := range 2 * probesMax {
		matchers = append(matchers, fmt.Sprintf(`job!="%d"`, i))
	}
	report, err := Empty(t.Context(), f.engine, Source{Samples: f.from}, request(`up{`+strings.Join(matchers, ",")+`,job="x"}`, 0), asked)
	warnings, _ := report.Warnings.AsStrings("", 0, 0)
	if err != nil || len(report.Findings) > 0 || len(warnings) != 1 || !strings.Contains(warnings[0], "more than 200 probes") {
		t.Errorf("%+v, %v", report, err)
	}
	if _, entries, _ := f.engine.Ledger().Entries(0, ledger.Orders()["count"], 10); entries != 1 {
		t.Errorf("the search has %d entries in the ledger", entries)
	}
}

// failing is storage whose index fails.
type failing struct{ storage.Querier }

func (q failing) Select(ctx context.Context, sorted bool, hints *storage.SelectHints, ms ...*labels.Matcher) storage.SeriesSet {
	if hints.Func == "series" {
		return storage.ErrSeriesSet(io.ErrUnexpectedEOF)
	}
	return q.Querier.Select(ctx, sorted, hints, ms...)
}

func TestAFailedLookupIsNoFinding(t *testing.T) {
	f := newFixture(t, "memory")
	from := storage.QueryableFunc(func(mint, maxt int64) (storage.Querier, error) {
		q, err := f.from.Querier(mint, maxt)
		return failing{q}, err
	})
	if report, err := Empty(t.Context(), f.engine, Source{Samples: from}, request("gone", 0), asked); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("%+v, %v", report, err)
	}
}
