package query

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/tsdbtest"
)

// infoWorld has an hour of few targets, whose info series follow, overlap and contradict each other.
func infoWorld(t *testing.T, random *rand.Rand) *tsdbtest.Storage {
	s := tsdbtest.New(t, pick(random, []string{"memory", "flushed", "sealed"}))
	to := s.AppenderV2(t.Context())
	variety, histograms := 2+random.IntN(3), pick(random, []int{0, 0, 30}) // of 1,000 samples
	for range 10 + random.IntN(30) {
		name := pick(random, []string{"m", "m", "n", "target_info", "target_info", "build_info"})
		ls := labels.NewBuilder(labels.FromStrings("__name__", name))
		ls.Set("job", pick(random, []string{"a", "a", "", "b"}[:variety]))
		ls.Set("instance", pick(random, []string{"h.1", "h.1", "", "hx1"}[:variety]))
		for _, label := range []string{"Zone", "version", "__type__", name + "_own"}[:variety] {
			ls.Set(label, pick(random, []string{"", "", "", "1", "1", strings.Repeat("2", 300)}))
		}
		at := int64(random.IntN(40))*60_000 + int64(random.IntN(3))
		for k := range int64(1 + random.IntN(30)) {
			v := float64(random.IntN(100))
			var h *histogram.Histogram
			switch odd := random.IntN(1000); {
			case odd < 50:
				v = math.Float64frombits(value.StaleNaN)
			case odd < 55:
				h = &histogram.Histogram{Sum: math.Float64frombits(value.StaleNaN)}
			case odd < 55+histograms, name == "n" && odd < 500:
				h = tsdbutil.GenerateTestGaugeHistogram(k)
			}
			if _, err := to.Append(0, ls.Labels(), 0, at, v, h, nil, storage.AppendV2Options{}); err != nil {
				t.Fatal(err)
			}
			at += pick(random, []int64{60_000, 60_000, 60_000, 60_000, 30_000, 600_000})
		}
	}
	if err := to.Commit(); err != nil {
		t.Fatal(err)
	}
	return s
}

func infoRequest(random *rand.Rand) Request {
	modifier := func() string {
		return pick(random, []string{"", "", "", "", " offset 7m", " offset -3m", " @ 1500", " @ 1920 offset 7m", " @ end()"})
	}
	base := pick(random, []string{
		`m$`, `m$`, `n$`, `{job="a"}$`, `rate(m{__type__=""}[5m]$)`, `m$ or n$`, `m$ or vector(1)`, `last_over_time((m$)[5m:1m]$)`, `m$ > scalar(count(n$))`,
		`count by (job) (m$)`, `label_replace(vector(1), "job", "a", "", "")`, `info(m$, {Zone=~".*"})`, `-m{version=""}$ or m$`,
	})
	text := "info(" + base + pick(random, []string{
		``, ``, `, {}`, `, {version=~".+"}`, `, {version!="1", Zone=~".*"}`, `, {__name__=~".+_info"}`, `, {__name__!="target_info"}`,
		`, {__name__!="m", version=~".*"}`, `, {__name__="build_info", job="a"}`, `, {__type__="1"}`,
	}) + ")"
	text = strings.ReplaceAll(pick(random, []string{"X", "X", "X", "count by (version) (X)", "X and X", "last_over_time(X[10m:2m]$)"}), "X", text)
	r := Request{Start: time.Unix(int64(random.IntN(50))*60, 0), Lookback: pick(random, []time.Duration{0, 0, time.Minute})}
	switch random.IntN(6) {
	case 0:
		text = pick(random, []string{"(" + text + ")[20m:1m]$", "(" + base + ")[5m:]$", "(" + base + ")[1m:7m]", `{job="a"}[10m]$`, `(n[1m]$)`})
	case 1:
	default:
		r.Step = pick(random, []time.Duration{10 * time.Second, time.Minute, 7 * time.Minute})
		r.End = r.Start.Add(time.Duration(random.IntN(2400)) * time.Second)
	}
	for strings.Contains(text, "$") {
		text = strings.Replace(text, "$", modifier(), 1)
	}
	r.Query = text
	return r
}

