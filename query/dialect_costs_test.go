package query

import (
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/series"
)

// latencies is a native histogram that restarts after each pause. Its samples end at thinnedFrom.
type latencies struct {
	interval, length int64
	isFloat          bool
	pauses           [][2]int64 // times since the first sample
}

// storeLatencies returns a sealed database with a series h for each of all.
func storeLatencies(t *testing.T, all ...latencies) *scraped {
	w := &world{to: thinnedFrom, width: 24 * time.Hour, batches: []afterBatch{thenSeal}}
	for i, l := range all {
		s, n := &worldSeries{labels: labels.FromStrings("__name__", "h", "instance", fmt.Sprint(i))}, int64(0)
		first := w.to - l.length + 7000
		w.from = w.to - l.length
		for at, start := first, first-1; at < w.to; at += l.interval {
			wasRunning, isPaused := n > 0, false
			for _, p := range l.pauses {
				isPaused = isPaused || at-first >= p[0] && at-first < p[1]
			}
			if isPaused {
				if n, start = 0, at; wasRunning {
					s.samples = append(s.samples, worldSample{time: at, value: math.Float64frombits(value.StaleNaN)})
				}
				continue
			}
			n += 1 + at/l.interval%5
			sample := worldSample{time: at, start: start, int: &histogram.Histogram{
				Count: uint64(3 * n), Sum: float64(4 * n), PositiveSpans: []histogram.Span{{Length: 2}}, PositiveBuckets: []int64{n, n},
			}}
			if l.isFloat {
				sample.int, sample.float = nil, sample.int.ToFloat(nil)
			}
			s.samples = append(s.samples, sample)
		}
		w.series = append(w.series, s)
	}
	s := &scraped{t: t, db: w.load(t), from: w.from, to: w.to}
	t.Cleanup(func() { _ = s.db.Close() })
	return s
}

// work returns what a request costs, and how many bytes it allocates.
func (s *scraped) work(e *Engine, r Request) (w Work, allocated uint64) {
	s.t.Helper()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	result, err := e.Run(s.t.Context(), Local(s.db, series.DefaultTenant), r)
	s.must(nil, err)
	defer result.Close()
	runtime.ReadMemStats(&after)
	return result.Work, after.TotalAlloc - before.TotalAlloc
}

// reboots adds counters that each stop once for ten minutes and restart. The pauses lie at all places around a full hour.
func (s *scraped) reboots(days, interval int64) {
	for k := range int64(24) {
		stops := (20+2*k)*hour + (k-22)*30_000
		var times []int64
		var values []float64
		for age := int64(7000); age < days*day; age += interval {
			uptime := age + 100*day
			if age >= stops {
				uptime = age - stops - 10*minuteMs
			}
			if uptime >= 0 {
				times, values = append(times, s.to-days*day+age), append(values, float64(uptime/100))
			}
		}
		s.add("c", fmt.Sprint(k), times, values)
	}
	s.must(s.db.Seal(s.t.Context()))
}

// sameAsReference compares a request in MetricsQL with Prometheus's engine, which reads all samples of the margins.
func (s *scraped) sameAsReference(e *Engine, r Request) {
	s.t.Helper()
	r, from := inDialect(s.t, e, r), Local(s.db, series.DefaultTenant)
	got := ask(s.t.Context(), e, from, r)
	r.Reference = true
	want := ask(s.t.Context(), e, from, r)
	got.notes, want.notes = nil, nil // They name the resolution.
	if d := difference(want, got); d != "" {
		s.t.Errorf("%s from %v by %v: %s", r.Query, r.Start.UnixMilli()-s.to, r.Step, d)
	}
}

//test:unraced
func TestDialectOfHistogramsCostsAboutAsMuchAsPromQL(t *testing.T) {
	for _, c := range []struct{ isFloat, usesStarts bool }{{false, false}, {true, false}, {false, true}} {
		s := storeLatencies(t, latencies{interval: 15_000, length: 54 * hour, isFloat: c.isFloat})
		engine := New(Options{UseStartTimestamps: c.usesStarts})
		r := s.graph(`histogram_quantile(0.9, sum(increase(h[5m])))`, 24*time.Hour, 2*time.Minute).Request
		s.work(engine, r) // It fills the caches.
		plain, plainBytes := s.work(engine, r)
		got, gotBytes := s.work(engine, inDialect(t, engine, r))
		const slack = 4 << 20 // for pools that the collector has emptied
		if got.Decoded > plain.Decoded*21/20 || got.Samples > plain.Samples*11/10 || gotBytes > 2*plainBytes+slack {
			t.Errorf("%+v: it decodes %d samples, counts %d and allocates %d bytes; PromQL has %d, %d and %d",
				c, got.Decoded, got.Samples, gotBytes, plain.Decoded, plain.Samples, plainBytes)
		}
	}
}

