package query

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// TestDifferentialOfNativeRates is TestDifferential for the dense form of native histograms:
// most series of its worlds can take that form, and all queries ask for their rates. The
// samples and points that a query counts must be those of the path with objects.
// VARVE_NATIVE_WORLDS says how many worlds there are.
//
//test:unraced
func TestDifferentialOfNativeRates(t *testing.T) {
	worlds := uint64(seeds.Count(t, "VARVE_NATIVE_WORLDS", 10, 500))
	var reads nativeReads
	d := newDuel()
	d.from = func(db *tsdb.DB) Columnar { return nativeSource{Local(db, series.DefaultTenant), &reads} }
	for seed := uint64(1); seed <= worlds && !t.Failed(); seed++ {
		w := newNativeWorld(seed)
		db := w.load(t)
		for n := range uint64(24) {
			a := newAsker(w, n)
			r, p := a.request(), d.pairs[n%2]
			r.Query = nativeQuery(a.Rand, w)
			if how, by := d.compare(t.Context(), db, p, r, 3*n); how != "" {
				t.Error(d.report(t, w, db, p, r, n, by))
				break
			}
			r.PerStepStats = n%4 < 2
			dense, objects := counted(t, p.one, d.from(db), r), counted(t, p.one, nativeSource{Local(db, series.DefaultTenant), nil}, r)
			if dense != objects {
				t.Errorf("seed %d, %s: counted %s, with objects %s", seed, r.Query, dense, objects)
			}
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("%s; %d series were dense, %d were not", d, reads.dense.Load(), reads.objects.Load())
	if reads.dense.Load() < 4*reads.objects.Load() || reads.objects.Load() == 0 || d.empty > d.asked/2 {
		t.Error("the queries do not compare both paths")
	}
}

// TestSumOfHistogramsKeepsTheOrderOfLabels adds a histogram with a bucket inside its zero bucket.
// Prometheus's addition drops that bucket or counts it as zero, depending on what it has added
// before. Its range queries add in the order of a map, and its instant queries in that of labels.
func TestSumOfHistogramsKeepsTheOrderOfLabels(t *testing.T) {
	w := &world{to: 120_000, width: 2 * time.Hour, batches: []afterBatch{thenNothing}}
	for i, s := range []struct {
		from      int64
		bucket    int32
		threshold float64
	}{{0, 3, 0}, {60_000, 0, 1.1}, {0, 1, 0}} {
		h := &histogram.Histogram{
			Count: 1, Sum: 1, ZeroThreshold: s.threshold, CounterResetHint: histogram.GaugeType,
			PositiveSpans: []histogram.Span{{Offset: s.bucket, Length: 1}}, PositiveBuckets: []int64{1},
		}
		ls := labels.FromStrings("__name__", "h", "instance", strconv.Itoa(i))
		w.series = append(w.series, &worldSeries{labels: ls, samples: []worldSample{{time: s.from, int: h}}})
	}
	db := w.load(t)
	defer func() { _ = db.Close() }()
	d := newDuel()
	p, from := d.pairs[0], d.from(db)
	reference := func(r Request) answer { return ask(t.Context(), p.reference, from, r) }
	r := Request{Query: "sum(h * 2)", Start: time.UnixMilli(60_000), End: time.UnixMilli(w.to), Step: time.Minute}
	first, varies := reference(r), false
	for n := 0; n < patientRuns && !varies; n++ {
		varies = difference(first, reference(r)) != ""
	}
	if !varies {
		t.Error("Prometheus's engine always gives the same sum: sameStepwise has no reason")
	}

	r.Start = time.UnixMilli(0) // the second series enters the map last
	want := reference(Request{Query: r.Query, Start: r.End, End: r.End})
	for _, c := range p.contenders(0) {
		got := ask(t.Context(), c.engine, from, r)
		if len(got.points) != 3 || len(want.points) != 1 || !samePoint(got.points[2], want.points[0]) {
			t.Fatalf("%s: %sPrometheus at the last step: %s", c.name, got, want)
		}
		got.points[2].hist.ZeroCount++
		if sameStepwise(r, reference(r), got, reference) {
			t.Error("a wrong sum passes step by step")
		}
	}
	if how, by := d.compare(t.Context(), db, p, r, 0); how != "" {
		t.Errorf("%s: %s", by.name, how)
	}
	t.Log(d)
}

// TestGapsOfDenseHistogramsAreCharged asks for histograms of two buckets that lie far apart.
func TestGapsOfDenseHistogramsAreCharged(t *testing.T) {
	const groups, steps, counts = 40, 100, 122
	w := &world{to: steps * 60_000, width: 2 * time.Hour, batches: []afterBatch{thenNothing}}
	for i := range 3 * groups {
		s := &worldSeries{labels: labels.FromStrings("__name__", "h", "group", strconv.Itoa(i/3), "instance", strconv.Itoa(i))}
		for k := range int64(steps + 1) {
			s.samples = append(s.samples, worldSample{time: k * 60_000, int: &histogram.Histogram{
				Count: uint64(2*k + 2), PositiveBuckets: []int64{k + 1, 0},
				PositiveSpans: []histogram.Span{{Length: 1}, {Offset: counts - 2, Length: 1}},
			}})
		}
		w.series = append(w.series, s)
	}
	db := w.load(t)
	defer func() { _ = db.Close() }()
	for query, c := range map[string]struct {
		step  time.Duration
		least int64
	}{
		"sum by (group) (rate(h[2m]))": {time.Minute, 2 * groups * steps * counts * 8},        // sums and their compensations
		"sum(rate(h[2m]))":             {time.Minute / 10, 3 * 10 * (steps - 1) * counts * 8}, // those of one group, and one row
	} {
		budget, least := memory.New(1<<30, memory.Options{}), c.least
		r := Request{Query: query, Start: time.UnixMilli(60_000), End: time.UnixMilli(w.to), Step: c.step}
		e := New(Options{Memory: budget})
		e.slots = nil // with more workers, the scheduler decides how many rows wait for their turn
		result, err := e.Run(t.Context(), Local(db, series.DefaultTenant), r)
		if err != nil {
			t.Fatal(err)
		}
		result.Close()
		if held := budget.Held()[0]; held.Peak < least || held.Peak > 4*least+4<<20 || held.Bytes != 0 {
			t.Errorf("%s: %+v, want a peak of about %d", query, held, least)
		}
	}
}

// counted returns what a query counts against its limits and for its statistics.
func counted(t *testing.T, e *Engine, from Columnar, r Request) string {
	result, err := e.Run(t.Context(), from, r)
	if err != nil {
		return err.Error()
	}
	defer result.Close()
	s := result.Stats.Samples
	return fmt.Sprint(s.TotalSamples, s.PeakSamples, s.TotalSamplesPerStep)
}

func nativeQuery(r *rand.Rand, w *world) string {
	rate := func() string {
		span := w.interval*pick(r, []int64{1, 2, 3, 4, 8, 20, 200}) + pick(r, []int64{0, 0, 1, w.interval / 2})
		at := pick(r, []string{"", "", "", "", " offset 47s", " offset -1m", " @ end()"})
		metric := pick(r, []string{"latency", "latency", `latency{job="api"}`, `{__name__=~"latency|size"}`})
		return fmt.Sprintf("%s(%s[%dms]%s)", pick(r, []string{"rate", "increase"}), metric, span, at)
	}
	return strings.ReplaceAll(pick(r, []string{
		"$", "sum($)", "sum by (job) ($)", "avg by (job) ($)", "sum without (job) ($)", "count($)", "$ * 2", "sum($ * 2)",
		"histogram_quantile(0.9, sum by (job) ($))", "histogram_fraction(0, 1.5, $)", "histogram_stddev(avg($))",
		"histogram_count($)", "sum(histogram_sum($))", "histogram_avg(sum by (job) ($))", "histogram_sum($) / histogram_count($)",
		"sum($) - sum by () ($)", "histogram_count(sum_over_time(sum($)[5m:1m]))",
	}), "$", rate())
}

// newNativeWorld returns a world of counter histograms, most of which are of one class.
func newNativeWorld(seed uint64) *world {
	g := &worldMaker{Rand: rand.New(rand.NewPCG(seed, 3)), world: newWorld(8 * seed)}
	w := g.world
	w.series, g.count = nil, pick(g.Rand, []int{20, 60, 60, 150})
	w.to = w.from + int64(g.count)*w.interval
	w.churn = g.count == 150 && seed%2 == 0
	usual := &growing{worldMaker: g}
	usual.reset()
	threshold := pick(g.Rand, []float64{0, 0x1p-128, 0.001})
	for i := range pick(g.Rand, []int{3, 6, 10, 40}) {
		ls := labels.FromStrings("__name__", pick(g.Rand, []string{"latency", "latency", "latency", "size"}),
			"job", pick(g.Rand, []string{"api", "db"}), "instance", strconv.Itoa(i))
		if g.chance(0.05) {
			g.add(ls, g.mixed(g.scrapes()))
		} else {
			g.add(ls, g.usualHistograms(g.scrapes(), usual, threshold))
		}
	}
	return w
}

// usualHistograms gains buckets and has resets. Now and then it is one that the dense form
// does not hold, or that sums in that form do not take.
func (g *worldMaker) usualHistograms(times []int64, usual *growing, threshold float64) []worldSample {
	h := &growing{worldMaker: g}
	restart := func() {
		h.reset()
		h.schema, h.custom = usual.schema, usual.custom
	}
	restart()
	resets, started := pick(g.Rand, []float64{0, 0, 0.03, 0.4}), g.chance(0.3)
	shift, scale, oddity := g.Int32N(8), pick(g.Rand, []int64{1, 1, 77, 1e9 + 7}), g.IntN(80)
	out := make([]worldSample, len(times))
	start := times[0] - 1
	for i, t := range times {
		switch {
		case g.chance(resets):
			restart()
			start = t - 1
		case g.chance(resets / 2): // a reset that only a bucket shows
			delete(h.counts, g.Int32N(4))
		}
		h.grow()
		one := h.histogram()
		one.Count, one.ZeroCount = one.Count*uint64(scale), one.ZeroCount*uint64(scale)
		for _, deltas := range [][]int64{one.PositiveBuckets, one.NegativeBuckets} {
			for k := range deltas {
				deltas[k] *= scale
			}
		}
		if h.custom == nil {
			one.ZeroThreshold = threshold
			if len(one.PositiveSpans) > 0 {
				one.PositiveSpans[0].Offset += shift
			}
		}
		g.spoil(one, oddity)
		out[i] = worldSample{time: t, int: one}
		if started {
			out[i].start = start
		}
	}
	return out
}

// spoil changes a histogram in one of a few ways, or not at all.
func (g *worldMaker) spoil(h *histogram.Histogram, way int) {
	exponential := h.CustomValues == nil && len(h.PositiveSpans) > 0
	switch {
	case way == 0 && exponential:
		h.Schema++
	case way == 1 && exponential:
		h.ZeroThreshold = 1.1 // buckets lie within it
	case way == 2 && exponential:
		h.PositiveSpans[0].Offset += 200
	case way == 3 && g.chance(0.2):
		h.Sum = pick(g.Rand, []float64{math.Copysign(0, -1), -5e-324, math.MaxFloat64, math.Inf(1)})
	case way == 4 && g.chance(0.1):
		h.CounterResetHint = histogram.GaugeType
	case slices.Contains([]int{5, 6, 7}, way) && g.chance(0.2):
		h.CounterResetHint = pick(g.Rand, []histogram.CounterResetHint{histogram.CounterReset, histogram.NotCounterReset})
	}
}

// nativeReads counts the series with histograms that were read, by their form.
type nativeReads struct{ dense, objects atomic.Int64 }

// nativeSource counts reads. Without reads it gives no histogram in dense form.
type nativeSource struct {
	Columnar
	reads *nativeReads
}

func (s nativeSource) Columns(mint, maxt int64) (exec.Querier, error) {
	q, err := s.Columnar.Columns(mint, maxt)
	return nativeQuerier{q, s.reads}, err
}

type nativeQuerier struct {
	exec.Querier
	reads *nativeReads
}

func (q nativeQuerier) Select(ctx context.Context, mint, maxt int64, ms []*labels.Matcher) (exec.Selection, error) {
	s, err := q.Querier.Select(ctx, mint, maxt, ms)
	return nativeSelection{s, q.reads}, err
}

type nativeSelection struct {
	exec.Selection
	reads *nativeReads
}

func (s nativeSelection) Reader() exec.Reader {
	if s.reads == nil {
		return struct{ exec.Reader }{s.Selection.Reader()}
	}
	return nativeReader{s.Selection.Reader().(exec.CounterReader), s.reads}
}

type nativeReader struct {
	exec.CounterReader
	reads *nativeReads
}

func (r nativeReader) Read(ctx context.Context, i int) (*chunks.Columns, error) {
	c, err := r.CounterReader.Read(ctx, i)
	switch {
	case err != nil:
	case c.Counters != nil && len(c.Counters.Times) > 0:
		r.reads.dense.Add(1)
	case len(c.Histograms) > 0:
		r.reads.objects.Add(1)
	}
	return c, err
}
