package query

import (
	"fmt"
	"testing"
	"time"

	"github.com/varve-db/varve/series"
)

// BenchmarkDialectHour compares the two languages on 6,000 counters with samples 15 s apart.
func BenchmarkDialectHour(b *testing.B) {
	for _, state := range []string{"flushed", "sealed"} {
		from := Local(openLastHour(b, state), series.DefaultTenant)
		for _, c := range [][2]string{{"rate", "steady"}, {"rate", "gaps"}, {"increase", "steady"}, {"irate", "steady"}, {"changes", "steady"}} {
			r := Request{Start: tableEnd.Add(-time.Hour), End: tableEnd, Step: 15 * time.Second}
			r.Query = fmt.Sprintf(`sum by (dc) (%s(b_bucket{sender=%q}[1m]))`, c[0], c[1])
			inBothDialects(b, state+"/"+c[0]+"/"+c[1], from, r)
		}
	}
}

// BenchmarkDialectMonth does so on samples and on downsampled windows.
func BenchmarkDialectMonth(b *testing.B) {
	s := newScraped(b, 1, time.Minute, 30*24*time.Hour)
	r := Request{Query: `sum(rate(c_total[15m]))`, Start: time.UnixMilli(s.from), End: time.UnixMilli(s.to), Step: 15 * time.Minute}
	inBothDialects(b, "samples", Local(s.db, series.DefaultTenant), r)
	s.downsample()
	inBothDialects(b, "downsampled", Local(s.db, series.DefaultTenant), r)
}

func inBothDialects(b *testing.B, name string, from Columnar, written Request) {
	engine := New(Options{})
	for i, r := range []Request{written, inDialect(b, engine, written)} {
		b.Run(name+[]string{"/promql", "/metricsql"}[i], func(b *testing.B) {
			began, peak := ownProcessorTime(b), int64(0)
			for b.Loop() {
				result, err := engine.Run(b.Context(), from, r)
				if err != nil {
					b.Fatal(err)
				}
				peak = result.Work.Peak
				result.Close()
			}
			b.ReportMetric((ownProcessorTime(b)-began).Seconds()*1000/float64(b.N), "cpu-ms/op")
			b.ReportMetric(float64(peak*PointBytes), "peak-B")
		})
	}
}