//test:unraced
func TestDialectOfPausedHistogramsEqualsTheReference(t *testing.T) {
	for seed := range uint64(seeds.Count(t, "VARVE_DIALECT_WORLDS", 1, 40)) {
		random := rand.New(rand.NewPCG(seed, 3))
		var all []latencies
		for range 6 {
			l := latencies{interval: minuteMs * pick(random, []int64{1, 2, 5, 5, 20, 90}), length: 3 * day, isFloat: random.IntN(2) == 0}
			for range random.IntN(6) {
				begins := random.Int64N(72)*hour - random.Int64N(30*minuteMs)
				l.pauses = append(l.pauses, [2]int64{begins, begins + minuteMs*pick(random, []int64{3, 10, 40, 400})})
			}
			all = append(all, l)
		}
		s := storeLatencies(t, all...)
		for _, change := range []func(){func() {}, s.addWindows} {
			change()
			for range 16 {
				step := pick(random, []time.Duration{15 * time.Minute, time.Hour})
				query := pick(random, []string{"rate", "increase", "increase", "delta"}) + pick(random, []string{"(h)", "(h[1h])", "(h[5m])"})
				r := s.graph(query, time.Duration(1+random.IntN(50))*time.Hour, step).Request
				if random.IntN(5) == 0 {
					r.End, r.Step = r.Start, 0
				}
				s.sameAsReference(New(Options{UseStartTimestamps: random.IntN(4) == 0}), r)
			}
		}
	}
}

//test:unraced
func TestDialectReadsNoSamplesOfDownsampledHistograms(t *testing.T) {
	s := storeLatencies(t, latencies{interval: minuteMs, length: 3 * day, pauses: [][2]int64{{30*hour - 5*minuteMs, 30*hour + 5*minuteMs}}})
	s.addWindows()
	engine := New(Options{})
	for _, query := range []string{`rate(h[1h])`, `increase(h[1h])`, `rate(h)`} {
		r := s.graph(query, 60*time.Hour, time.Hour).Request
		s.sameAsReference(engine, r)
		if w, _ := s.work(engine, inDialect(t, engine, r)); w.Decoded > 0 || w.Windows == 0 {
			t.Errorf("%s decodes %d samples and %d windows", query, w.Decoded, w.Windows)
		}
	}
}

//test:unraced
func TestDialectReadsNoSamplesForAReboot(t *testing.T) {
	s, engine := emptyScraped(t, 1, 0, 3*24*time.Hour), New(Options{})
	s.reboots(3, minuteMs)
	s.addWindows()
	for query, step := range map[string]time.Duration{
		`rate(c[1h])`: time.Hour, `increase(c[1h])`: time.Hour, `rate(c[5m])`: 5 * time.Minute, `rate(c)`: 5 * time.Minute,
		`increase(c[5m])`: 5 * time.Minute,
	} {
		r := s.graph(query, 60*time.Hour, step).Request
		s.sameAsReference(engine, r)
		if w, _ := s.work(engine, inDialect(t, engine, r)); w.Decoded > 0 || w.Windows == 0 {
			t.Errorf("%s decodes %d samples and %d windows", query, w.Decoded, w.Windows)
		}
	}
}

//test:unraced
func TestDialectReadsOnlyTheDayOfAnEstimate(t *testing.T) {
	s, engine := emptyScraped(t, 1, 0, 14*24*time.Hour), New(Options{})
	s.every("c", 14, minuteMs, restarting(0, 100, 7*24*60+10, 5, 14*24*60)) // It restarts twice in one hour.
	s.must(s.db.Seal(t.Context()))
	s.addWindows()
	r := s.graph(`increase(c[1h])`, 12*24*time.Hour, time.Hour).Request
	s.sameAsReference(engine, r)
	if w, _ := s.work(engine, inDialect(t, engine, r)); w.Decoded == 0 || w.Decoded > 28*60 {
		t.Errorf("it decodes %d samples", w.Decoded)
	}
}

//test:unraced
func TestDialectReadsLessWhereItExceedsALimit(t *testing.T) {
	s, plain := emptyScraped(t, 1, 0, 4*24*time.Hour), New(Options{})
	s.every("crash_loop", 4, minuteMs, restarting(10, 1, 3, 4, 2, 7, 5))
	s.every("steady", 4, minuteMs, func(age int64) float64 { return float64(age / 1000) })
	s.must(s.db.Seal(t.Context()))
	from := Local(s.db, series.DefaultTenant)
	check := func(o Options, r Request, setting string) {
		t.Helper()
		want, _ := s.answer(plain, from, r)
		got, warnings := s.answer(New(o), from, r)
		if len(got) != len(want) || !strings.Contains(warnings, setting) || setting == "" && warnings != "" {
			t.Errorf("%s has %d points for %d, and warns %q", r.Query, len(got), len(want), warnings)
		}
	}

	r := s.graph(`increase(steady[5m])`, 24*time.Hour, 2*time.Minute).Request
	inPromQL, _ := s.work(plain, r)
	check(Options{BytesMax: inPromQL.Bytes * 11 / 10}, r, "")
	r.Reference = true
	check(Options{SamplesMax: 4400}, r, "query.max-samples") // The result and the four arguments take 3,605.

	s.addWindows()
	r = s.graph(`increase(crash_loop[1h])`, 90*time.Hour, time.Hour).Request
	check(Options{BytesMax: 12_000}, r, "query.max-bytes")
	tiny := New(Options{BytesMax: 1000})
	if got := ask(t.Context(), tiny, from, inDialect(t, tiny, r)); !strings.Contains(got.err, "query.max-bytes") {
		t.Errorf("a query whose windows exceed the limit gives %v", got)
	}
}
