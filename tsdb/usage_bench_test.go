package tsdb

import (
	"math"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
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
