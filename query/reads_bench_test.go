package query

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// openForBenchmark returns an empty database whose clock stands at now.
func openForBenchmark(b *testing.B, now int64) *tsdb.DB {
	store, err := pebblekv.Open("data", pebblekv.Options{FS: vfs.NewMem(), Reserve: -1, MemoryBytes: 1 << 30})
	if err != nil {
		b.Fatal(err)
	}
	db, err := tsdb.Open(b.Context(), store, tsdb.Options{Now: func() time.Time { return time.UnixMilli(now) }})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := errors.Join(db.Close(), store.Close()); err != nil {
			b.Error(err)
		}
	})
	return db
}

// repeatRequest reports the CPU time of a request's first run, and that of later ones.
func repeatRequest(b *testing.B, db *tsdb.DB, request Request) {
	engine := New(Options{})
	run := func() {
		result, err := engine.Run(b.Context(), Local(db, series.DefaultTenant), request)
		if err != nil || result.Work.Decoded == 0 {
			b.Fatal("nothing was read: ", err)
		}
		result.Close()
	}
	cold := processorTime(b)
	run()
	warm := processorTime(b)
	for b.Loop() {
		run()
	}
	b.ReportMetric((processorTime(b)-warm).Seconds()*1e3/float64(b.N), "cpu-ms/op")
	b.ReportMetric((warm-cold).Seconds()*1e3, "first-cpu-ms")
}

// BenchmarkRuleOverSealedDays asks 100 counters at 30 s, without downsampling.
func BenchmarkRuleOverSealedDays(b *testing.B) {
	db, r, counters := openForBenchmark(b, thinnedFrom+31*day), rand.New(rand.NewPCG(1, 1)), make([]float64, 100)
	for start := thinnedFrom; start < thinnedFrom+31*day; start += day {
		var batch series.Batch
		for i := range counters {
			batch.AddSeries(labels.FromStrings("__name__", "c", "h", fmt.Sprint(i)))
			for at := start; at < start+day; at += 30_000 {
				counters[i] += float64(r.IntN(500))
				batch.AddSample(at, 0, counters[i])
			}
		}
		appendBatch(b, db, &batch)
		if _, err := db.Seal(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
	for _, name := range []string{"rate", "sum_over_time", "max_over_time"} {
		at := time.UnixMilli(thinnedFrom + 30*day + 13*hour)
		b.Run(name+"/30d from samples", func(b *testing.B) { // two steps take no summaries
			repeatRequest(b, db, Request{Query: "sum(" + name + "(c[30d]))", Start: at, End: at.Add(time.Minute), Step: time.Minute})
		})
		for _, span := range []string{"30d", "3d"} {
			b.Run(name+"/"+span, func(b *testing.B) {
				repeatRequest(b, db, Request{Query: fmt.Sprintf("sum(%s(c[%s]))", name, span), Start: at})
			})
		}
	}
}

// BenchmarkOneSeriesOfLastHour asks for one of 16,000 series, in the states of BenchmarkLastHour.
func BenchmarkOneSeriesOfLastHour(b *testing.B) {
	for _, state := range []string{"flushed", "sealed"} {
		b.Run(state, func(b *testing.B) {
			repeatRequest(b, openLastHour(b, state), Request{
				Query: `c{sender="steady",code="1",h="host-0007"}`, Start: tableEnd.Add(-time.Hour), End: tableEnd, Step: 15 * time.Second,
			})
		})
	}
}

// BenchmarkSealedNativeInstant asks for the last 5 of 65 minutes of 200 native histograms, which
// have about 40 buckets each.
func BenchmarkSealedNativeInstant(b *testing.B) {
	const scrapes, end = 260, thinnedFrom + 2*hour
	db, r := openForBenchmark(b, end), rand.New(rand.NewPCG(1, 1))
	for i := range 200 {
		var batch series.Batch
		batch.AddSeries(labels.FromStrings("__name__", "h", "job", fmt.Sprint(i%4), "instance", fmt.Sprint(i)))
		center, each, counts, sum := 50+25*r.Float64(), 20+r.IntN(200), make([]int64, 128), 0.0
		for scrape := int64(-20); scrape < scrapes; scrape++ {
			for range each/2 + r.IntN(each) {
				index := center + 5.2*r.NormFloat64()
				counts[int(index)]++
				sum += math.Exp2(index/8 - 12)
			}
			h := &histogram.Histogram{Schema: 3, Sum: sum, PositiveSpans: []histogram.Span{{Offset: -96, Length: 128}}}
			before := int64(0)
			for _, count := range counts {
				h.PositiveBuckets = append(h.PositiveBuckets, count-before)
				h.Count += uint64(count)
				before = count
			}
			if scrape >= 0 {
				batch.AddHistogram(series.Histogram{Timestamp: end + (scrape+1-scrapes)*15_000, Int: h.Compact(0)})
			}
		}
		appendBatch(b, db, &batch)
	}
	if _, err := db.Seal(b.Context()); err != nil {
		b.Fatal(err)
	}
	repeatRequest(b, db, Request{Query: `histogram_quantile(0.99, sum by (job) (rate(h[5m])))`, Start: time.UnixMilli(end)})
}

// BenchmarkListsOfNames asks for label names and metric names among 200,000 series in memory.
func BenchmarkListsOfNames(b *testing.B) {
	db := openForBenchmark(b, thinnedFrom)
	for pod := range 2000 {
		var batch series.Batch
		for i := range 100 {
			batch.AddSeries(labels.FromStrings("__name__", fmt.Sprint("m", min(i/2, 45)), fmt.Sprint("own", i/10), fmt.Sprint(i), "cluster", "c",
				"pod", fmt.Sprint(pod), "instance", fmt.Sprint(pod%400), "job", fmt.Sprint(pod%100), "namespace", fmt.Sprint(pod%20)))
			batch.AddSample(thinnedFrom, 0, 1)
		}
		appendBatch(b, db, &batch)
	}
	for _, of := range [][3]string{{"", "__name__", "m45"}, {"", "__name__", ".+"}, {"", "namespace", "1"}, {"", "job", "7"}, {"__name__", "job", "7"}} {
		b.Run(fmt.Sprint(of), func(b *testing.B) {
			m, before := labels.MustNewMatcher(labels.MatchRegexp, of[1], of[2]), processorTime(b)
			for b.Loop() {
				q, err := db.Querier(series.DefaultTenant, thinnedFrom-hour, thinnedFrom)
				if err != nil {
					b.Fatal(err)
				}
				var found []string
				if of[0] == "" {
					found, _, err = q.LabelNames(b.Context(), nil, m)
				} else {
					found, _, err = q.LabelValues(b.Context(), of[0], nil, m)
				}
				if err := errors.Join(err, q.Close()); err != nil || len(found) == 0 {
					b.Fatal("nothing was found: ", err)
				}
			}
			b.ReportMetric((processorTime(b)-before).Seconds()*1e6/float64(b.N), "cpu-us/op")
		})
	}
}
