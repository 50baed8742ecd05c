package tsdb

import (
	"errors"
	"math"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

// BenchmarkUsage measures each of a million sealed series, as the cardinality by day does.
func BenchmarkUsage(b *testing.B) {
	const pods = 5000
	db := openDB(b, benchStore(b), testOptions())
	fillCensus(b, db, pods, true)
	days, err := db.Days(series.DefaultTenant)
	if err != nil || len(days) != 1 {
		b.Fatalf("days %v: %v", days, err)
	}
	before, bytes := cpuTime(), 0.0
	for b.Loop() {
		q, err := db.Querier(series.DefaultTenant, math.MinInt64, math.MaxInt64)
		if err != nil {
			b.Fatal(err)
		}
		found := 0
		err = q.Usage(b.Context(), nil, nil, func(_ labels.Labels, use series.Usage) error {
			found++
			bytes += use.DiskBytes
			return nil
		})
		if err != nil || q.Close() != nil || found != 200*pods {
			b.Fatalf("%d series: %v", found, err)
		}
	}
	b.ReportMetric((cpuTime()-before).Seconds()/float64(b.N), "cpu-s/op")
	b.ReportMetric(bytes/float64(b.N)/float64(days[0].Bytes), "estimated/disk")
}

// BenchmarkCountUsageOfALiveDay counts series that are in memory, then also in four flushes, and then also sealed.
func BenchmarkCountUsageOfALiveDay(b *testing.B) {
	const pods, samples = 1600, 20
	db, at := openDB(b, benchStore(b), testOptions()), testNow.UnixMilli()-dayMillis
	scrape := func() {
		mustFlush(b, db)
		db.letFlushedGo()
		at += 100 * samples
		appendCadvisor(b, db, pods, at, samples)
	}
	count := func(b *testing.B) {
		before := cpuTime()
		for b.Loop() {
			q, err := db.Querier(series.DefaultTenant, 0, math.MaxInt64)
			if err != nil {
				b.Fatal(err)
			}
			sums := &pairSums{sums: map[labels.Label]block.PairWeight{}, room: math.MaxInt64}
			if err := errors.Join(q.CountUsage(b.Context(), nil, nil, sums), q.Close()); err != nil {
				b.Fatal(err)
			}
		}
		b.ReportMetric(float64(cpuTime()-before)/float64(b.N*pods*125), "cpu-ns/series")
	}
	scrape()
	b.Run("memory", count)
	for range 4 {
		scrape()
	}
	b.Run("flushed", count)
	mustFlush(b, db)
	if reports, err := db.Seal(b.Context()); err != nil || len(reports) != 1 {
		b.Fatal(reports, err)
	}
	scrape()
	scrape()
	b.Run("sealed-early", count)
}
