package otlp

import (
	"syscall"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/otel/recorded"
	"github.com/varve-db/varve/series"
)

var recordings = []recorded.Recording{recorded.Hosts, recorded.Processes, recorded.Services, recorded.Spans}

// paths counts the samples of a replay, those of the general path, and the rows of points that got labels.
type paths struct{ samples, general, labelled int }

// replay decodes requests as a server with otlp.separate-resources does, and finds their series.
func replay(t testing.TB, d *Decoder, stored *seriesStore, requests []recorded.Request) (p paths) {
	found := func(_ series.Labels, m Mixture) { t.Errorf("separate resources give %+v", m) }
	for _, request := range requests {
		batch := stored.batch(0)
		d.Watch(stored.writers, "", found)
		if err := d.Decode(batch, request.Body); err != nil {
			t.Fatal(err)
		}
		p.samples += samplesIn(batch)
		p.general += batch.General
		for row := range batch.Rows {
			if batch.KnownSeries(row) == 0 && string(batch.Labels(row).Get(series.MetricName)) != "target_info" {
				p.labelled++
			}
		}
		stored.add(0, batch)
	}
	return p
}

func TestRealSendersTakeTheFastPath(t *testing.T) {
	for _, name := range recordings {
		requests := recorded.Load(t, time.Unix(storyEpoch, 0), name)
		o, stored := Options{SeparateResources: true, Resources: NewResources(nil)}, newSeriesStore()
		replay(t, NewDecoder(o), stored, requests)
		// Other decoders find the resources in the cache, and then the series.
		if p := replay(t, NewDecoder(o), stored, requests); p.samples == 0 || p.general > 0 {
			t.Errorf("%s: %d of %d samples took the general path again", name, p.general, p.samples)
		}
		if p := replay(t, NewDecoder(o), stored, requests); p.labelled > 0 {
			t.Errorf("%s: %d of %d samples were not recognized", name, p.labelled, p.samples)
		}
	}
}

// BenchmarkNanosecondsPerSample decodes what the real Collector and SDKs have written, again and again.
func BenchmarkNanosecondsPerSample(b *testing.B) {
	for _, name := range recordings {
		b.Run(string(name), func(b *testing.B) {
			requests := recorded.Load(b, time.Unix(storyEpoch, 0), name)
			d, stored := NewDecoder(Options{SeparateResources: true}), newSeriesStore()
			samples := replay(b, d, stored, requests).samples
			allocations := testing.AllocsPerRun(5, func() { replay(b, d, stored, requests) })
			began := processorTime(b)
			for b.Loop() {
				replay(b, d, stored, requests)
			}
			b.ReportMetric(float64(processorTime(b)-began)/float64(b.N*samples), "cpu-ns/sample")
			b.ReportMetric(allocations/float64(samples), "allocs/sample")
		})
	}
}

// processorTime returns the processor time that the process has used.
func processorTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
