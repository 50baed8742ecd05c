package query

import (
	"fmt"
	"maps"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/internal/metricsql/vmtest"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/series"
)

// firstDifference is empty if both have the same points, to a relative 1e-12.
func firstDifference(got, want vmtest.Points) string {
	all := maps.Clone(got)
	maps.Copy(all, want)
	for key := range all {
		v, has := got[key]
		w, wanted := want[key]
		if has != wanted || math.Abs(v-w) > 1e-12*math.Abs(w) {
			return fmt.Sprintf("%s is %v (%t), want %v (%t)", key, v, has, w, wanted)
		}
	}
	return ""
}

// variants returns the panels, and each also as a rate, as an instant query, and over a part of its time.
func (s *scraped) variants(panels []panel) (all []Request) {
	for _, p := range panels {
		rate, instant, part := p.Request, p.Request, p.Request
		if !strings.Contains(p.Query, ":") {
			rate.Query = "rate" + p.Query[strings.Index(p.Query, "("):]
		}
		instant.Start = p.End.Add(-time.Duration(s.Int64N(72)) * pick(s.Rand, []time.Duration{time.Hour, 59 * time.Minute}))
		instant.End, instant.Step = instant.Start, 0
		part.Start, part.End = p.Start.Add(-24*time.Hour), p.End.Add(-24*time.Hour)
		all = append(all, p.Request, pick(s.Rand, []Request{rate, rate, instant, part}))
	}
	return all
}

//test:unraced
func TestDialectOnWindowsEqualsSamplesOrWarns(t *testing.T) {
	engine := New(Options{})
	for seed := range uint64(seeds.Count(t, "VARVE_DIALECT_WORLDS", 3, 100)) {
		s, panels := drawn(t, seed)
		if seed == 0 {
			s, panels = household(t)
		}
		from, requests := Local(s.db, series.DefaultTenant), s.variants(panels)
		shards := fleet{Columnar: from, evaluator: engine, shards: []Columnar{windowShard{from, 0}, windowShard{from, 1}, windowShard{from, 2}}}
		var wanted []vmtest.Points
		for _, r := range requests {
			r.Reference = true
			want, _ := s.answer(engine, from, r)
			wanted = append(wanted, want)
		}
		s.addWindows()
		for i, r := range requests {
			got, warnings := s.answer(engine, []Columnar{from, shards}[s.IntN(2)], r)
			if d := firstDifference(got, wanted[i]); d != "" || strings.Contains(warnings, "gone") {
				t.Errorf("seed %d, beside samples, %s from %v by %v: %s %s", seed, r.Query, r.Start.UnixMilli(), r.Step, d, warnings)
			}
		}
		s.downsample()
		warned := 0
		for i, r := range requests {
			got, warnings := s.answer(engine, []Columnar{from, shards}[s.IntN(2)], r)
			if strings.Contains(warnings, "gone") {
				warned++
			} else if d := firstDifference(got, wanted[i]); d != "" {
				t.Errorf("seed %d, without samples, %s from %v by %v: %s", seed, r.Query, r.Start.UnixMilli(), r.Step, d)
			}
		}
		t.Logf("seed %d: %d of %d answers warn without samples", seed, warned, len(requests))
	}
}

//test:unraced
func TestDialectWithoutSamplesAddsUpResetsAndWarnsOnlyOfEstimates(t *testing.T) {
	s, engine := emptyScraped(t, 1, time.Minute, 96*time.Hour), New(Options{})
	for _, life := range []string{"steady", "resets", "ends"} {
		s.target(life)
	}
	s.every("job", 4, minuteMs, restarting(100, 100, 3))
	s.must(s.db.Seal(t.Context()))
	s.downsample()
	from := Local(s.db, series.DefaultTenant)
	for _, query := range []string{`rate(c_total[1h])`, `rate(c_total)`, `increase(c_total[1h])`, `delta(g[1h])`} {
		r := inDialect(t, engine, s.graph(query, 95*time.Hour, time.Hour).Request)
		result, err := engine.Run(t.Context(), from, r)
		s.must(nil, err)
		if warnings, _ := result.Warnings.AsStrings(r.Query, 0, 0); len(warnings) > 0 || result.Work.Decoded > 0 {
			t.Errorf("%s decodes %d samples, and warns %q", query, result.Work.Decoded, warnings)
		}
		result.Close()
	}
	got, warnings := s.answer(engine, from, s.graph(`increase(job[1h])`, 95*time.Hour, time.Hour).Request)
	if sumOf(got) != 96*20*300 || !strings.Contains(warnings, `increase of "job" is estimated`) {
		t.Errorf("96 hours of 20 runs add up to %v, with the warning %q", sumOf(got), warnings)
	}
}

