package query

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// BenchmarkRuleOverThirtyDays evaluates rules over 1,000 downsampled series between the ends of
// windows, and reports their processor time. Just after midnight the two ends weigh most.
func BenchmarkRuleOverThirtyDays(b *testing.B) {
	const now = thinnedFrom + 30*day + 13*hour
	engine, from := New(Options{}), Local(openThirtyDays(b, now), series.DefaultTenant)
	for _, query := range []string{`sum(increase(c[30d]))`, `max_over_time(c[30d])`, `avg_over_time(c[30d])`} {
		for _, h := range []int64{0, 12} {
			b.Run(fmt.Sprintf("%s/at %02d:31", query, h), func(b *testing.B) {
				before := processorTime(b)
				for b.Loop() {
					result, err := engine.Run(b.Context(), from, Request{Query: query, Start: time.UnixMilli(thinnedFrom + 30*day + h*hour + 31*60_000)})
					if err != nil || result.Work.Windows == 0 {
						b.Fatal("no windows were read: ", err)
					}
					result.Close()
				}
				b.ReportMetric((processorTime(b)-before).Seconds()*1e3/float64(b.N), "cpu-ms/op")
			})
		}
	}
}

// openThirtyDays stores counters up to now, with their windows and month copies. The days in
// which a range ends have a sample every 15 s. Of those between only windows are read, and they
// have one every 2 min.
func openThirtyDays(b *testing.B, now int64) *tsdb.DB {
	b.Helper()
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
	r, counters := rand.New(rand.NewPCG(1, 1)), make([]float64, 1000)
	for start := thinnedFrom; start < now; start += day {
		interval := int64(120_000)
		if start == thinnedFrom || start+day > now {
			interval = 15_000
		}
		for i := range counters {
			var batch series.Batch
			batch.AddSeries(labels.FromStrings("__name__", "c", "h", fmt.Sprint(i)))
			for at := start + int64(i/100); at < min(start+day, now); at += interval {
				counters[i] += float64(r.IntN(500))
				batch.AddSample(at, 0, counters[i])
			}
			appendBatch(b, db, &batch)
		}
		if _, err := db.Seal(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
	if err := db.SetDownsampling([]time.Duration{5 * time.Minute, time.Hour}); err != nil {
		b.Fatal(err)
	}
	if _, err := db.Downsample(b.Context()); err != nil {
		b.Fatal(err)
	}
	if _, err := tsdb.NewMonths(db, func() bool { return true }).Step(b.Context()); err != nil {
		b.Fatal(err)
	}
	return db
}