// TestInfoAndRangeVectors compares with Prometheus's engine. VARVE_INFO_WORLDS asks for more worlds.
//
//test:unraced
func TestInfoAndRangeVectors(t *testing.T) {
	worlds := seeds.Count(t, "VARVE_INFO_WORLDS", 15, 1000)
	pairs := newDuel().pairs
	outcomes := map[string]int{}
	for seed := range uint64(worlds) {
		random := rand.New(rand.NewPCG(seed, 6))
		s := infoWorld(t, random)
		from := Local(s.DB(), series.DefaultTenant)
		for n := range 60 {
			r, p := infoRequest(random), pairs[n%2]
			got := ask(t.Context(), p.many, from, r).sorted()
			how := "not asked"
			for run := 0; run < patientRuns && how != ""; run++ { // The order of a map may choose among errors.
				how = difference(ask(t.Context(), p.reference, from, r).sorted(), got)
			}
			if how != "" && !misplaced(p.reference.parser, r) {
				t.Fatalf("world %d, %s: %s from %d to %d every %s: %s", seed, p.name, r.Query, r.Start.Unix(), r.End.Unix(), r.Step, how)
			}
			if got.err != "" || len(got.points) > 0 {
				outcomes[fmt.Sprintf("%.11s", got.err)]++
			}
		}
		s.Close()
	}
	t.Log(outcomes)
	for _, outcome := range []string{"", "found dupli", "conflicting", "vector cann", "this should"} {
		if outcomes[outcome] == 0 {
			t.Errorf("no query ends with %q", outcome)
		}
	}
}

// TestInfoAndRangeVectorsKeepLimits also checks that the columnar executor runs them, and counts as Prometheus does.
func TestInfoAndRangeVectorsKeepLimits(t *testing.T) {
	s := tsdbtest.New(t, "memory")
	defer s.Close()
	to := s.AppenderV2(t.Context())
	for i, name := range []string{"m", "target_info", "target_info"} {
		ls := labels.FromStrings("__name__", name, "job", "a", "i", strconv.Itoa(i))
		if _, err := to.Append(0, ls, 0, int64(i), 1, nil, nil, storage.AppendV2Options{}); err != nil {
			t.Fatal(err)
		}
	}
	if err := to.Commit(); err != nil {
		t.Fatal(err)
	}
	from := Local(s.DB(), series.DefaultTenant)
	for _, text := range []string{`target_info[1h]`, `target_info[1h:1m]`, `info(m)`} {
		r := Request{Query: text, Start: time.Unix(180, 0), PerStepStats: true, Measure: true}
		var counts [][]int64
		for _, e := range []*Engine{New(Options{}), New(Options{ReferenceOnly: true})} {
			result, err := e.Run(t.Context(), from, r)
			if err != nil {
				t.Fatal(text, err)
			}
			if columnar := len(result.Costs) > 0; columnar == e.options.ReferenceOnly {
				t.Errorf("%s has operators: %t", text, columnar)
			}
			counts = append(counts, append(result.Stats.Samples.TotalSamplesPerStep, result.Stats.Samples.TotalSamples))
			result.Close()
		}
		if !slices.Equal(counts[0], counts[1]) {
			t.Errorf("%s counts %v samples, and Prometheus %v", text, counts[0], counts[1])
		}
		for _, o := range []Options{{SamplesMax: 1}, {SeriesMax: 1}} {
			if _, err := New(o).Run(t.Context(), from, r); !errors.As(err, new(*LimitError)) {
				t.Errorf("%s beyond a limit: %v", text, err)
			}
		}
	}
}

func isInfo(expr parser.Expr) bool {
	call, ok := expr.(*parser.Call)
	return ok && call.Func.Name == "info"
}