//test:unraced
func TestDialectDoesNotWarnOfSamplesThatOnlyItsMarginLacks(t *testing.T) {
	s, engine := newScraped(t, 1, 5*time.Minute, 96*time.Hour), New(Options{})
	s.downsample()
	for _, query := range []string{`increase(c_total[10m])`, `changes(g[10m])`} {
		r := s.graph(query, 47*time.Hour, 2*time.Minute).Request
		if got, warnings := s.answer(engine, Local(s.db, series.DefaultTenant), r); len(got) == 0 || warnings != "" {
			t.Errorf("%s has %d points, and warns %q", query, len(got), warnings)
		}
	}
}

func TestDialectOfDownsampledHistogramsDoesNotExtrapolate(t *testing.T) {
	w := tableWorld([]labels.Labels{labels.FromStrings("__name__", "h")}, 24*60, func(int, int) float64 { return 0 })
	for k := range w.series[0].samples {
		n := float64(k * k)
		w.series[0].samples[k].float = &histogram.FloatHistogram{Count: n, ZeroCount: n, ZeroThreshold: 1}
	}
	db := w.load(t)
	defer db.Close()
	s, engine := &scraped{t: t, db: db, to: w.to - hour}, New(Options{})
	s.must(db.Seal(t.Context()))
	s.addWindows()
	r := inDialect(t, engine, s.graph(`increase(h[1h])`, 20*time.Hour, time.Hour).Request)
	got := ask(t.Context(), engine, Local(db, series.DefaultTenant), r)
	if !strings.Contains(fmt.Sprint(got.notes), "resolution 1h") || len(got.points) != 21 {
		t.Fatal(got)
	}
	for k, p := range got.points {
		if to, from := float64(60*(k+3)), float64(60*(k+2)); p.hist.Count != to*to-from*from {
			t.Errorf("step %d is %v, want %v", k, p.hist.Count, to*to-from*from)
		}
	}
}

//test:unraced
func TestDialectFromTheCacheAcrossPauses(t *testing.T) {
	s, panels := household(t)
	plain, from := New(Options{}), Local(s.db, series.DefaultTenant)
	for _, change := range []func(){func() {}, s.addWindows, s.downsample} {
		change()
		caching := New(Options{CacheBytes: 8 << 20, CacheCostMin: -1})
		for _, p := range panels {
			for _, back := range []time.Duration{9, 4, 0} {
				r := p.Request
				r.Start, r.End = r.Start.Add(-back*r.Step), r.End.Add(-back*r.Step)
				got, warnings := s.answer(caching, from, r)
				if want, wanted := s.answer(plain, from, r); !maps.Equal(got, want) || warnings != wanted {
					t.Errorf("%s, %d steps back: %s, warnings %q for %q", p.name, back, firstDifference(got, want), warnings, wanted)
				}
			}
		}
	}
}

func TestDialectWarnsOfAWeekend(t *testing.T) {
	s, engine := emptyScraped(t, 1, 0, 6*24*time.Hour), New(Options{})
	s.every("office", 6, 20*minuteMs, func(age int64) float64 {
		if age > 2*day && age < 4*day {
			return math.NaN()
		}
		return float64(5000 + age/hour)
	})
	s.every("up", 6, hour, func(int64) float64 { return 1 })
	s.must(s.db.Seal(t.Context()))
	r := s.graph(`increase(office[1h])`, 6*24*time.Hour, time.Hour).Request
	for _, change := range []func(){func() {}, s.addWindows} {
		change()
		r.Lookback = 0
		if _, warnings := s.answer(engine, Local(s.db, series.DefaultTenant), r); !strings.Contains(warnings, "lookback_delta") {
			t.Errorf("the warnings are %q", warnings)
		}
		r.Lookback = 72 * time.Hour
		if got, warnings := s.answer(engine, Local(s.db, series.DefaultTenant), r); warnings != "" || sumOf(got) != 143 {
			t.Errorf("with that lookback the sum is %v, and the warnings are %q", sumOf(got), warnings)
		}
	}
}

// docs/metrics/DIFFERENCES.md has this difference: VictoriaMetrics gives 10.
func TestDialectCountsEndedSeriesInAWindowWithoutAFunction(t *testing.T) {
	s, engine := emptyScraped(t, 1, 0, time.Hour), New(Options{})
	s.add("m", "old", []int64{s.to - 31*minuteMs, s.to - 30*minuteMs}, []float64{10, math.Float64frombits(value.StaleNaN)})
	s.add("m", "new", []int64{s.to - minuteMs}, []float64{10})
	for query, want := range map[string]float64{`sum(m[1h])`: 20, `sum(m)`: 10} {
		if got := sumOf(s.ask(engine, s.graph(query, 0, 0).Request)); got != want {
			t.Errorf("%s is %v, want %v", query, got, want)
		}
	}
}
