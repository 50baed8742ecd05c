package query

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/series"
)

func inDialect(t testing.TB, e *Engine, r Request) Request {
	t.Helper()
	if err := e.Translate(&r, "metricsql", 0, r.End); err != nil {
		t.Fatal(err)
	}
	return r
}

var windowFunctions = []string{
	"rate", "increase", "rate", "increase", "delta", "irate", "integrate", "increase_pure", "deriv_fast", "ideriv", "idelta", "changes", "resets",
}

// The reference sees only the range of one step. So this also shows that no step depends on the others.
//
//test:unraced
func TestDialectOnBothExecutorsAndOverShards(t *testing.T) {
	pairs := newDuel().pairs
	for seed := range uint64(seeds.Count(t, "VARVE_DIALECT_WORLDS", 4, 100)) {
		w, random := newWorld(seed), rand.New(rand.NewPCG(seed, 5))
		whole := w.local(t)
		shards := newFleet(t, w, whole, 2, pairs[0].one)
		intervals := func(most int64) time.Duration {
			return time.Duration(w.interval*(1+random.Int64N(2*most))/2) * time.Millisecond
		}
		for n := range 100 {
			form := pick(random, []string{`F(M[W])`, `F(M[W])`, `F(M)`, `F(M[W] offset W)`, `F(M[W] @ end())`, `F(M[3i:W])`, `count(F(M[W]) / 0)`})
			r := Request{Start: time.UnixMilli(w.from + random.Int64N(w.to-w.from)/2), End: time.UnixMilli(w.to + 5*w.interval), Step: intervals(6)}
			r.Query = strings.NewReplacer("F", pick(random, windowFunctions), "W", fmt.Sprint(intervals(8).Milliseconds(), "ms"),
				"M", fmt.Sprintf("{__name__=%q}", pick(random, w.series).labels.Get("__name__"))).Replace(form)
			if n%5 == 0 {
				r.End, r.Step = r.Start, 0
			}
			p := pairs[n%len(pairs)]
			r = inDialect(t, p.one, r)
			want := ask(t.Context(), p.reference, whole, r).sorted()
			for _, from := range []Columnar{whole, shards} {
				if d := difference(want, ask(t.Context(), p.many, from, r).sorted()); d != "" {
					t.Fatalf("seed %d, %s, %T: %s, step %v: %s", seed, p.name, from, r.Query, r.Step, d)
				}
			}
		}
	}
}

//test:unraced
func TestDialectSkipsOnlyValuesThatItDoesNotNeed(t *testing.T) {
	random := rand.New(rand.NewPCG(7, 7))
	from, engine := Local(rhythmic(t, random, 1400, 1400), series.DefaultTenant), New(Options{})
	for range 40 {
		r := Request{Start: tableEnd.Add(-time.Duration(random.IntN(8*3600)) * time.Second), End: tableEnd}
		r.Step = pick(random, []time.Duration{45, 120, 300, 3600}) * time.Second
		r.Query = fmt.Sprintf("%s(%s%s)", pick(random, windowFunctions[:2]), pick(random, []string{"c_total", "b_bucket"}),
			pick(random, []string{"", "[5s]", "[1i]", "[135s]"}))
		r = inDialect(t, engine, r)
		got := ask(t.Context(), engine, from, r)
		r.Reference = true
		if d := difference(ask(t.Context(), engine, from, r), got); d != "" {
			t.Fatalf("%s, step %v: %s", r.Query, r.Step, d)
		}
	}
}

//test:unraced
func TestDialectOnDownsampledDaysAndFromTheCache(t *testing.T) {
	s, plain, caching := newScraped(t, 1, time.Minute, 96*time.Hour), New(Options{}), New(Options{CacheBytes: 8 << 20, CacheCostMin: -1})
	thin := newScraped(t, 1, time.Minute, 96*time.Hour)
	thin.downsample()
	start, end := time.UnixMilli(s.from), time.UnixMilli(s.to)
	for _, query := range []string{`rate(c_total[1h])`, `increase(c_total[1d])`, `increase(c_total[30h])`, `delta(g[1h])`, `integrate(g[6h])`} {
		for _, r := range []Request{
			{Start: start, End: end.Add(-9 * time.Hour), Step: time.Hour}, {Start: start.Add(5 * time.Hour), End: end, Step: time.Hour},
			{Start: start.Add(40 * time.Hour)}, {Start: start.Add(49 * time.Hour)}, {Start: end.Add(-77 * time.Second)},
		} {
			r.Query = query
			got, want := thin.ask(plain, r), s.ask(plain, r)
			if off := new(agreement).add(got, want); off > 2e-4 || len(got) == 0 {
				t.Errorf("%s at %v, step %v: %d points for %d, off by %v", query, r.Start, r.Step, len(got), len(want), off)
			}
			if !maps.Equal(thin.ask(caching, r), got) {
				t.Errorf("%s at %v: the cache changes the answer", query, r.Start)
			}
		}
	}
}

