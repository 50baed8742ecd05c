package query

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/internal/vector"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

const denseSeries, denseSamples = 72, 4 * 3600 // of each metric

// BenchmarkDense reads four hours at 1 s with start timestamps, as OpenTelemetry sends them.
// Counters and ratios have all their digits.
func BenchmarkDense(b *testing.B) {
	b.Run("sealed", func(b *testing.B) { benchmarkDense(b, denseSamples) })
	b.Run("hour flushed", func(b *testing.B) { benchmarkDense(b, denseSamples-3600) })
	b.Run("floor", func(b *testing.B) { b.Run("avg_over_time(ratio[5m])", benchmarkDenseFloor) })
}

func nextRatio(r *rand.Rand, v float64) float64 { return min(math.Abs(v+r.NormFloat64()/20), 1) }

// benchmarkDenseFloor only decodes compacted ratios, and adds up their windows. It finds no series, and reads no file.
func benchmarkDenseFloor(b *testing.B) {
	const window, columnSamples = 300, 3 * 300
	r, encoder := rand.New(rand.NewPCG(1, 1)), column.NewEncoder(column.Balanced)
	values := make([]float64, denseSamples)
	var columns [denseSeries][][]byte
	for host := range columns {
		for i := 1; i < len(values); i++ {
			values[i] = nextRatio(r, values[i-1])
		}
		for part := range slices.Chunk(values, columnSamples) {
			columns[host] = append(columns[host], encoder.AppendValues(nil, part))
		}
	}
	var decoder column.Decoder
	var totals vector.Totals
	began := processorTime(b)
	for b.Loop() {
		for _, encoded := range columns {
			for i, part := range encoded {
				if err := decoder.Values(values[i*columnSamples:][:columnSamples], part); err != nil {
					b.Fatal(err)
				}
			}
			for four := range slices.Chunk(values, 4*window) {
				vector.Sums(&totals, &[4][]float64{four[:window], four[window:], four[2*window:], four[3*window:]})
			}
		}
	}
	b.ReportMetric(float64(processorTime(b)-began)/float64(b.N)/denseSeries/denseSamples, "cpu-ns/sample")
}

func benchmarkDense(b *testing.B, sealed int) {
	db, engine := denseStore(b, sealed), New(Options{})
	for _, query := range []string{
		"rate(cpu_total[5m])", "avg_over_time(ratio[5m])", "avg_over_time(ratio[1h])", "max_over_time(ratio[5m])", "last_over_time(bytes[5m])",
	} {
		b.Run(query, func(b *testing.B) {
			request := Request{Query: "avg(" + query + ")", Start: tableEnd.Add(-4 * time.Hour), End: tableEnd, Step: 5 * time.Minute}
			began := processorTime(b)
			for b.Loop() {
				result, err := engine.Run(b.Context(), Local(db, series.DefaultTenant), request)
				if err != nil {
					b.Fatal(err)
				}
				result.Close()
			}
			b.ReportMetric(float64(processorTime(b)-began)/float64(b.N)/denseSeries/denseSamples, "cpu-ns/sample")
		})
	}
}

// denseStore seals the first samples of each series, and flushes the others.
func denseStore(b *testing.B, sealed int) *tsdb.DB {
	must := func(_ any, err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	store, err := pebblekv.Open("data", pebblekv.Options{FS: vfs.NewMem(), Reserve: -1, MemoryBytes: 4 << 30})
	must(nil, err)
	db, err := tsdb.Open(b.Context(), store, tsdb.Options{Now: func() time.Time { return tableEnd }})
	must(nil, err)
	b.Cleanup(func() { must(nil, errors.Join(db.Close(), store.Close())) })
	r := rand.New(rand.NewPCG(1, 1))
	start := tableEnd.Add(-4 * time.Hour).UnixMilli()
	metrics := []struct {
		name   string
		next   func(v float64) float64
		values [denseSeries]float64
	}{
		{name: "cpu_total", next: func(v float64) float64 { return v + 100 + 5*r.NormFloat64() }},
		{name: "ratio", next: func(v float64) float64 { return nextRatio(r, v) }},
		{name: "bytes", next: func(v float64) float64 { return max(1e9, v+math.Round(5*r.NormFloat64())) }},
	}
	write := func(from, to int) {
		for i := range len(metrics) * denseSeries {
			m, host := &metrics[i/denseSeries], i%denseSeries
			var batch series.Batch
			batch.AddSeries(labels.FromStrings("__name__", m.name, "h", fmt.Sprint(host)))
			for k := from; k < to; k++ {
				m.values[host] = m.next(m.values[host])
				batch.AddSample(start+int64(k)*1000, start-1, m.values[host])
			}
			if outcome, err := db.Append(b.Context(), series.DefaultTenant, &batch); err != nil || !outcome.Refused.Empty() {
				b.Fatal(err, outcome.Refused.String())
			}
		}
	}
	write(0, sealed)
	must(db.Seal(b.Context()))
	for from := sealed; from < denseSamples; from += 600 {
		write(from, from+600)
		must(nil, db.Flush(b.Context()))
	}
	return db
}
