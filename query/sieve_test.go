package query

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// rhythmic are series that are scraped at steady intervals, half of the hosts some
// milliseconds late, so that readers leave out what no step looks at: gauges with markers
// of staleness and gaps, counters with and without resets, and buckets on one another. So
// many of their 1,500 samples are sealed, those up to flushed lie in chunks on disk, and
// the others in memory.
func rhythmic(t *testing.T, r *rand.Rand, sealed, flushed int) *tsdb.DB {
	t.Helper()
	store, err := pebblekv.Open("data", pebblekv.Options{FS: vfs.NewMem(), Reserve: -1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	db, err := tsdb.Open(context.Background(), store, tsdb.Options{Now: func() time.Time { return tableEnd }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	const samples = 1500
	start := tableEnd.Add(-samples * 15 * time.Second).UnixMilli()
	late := int64(0) // at most
	var batches [3]series.Batch
	add := func(phase int64, next func(k int) float64, pairs ...string) {
		for i := range batches {
			if reason, detail := batches[i].AddSeries(labels.FromStrings(pairs...)); reason != "" {
				t.Fatal(detail)
			}
		}
		for k := range samples {
			batch := &batches[0]
			if k >= sealed {
				batch = &batches[1]
			}
			if k >= flushed {
				batch = &batches[2]
			}
			if v := next(k); !math.IsInf(v, 0) { // a gap
				batch.AddSample(start+int64(k)*15_000+phase+int64(k)*7919%(late+1), 0, v)
			}
		}
	}
	for host := range 6 {
		h, phase := fmt.Sprint("h", host), int64(r.IntN(3)*4_000)
		late = int64(host / 3 * 40)
		v, every := 1000.0, 50+r.IntN(400)
		add(phase, func(k int) float64 {
			switch v += float64(r.IntN(201) - 100); {
			case host%4 == 1 && k%every == 0:
				return math.Float64frombits(value.StaleNaN)
			case host%4 == 2 && k > 700 && k < 720:
				return math.Inf(1)
			}
			return v / 100
		}, "__name__", "m", "h", h)
		n := 0.0
		add(phase, func(k int) float64 {
			if n += float64(r.IntN(500)); host%2 == 1 && k%every == 7 {
				n = 0
			}
			return n
		}, "__name__", "c_total", "h", h)
		load, partly := 50.0, 0.5*float64(host%2) // of one host in two the last are no whole numbers
		add(phase, func(k int) float64 {
			if load = min(max(load+math.Round(r.NormFloat64()), 0), 100); host == 3 && k%every == 9 {
				return math.Float64frombits(value.StaleNaN)
			} else if k > 1200 {
				return load + partly
			}
			return load
		}, "__name__", "w", "h", h)
		var below [samples]float64
		for _, le := range []string{"0.1", "0.5", "1", "5", "+Inf"} {
			more := 0.0
			add(phase, func(k int) float64 {
				if r.IntN(5) == 0 {
					more += float64(r.IntN(9))
				}
				if host%3 == 1 && k == 900 {
					more, below[k] = 0, 0
				}
				below[k] += more
				return below[k]
			}, "__name__", "b_bucket", "h", h, "le", le)
		}
	}
	// A pod ends with a marker, which may be alone in its column, chunk or batch. Its values are constant, rise seldom or
	// steadily, or fall once near the end.
	for pod, end := range []int{0, 1, 300, 699, 700, 1023, 1024, 1025, 1100, 1300, 1301, 1400, 1499, samples} {
		late = int64(pod % 4 / 3 * 40)
		for kind, valueAt := range []func(k int) float64{
			func(int) float64 { return 3 },
			func(int) float64 { return -0.25 },
			func(k int) float64 { return float64(k / 170) },
			func(k int) float64 { return float64(k*7+k*k%5) / 10 },
			func(k int) float64 { return float64(k % max(end-20, 1)) },
		} {
			add(0, func(k int) float64 {
				switch {
				case k == end:
					return math.Float64frombits(value.StaleNaN)
				case k > end:
					return math.Inf(1)
				}
				return valueAt(k)
			}, "__name__", "pod_total", "pod", fmt.Sprint(pod), "kind", fmt.Sprint(kind))
		}
	}
	for i := range batches {
		outcome, err := db.Append(context.Background(), series.DefaultTenant, &batches[i])
		if err != nil || !outcome.Refused.Empty() {
			t.Fatal(err, outcome.Refused.String())
		}
		switch i {
		case 0:
			_, err = db.Seal(context.Background())
		case 1:
			err = db.Flush(context.Background())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return db
}

// TestSieve compares the executors where samples keep a rhythm, at steps that are a
// multiple of it and at others.
//
//test:unraced
func TestSieve(t *testing.T) {
	for _, places := range [][2]int{{1500, 1500}, {1100, 1300}, {1400, 1400}, {0, 700}} {
		t.Run(fmt.Sprint(places), func(t *testing.T) { sieve(t, places[0], places[1]) })
	}
}

func sieve(t *testing.T, sealed, flushed int) {
	r := rand.New(rand.NewPCG(7, 7))
	db := rhythmic(t, r, sealed, flushed)
	engine := New(Options{})
	for _, text := range []string{
		"m", "timestamp(m)", "avg by (h) (m)", "topk(3, m)", "m offset 10m", "m @ end()", "m + on (h) c_total",
		"rate(c_total[%s])", "increase(c_total[%s])", "delta(m[%s])", "rate(c_total[%s] offset 7m)", "rate(m[%s])",
		"rate(b_bucket[%s])", "histogram_quantile(0.9, sum by (le) (rate(b_bucket[%s])))", "b_bucket",
		"max_over_time(rate(b_bucket[%s])[10m:1m])", "rate(c_total[%s] @ end())", "resets(b_bucket[%s])",
		"avg_over_time(w[%s])", "sum_over_time(w[%s])", "sum_over_time(w[%s] offset 7m)", "avg_over_time(c_total[%s])",
		"avg_over_time(w[%s] @ end())", "sum_over_time(c_total[%s])", "sum_over_time(b_bucket[%s])",
		"pod_total", "rate(pod_total[%s])", "delta(pod_total[%s])", "last_over_time(pod_total[%s])", "count_over_time(pod_total[%s])",
		"min_over_time(pod_total[%s])", "max_over_time(pod_total[%s])", "max_over_time(c_total[%s])", "min_over_time(m[%s])",
	} {
		for range 10 {
			step := []time.Duration{15, 30, 45, 60, 75, 120, 300, 720, 900, 3600}[r.IntN(10)] * time.Second
			span := time.Duration(1+r.IntN(30)) * 30 * time.Second
			end := tableEnd.Add(time.Duration(r.IntN(600)-500) * time.Second)
			request := Request{End: end, Step: step, Start: end.Add(-time.Duration(r.IntN(7*3600)) * time.Second)}
			if r.IntN(8) == 0 {
				request.Start, request.Step = request.End, 0
			}
			request.Query = strings.Replace(text, "%s", span.String(), 1)
			var answers [2]answer
			for i := range answers {
				request.Reference = i == 1
				result, err := engine.Run(context.Background(), Local(db, series.DefaultTenant), request)
				answers[i] = answerOf(request.Query, result, err)
				if err == nil {
					result.Close()
				}
			}
			if d := difference(answers[1], answers[0]); d != "" {
				t.Fatalf("%s from %v to %v each %v: %s", request.Query, request.Start, request.End, request.Step, d)
			}
		}
	}
}

// TestSieveOfEndedSeries checks that the marker at the end of a pod's counter does not have all its values decoded.
func TestSieveOfEndedSeries(t *testing.T) {
	db := rhythmic(t, rand.New(rand.NewPCG(7, 7)), 1500, 1500)
	querier, err := db.Querier(series.DefaultTenant, 0, tableEnd.UnixMilli())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = querier.Close() }()
	set, err := querier.SelectColumns(t.Context(), 0, tableEnd.UnixMilli(),
		labels.MustNewMatcher(labels.MatchEqual, "pod", "11"), labels.MustNewMatcher(labels.MatchEqual, "kind", "3"))
	if err != nil || set.Len() != 1 {
		t.Fatal(set, err)
	}
	reader := set.Reader()
	defer reader.Close()
	for _, ofRange := range []bool{true, false} {
		reader.Sieve(func(*chunks.Columns) column.Sieve { return column.Sieve{Every: 60, Rising: ofRange} })
		c, err := reader.Read(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		hasMarker := value.IsStaleNaN(c.Values[len(c.Values)-1])
		if c.Known.Rising != ofRange || hasMarker == ofRange || len(c.Times) != len(c.Values) {
			t.Errorf("for a range function %v: %+v, marker %v, %d times, %d values", ofRange, c.Known, hasMarker, len(c.Times), len(c.Values))
		}
	}
}