//test:unraced
func TestDialectOverDaysReadsSummaries(t *testing.T) {
	s, engine := newScraped(t, 2, time.Minute, 7*24*time.Hour), New(Options{})
	from := Local(s.db, series.DefaultTenant)
	for _, query := range []string{`increase(c_total[6d])`, `rate(c_total[150h])`, `delta(g[6d])`} {
		r := inDialect(t, engine, Request{Query: query, Start: time.UnixMilli(s.to - hour)})
		ask(t.Context(), engine, from, r) // It makes the summaries.
		result, err := engine.Run(t.Context(), from, r)
		s.must(nil, err)
		if all := result.Stats.Samples.TotalSamples; result.Work.Decoded > all*3/4 {
			t.Errorf("%s decodes %d samples of %d", query, result.Work.Decoded, all)
		}
		r.Reference = true
		if d := difference(ask(t.Context(), engine, from, r), answerOf(r.Query, result, nil)); d != "" {
			t.Errorf("%s: %s", query, d)
		}
		result.Close()
	}
}

func TestDialectOfAnHourlyMeter(t *testing.T) {
	w := tableWorld([]labels.Labels{labels.FromStrings("__name__", "meter")}, 6, func(_, k int) float64 { return 36 * float64(k) })
	for k := range w.series[0].samples {
		w.series[0].samples[k].time = w.from + int64(k)*hour
	}
	w.to = w.from + 6*hour
	from, engine := w.local(t), New(Options{})
	for _, c := range []struct {
		query  string
		length time.Duration
		sum    float64 // 0 for no point
	}{{`increase(meter)`, 2 * time.Hour, 3 * 36}, {`rate(meter)`, 2 * time.Hour, 121 * 0.01}, {`rate(meter)`, time.Hour / 4, 0}} {
		r := Request{Query: c.query, Start: epoch.Add(2 * time.Hour), End: epoch.Add(2*time.Hour + c.length), Step: time.Minute}
		got, sum := ask(t.Context(), engine, from, inDialect(t, engine, r)), 0.0
		for _, p := range got.points {
			sum += p.float
		}
		if math.Abs(sum-c.sum) > 1e-9 || (len(got.points) == 0) != (c.sum == 0) {
			t.Errorf("%s over %v: %d points add up to %v, want %v", c.query, c.length, len(got.points), sum, c.sum)
		}
	}
}

func TestDialectOfDeltasAndHistograms(t *testing.T) {
	w := tableWorld([]labels.Labels{labels.FromStrings("__name__", "deltas"), labels.FromStrings("__name__", "h")}, 30, func(int, int) float64 { return 60 })
	for k := range 30 {
		delta, n := &w.series[0].samples[k], float64(60*k)
		delta.time += 1000 // A start of 0 would be none.
		delta.start = delta.time - w.interval
		w.series[1].samples[k].float = &histogram.FloatHistogram{Count: n, ZeroCount: n, ZeroThreshold: 1}
	}
	from, engine := w.local(t), New(Options{UseStartTimestamps: true})
	for query, want := range map[string]float64{
		`increase(deltas[5m])`: 300, `increase(deltas[1h])`: 21 * 60, `rate(deltas[1m])`: 1, `irate(deltas[1m])`: 1,
		`rate(h[75s])`: 1, `increase(h[1m])`: 60, `sum(increase(h[5m]) / deltas)`: 5,
	} {
		got := ask(t.Context(), engine, from, inDialect(t, engine, Request{Query: query, Start: epoch.Add(20*time.Minute + 30*time.Second)}))
		if len(got.points) != 1 {
			t.Fatalf("%s: %s", query, got)
		}
		p := got.points[0]
		if p.hist != nil {
			p.float = p.hist.Count
		}
		if math.Abs(p.float-want) > 1e-9 {
			t.Errorf("%s: %s, want %v", query, p, want)
		}
	}
}
