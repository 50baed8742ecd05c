//go:build e2e && linux

package large

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

// The days are written with the writer of compactions, because remote write takes over ten times the CPU time.
// So the store is that of a server at rest: each day is one generation, and the log is empty.

const (
	day           = 24 * time.Hour
	interval      = 15 * time.Second
	samplesPerDay = int(day / interval)
	metrics       = 100
	hosts         = 100
	// dayBytes is the least that a day takes: no encoding shrinks 63 random bits.
	dayBytes = metrics * hosts * samplesPerDay / 8 * 63
	// patterns is how many series of a day have their own values. The others repeat them, which saves their encoding.
	// The repeats lie megabytes apart, where no compression of the store finds them.
	patterns = 101
)

// dayStart returns when day n begins. The dates are fixed, so that a filled store stays usable.
func dayStart(n int) time.Time { return time.Date(2015, 1, 1+n, 0, 0, 0, 0, time.UTC) }

// fill adds days to the store in dir until it has the size, and links it into another directory. It returns its days.
func fill(b *testing.B, dir, linked string, bytes int64) (days int) {
	store, err := pebblekv.Open(dir, pebblekv.Options{})
	must(b, err)
	defer func() { must(b, store.Close()) }()
	listed, err := block.List(b.Context(), store, func(_ []byte, err error) { b.Error(err) })
	must(b, err)
	for days = len(listed.Readable); int64(days)*int64(dayBytes) < bytes; days++ {
		writeDay(b, store, days)
	}
	must(b, store.Checkpoint(linked))
	return days
}

// writeDay writes the same rows each time, so it can repeat a day that was interrupted.
func writeDay(b *testing.B, store *pebblekv.Store, n int) {
	times := make([]int64, samplesPerDay)
	for i := range times {
		times[i] = dayStart(n).Add(time.Duration(i) * interval).UnixMilli()
	}
	id := block.ID{Tenant: series.DefaultTenant, Resolution: block.Raw, Start: times[0], Generation: uint32(n + 1)}
	plan := block.PlanSlices(times[0], dayStart(n+1).UnixMilli(), uint64(samplesPerDay))
	w := block.NewSealWriter(store, id, day.Milliseconds(), plan, column.Balanced)
	defer w.Abandon()

	var samples [patterns]chunks.Columns
	var encoded [patterns]block.Encoded
	encoder := w.NewEncoder()
	for i := range patterns {
		samples[i] = chunks.Columns{Times: times, Values: noise(rand.NewPCG(uint64(n), uint64(i)))}
		w.Encode(&encoded[i], encoder, labelsOf(i), &samples[i])
	}
	for i := range metrics * hosts {
		ls := labelsOf(i)
		unread := encoded[i%patterns]
		must(b, w.AddSamples(ls, &samples[i%patterns], nil, &unread))
		must(b, w.AddPostings(uint32(i), ls))
		must(b, w.AddLabelSet(uint32(i), ls))
	}

	generation, tables, err := w.Finish()
	must(b, err)
	must(b, store.Ingest(b.Context(), tables))
	var batch kv.Batch
	generation.AddSummary(&batch)
	must(b, store.Apply(&batch, kv.Sync))
}

func labelsOf(i int) series.Labels {
	name := fmt.Sprintf("noise_%02d", i/hosts)
	return series.AppendLabels(nil, labels.FromStrings("__name__", name, "instance", fmt.Sprintf("host-%02d", i%hosts)))
}

// noise returns a day of values. Without the top bit of the exponent, they lie between -2 and 2.
func noise(random *rand.PCG) []float64 {
	values := make([]float64, samplesPerDay)
	for i := range values {
		values[i] = math.Float64frombits(random.Uint64() &^ (1 << 62))
	}
	return values
}
