//go:build unix

package tsdb

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/read"
)

// BenchmarkLateSamples changes four past days of counters at 30 s with windows, and runs a day of upkeep after each
// change. It reports the CPU time, and as shares of the store the bytes written and the new files, which a backup copies.
// It also reports the CPU time of a panel of 100 other series, to its usual one.
func BenchmarkLateSamples(b *testing.B) {
	for _, count := range []int{1000, 10_000} {
		b.Run(fmt.Sprint("series=", count), func(b *testing.B) {
			for b.Loop() {
				s := newLateStore(b, count)
				s.measure("late", func() {
					for i := range int64(12) {
						for day := s.from; day < s.to; day += dayMillis {
							s.write("report", point{day + i*monthHour, 1})
						}
						s.upkeep(10 * time.Minute)
					}
				})
				s.measure("backfill", func() { s.fill("rule", 150*time.Second) })
				s.measure("delete", func() {
					s.delete("report", math.MinInt64, math.MaxInt64)
					s.delete("rule", math.MinInt64, math.MaxInt64)
				})
				b.ReportMetric(s.panelRatio(), "panel-ratio")
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

// lateStore is a lateFixture on the disk.
type lateStore struct {
	*lateFixture
	b       *testing.B
	dir     string
	metrics *prometheus.Registry
}

func newLateStore(b *testing.B, count int) *lateStore {
	s := &lateStore{b: b, dir: b.TempDir(), metrics: prometheus.NewRegistry()}
	store, err := pebblekv.Open(s.dir, pebblekv.Options{Registerer: s.metrics, Reserve: -1})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = store.Close() })
	s.lateFixture = emptyLateFixture(b, store, 4)
	r := rand.New(rand.NewPCG(1, 153))
	for day := s.from; day < s.to; day += dayMillis {
		for first := 0; first < count; first += 100 {
			var batch series.Batch
			for i := range 100 {
				batch.AddSeries(labels.FromStrings("__name__", fmt.Sprint("m", first), "pod", fmt.Sprint(i)))
				for at, v := day, 0; at < day+dayMillis; at, v = at+30_000, v+r.IntN(8) {
					batch.AddSample(at, 0, float64(v))
				}
			}
			mustAppend(b, s.db, series.DefaultTenant, &batch)
		}
		mustFlush(b, s.db)
	}
	s.passDay()
	return s
}

// passDay also has the store flush its memtable every two hours, as other writes would.
func (s *lateStore) passDay() {
	for range 12 {
		s.upkeep(2 * time.Hour)
		s.flushMemtable()
	}
	for busy := true; busy; { // with Pebble's compactions
		busy = s.cpuSeconds(func() { time.Sleep(500 * time.Millisecond) }) > 0.005
	}
}

func (s *lateStore) measure(name string, change func()) {
	before, written := s.files(), s.written()
	debug.FreeOSMemory()
	took := s.cpuSeconds(func() {
		change()
		s.passDay()
	})
	var stored, added float64
	for file, size := range s.files() {
		stored += size
		added += size - before[file]
	}
	s.b.ReportMetric(stored/1e6, "store-MB")
	s.b.ReportMetric(1000*took, name+"-cpu-ms")
	s.b.ReportMetric(100*(s.written()-written)/stored, name+"-written-%")
	s.b.ReportMetric(100*added/stored, name+"-backup-%")
}

func (s *lateStore) files() map[string]float64 {
	names, err := filepath.Glob(filepath.Join(s.dir, "*.sst"))
	s.must(nil, err)
	sizes := map[string]float64{}
	for _, name := range names {
		if info, err := os.Stat(name); err == nil {
			sizes[name] = float64(info.Size())
		}
	}
	return sizes
}

func (s *lateStore) written() float64 {
	families, err := s.metrics.Gather()
	s.must(nil, err)
	for _, f := range families {
		if f.GetName() == "varve_kv_written_bytes_total" {
			return f.Metric[0].GetCounter().GetValue()
		}
	}
	s.Fatal("the store does not count the bytes that it writes")
	return 0
}

// panelRatio measures in turns without late samples, and with sealed, flushed and unflushed ones. It returns the median.
func (s *lateStore) panelRatio() float64 {
	var ratios []float64
	for range 9 {
		usual := s.panel()
		s.fill("rule", 150*time.Second)
		s.upkeep(2 * time.Hour)
		s.fill("rule", time.Hour)
		mustFlush(s, s.db)
		s.fill("rule", time.Hour)
		ratios = append(ratios, s.panel()/usual)
		s.delete("rule", math.MinInt64, math.MaxInt64)
	}
	slices.Sort(ratios)
	return ratios[len(ratios)/2]
}

// panel returns the best of some rounds.
func (s *lateStore) panel() float64 {
	best := math.Inf(1)
	for range 5 {
		best = min(best, s.cpuSeconds(func() {
			for range 20 {
				s.readWindows("m0", time.Hour, func(r *read.WindowReader, i int) {
					if _, err := r.Read(s.Context(), i); err != nil {
						s.Fatal(err)
					}
				})
			}
		}))
	}
	return best
}

func (s *lateStore) cpuSeconds(work func()) float64 {
	var before, after syscall.Rusage
	s.must(nil, syscall.Getrusage(syscall.RUSAGE_SELF, &before))
	work()
	s.must(nil, syscall.Getrusage(syscall.RUSAGE_SELF, &after))
	return time.Duration(after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano()).Seconds()
}
