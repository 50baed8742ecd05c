package tsdb

import (
	"math"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/varve-db/varve/bench"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/series"
)

// denseHosts are 20 hosts of the OpenTelemetry Collector, with a point a second and one start timestamp.
type denseHosts struct {
	labels []series.Labels
	values []float64
	random *rand.Rand
	start  int64
	sent   int
}

const (
	denseHostSeries = 170
	denseSeries     = 20 * denseHostSeries
	densePoints     = 8192 // of a request, as the Collector's batch processor cuts them
)

func (h *denseHosts) fill(b *series.Batch) {
	b.Reset()
	for range densePoints {
		i := h.sent % denseSeries
		v := &h.values[i]
		switch place := i % denseHostSeries; {
		case place < 44: // CPU time
			*v += 100 + 10*h.random.NormFloat64()
		case place < 50: // utilization
			*v = math.Abs(*v + h.random.NormFloat64()/100)
		case place < 90:
			*v = float64(h.random.IntN(1000)) / 1000
		case place < 150: // bytes and packets
			*v += float64(80 + h.random.IntN(40))
		default:
			*v = float64(h.random.IntN(16))
		}
		b.AddEncodedRow(h.labels[i])
		b.AddSample(h.start+int64(h.sent/denseSeries)*1000, h.start, *v)
		h.sent++
	}
}

// BenchmarkDenseHosts loads an hour, and seals it. A sender with several connections overtakes its own requests.
func BenchmarkDenseHosts(b *testing.B) {
	b.Run("ordered", func(b *testing.B) { loadDenseHosts(b, 1) })
	b.Run("overtaking", func(b *testing.B) { loadDenseHosts(b, 4) })
}

func loadDenseHosts(b *testing.B, connections int) {
	must := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	for b.Loop() {
		store, err := pebblekv.Open(b.TempDir(), pebblekv.Options{MemoryBytes: 16 << 30})
		must(err)
		db, err := Open(b.Context(), store, Options{CompressStarts: true})
		must(err)
		h := denseHosts{
			labels: encodedSeries("a", denseSeries), values: make([]float64, denseSeries), random: rand.New(rand.NewPCG(1, 2)),
			start: time.Now().Truncate(24 * time.Hour).Add(-12 * time.Hour).UnixMilli(),
		}
		before, err := bench.CostSoFar(os.Getpid())
		must(err)
		report := func(step string) {
			after, err := bench.CostSoFar(os.Getpid())
			must(err)
			b.ReportMetric((after.CPUSeconds-before.CPUSeconds)*1e9/float64(h.sent), step+"-ns/point")
			b.ReportMetric(float64(after.WrittenBytes-before.WrittenBytes)/float64(h.sent), step+"-B/point")
			before = after
		}
		batches := make([]series.Batch, connections)
		for h.sent < 3600*denseSeries {
			for i := range batches {
				h.fill(&batches[i])
			}
			for _, i := range h.random.Perm(connections) {
				mustAppend(b, db, series.DefaultTenant, &batches[i])
			}
		}
		b.ReportMetric(float64(db.epochs.open().Bytes())/float64(h.sent), "memory-B/point")
		report("append")
		mustFlush(b, db)
		report("flush")
		_, err = db.Seal(b.Context())
		must(err)
		report("seal")
		must(db.Close())
		must(store.Close())
	}
}
