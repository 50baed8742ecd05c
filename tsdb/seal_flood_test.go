package tsdb

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/bench"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/internal/spill"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/compact"
	"github.com/varve-db/varve/tsdb/rollup"
	"github.com/varve-db/varve/tsdb/view"
)

// sealDay is the start of a day that is over.
var sealDay = testNow.Add(-60 * time.Hour).UnixMilli()

func mustWork(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// sealFlushes seals the flushes of sealDay, and leaves its sealed generations alone.
func sealFlushes(t testing.TB, db *DB) {
	t.Helper()
	p := view.Partition{Tenant: series.DefaultTenant, Start: sealDay}
	_, err := db.sealPartition(t.Context(), sealPlan{Partition: p, level: column.Fast})
	mustWork(t, err)
}

// flushMixture flushes a flood, steady series, and series that a flush sorts otherwise than a seal.
func flushMixture(t *testing.T, db *DB, r *rand.Rand, hour int64) {
	var batch series.Batch
	at := sealDay + hour*3_600_000
	for range 300 {
		path := fmt.Sprint(strings.Repeat("/a\x00", r.IntN(60)), r.Uint32())
		batch.AddSeries(labels.FromStrings("__name__", "flood", "path", path, "pod", fmt.Sprint(r.IntN(2))))
		batch.AddSample(at+r.Int64N(1000), 0, 1)
		batch.AddSeries(labels.FromStrings("A", fmt.Sprint(r.IntN(3)), "__name__", fmt.Sprint("name_", r.IntN(3000))))
		batch.AddSample(at, 0, 1)
	}
	for i := range 60 {
		batch.AddSeries(labels.FromStrings("__name__", "latency", "le", fmt.Sprint(i%12), "pod", fmt.Sprint(i/12)))
		for n := range int64(50) {
			batch.AddSample(at+n*15_000, 0, r.Float64())
		}
	}
	mustAppend(t, db, series.DefaultTenant, &batch)
	mustWork(t, db.Flush(t.Context()))
}

// sealedContents is what a budget must not change.
type sealedContents struct {
	Series  uint32
	Samples uint64
	Digests []block.Digest
	Index   []string // the rows of postings and labels
}

func contentsOfSealed(t *testing.T, db *DB) (all []sealedContents) {
	v, err := db.current.Acquire()
	mustWork(t, err)
	defer db.current.Release(v)
	for _, g := range v.All() {
		f := g.Flushes[0]
		c := sealedContents{Series: f.NewSeries, Samples: f.Samples, Digests: f.Sealed.Digests}
		mustWork(t, kv.Each(db.store, append(g.ID.Prefix(), 'p'), append(g.ID.Prefix(), 't'), func(key, value []byte) error {
			c.Index = append(c.Index, string(key), string(value))
			return nil
		}))
		all = append(all, c)
	}
	return all
}

//test:unraced
func TestSealGivesTheSameInAnyMemory(t *testing.T) {
	seed := seeds.Of(t)
	run := func(m Memory) []sealedContents {
		o, store := testOptions(), memkv.New(memkv.Options{})
		o.Memory = m
		db, r := openDB(t, store, o), rand.New(rand.NewPCG(seed, 1))
		for hour := range int64(11) {
			flushMixture(t, db, r, hour)
			if hour%3 == 2 {
				sealFlushes(t, db)
			}
		}
		mustSeal(t, db)
		setDownsampling(t, db)
		_, err := db.Downsample(t.Context())
		mustWork(t, err)
		mustBeWhole(t, store, "after the seals")
		return contentsOfSealed(t, db)
	}
	want := run(Memory{})
	if len(want) != 1+len(downsampleWidths) {
		t.Fatalf("%d generations", len(want))
	}
	for _, bytes := range []int64{48 << 10, 256 << 10} {
		folder := filepath.Join(t.TempDir(), "spill")
		if !reflect.DeepEqual(run(Memory{JobBytes: bytes, SpillFolder: folder}), want) {
			t.Errorf("%d bytes give other contents", bytes)
		}
		if left, err := os.ReadDir(folder); err != nil || len(left) > 0 {
			t.Errorf("%d bytes: the folder was not used, or files stay: %v, %v", bytes, left, err)
		}
	}
}

func TestSealWithoutRoomToSpillKeepsItsInputs(t *testing.T) {
	o, store := testOptions(), memkv.New(memkv.Options{})
	o.Memory = Memory{JobBytes: 64 << 10, SpillFolder: t.TempDir()}
	old := filepath.Join(o.Memory.SpillFolder, "query-1.tmp")
	mustWork(t, os.WriteFile(old, nil, 0o600))
	db := openDB(t, store, o)
	if _, err := os.Stat(old); err == nil {
		t.Error("the file of a killed process stays")
	}
	flushMixture(t, db, rand.New(rand.NewPCG(seeds.Of(t), 1)), 0)
	failed := map[bool]bool{} // by whether the postings failed
	for room := int64(1); ; room += 8 << 10 {
		disk := spill.NewDisk(spill.Folder(o.Memory.SpillFolder).Create, spill.DiskOptions{BytesMax: room})
		db.jobs.Budget.Disk = disk
		reports, err := db.Seal(t.Context())
		if disk.Bytes() != 0 {
			t.Fatalf("%d bytes stay after %v", disk.Bytes(), err)
		}
		if err == nil && reports[0].Series > 600 {
			break
		}
		if !errors.Is(err, spill.ErrNoRoom) {
			t.Fatal(reports, err)
		}
		failed[strings.Contains(err.Error(), "sort postings")] = true
	}
	if len(failed) != 2 {
		t.Errorf("only one sorter failed: %v", failed)
	}
	mustBeWhole(t, store, "after the seal")
}

// flushSeries flushes one sample for each of the series [from, to).
func flushSeries(t testing.TB, db *DB, from, to int, sample func(i int) (labels.Labels, int64)) {
	var batch series.Batch
	for i := from; i < to; i++ {
		ls, at := sample(i)
		batch.AddSeries(ls)
		batch.AddSample(sealDay+at, 0, float64(i%7))
		if i%2000 == 0 || i == to-1 {
			mustAppend(t, db, series.DefaultTenant, &batch)
			batch.Reset()
		}
	}
	mustWork(t, db.Flush(t.Context()))
}

// jobHeap returns the live memory that a job adds at most, as seen at some of its steps and rows.
// The job gets the generations of db and a sink for its rows.
func jobHeap(t *testing.T, db *DB, job func(*compact.Env, *view.View, rowSink) error) (peak int64) {
	live := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	v, err := db.current.Acquire()
	mustWork(t, err)
	defer db.current.Release(v)
	runtime.GC() // empties the pools
	before := live()
	looker := func(next int) func() error {
		calls := 0
		return func() error {
			calls++
			if calls == next {
				peak = max(peak, live()-before)
				next *= 3
			}
			return nil
		}
	}
	env := compact.Env{Store: db.store, Log: db.log, Now: db.options.Now, Budget: db.jobs.Budget, Ended: looker(8)}
	atRow := looker(2000)
	mustWork(t, job(&env, v, func(_, _ []byte) error { return atRow() }))
	return peak
}

// TestSealHeapDoesNotGrowWithSeries uses series that each have their own name or path, target and timestamp.
//
//test:unraced
func TestSealHeapDoesNotGrowWithSeries(t *testing.T) {
	const budget, few, many = 1 << 20, 8000, 32_000
	ctx := t.Context()
	seal := func(env *compact.Env, v *view.View, to rowSink) error {
		m := compact.Merge{ID: v.Generations[0].ID, Pace: compact.NewPace(env, testNow, false)}
		for _, g := range v.Generations {
			m.Inputs = append(m.Inputs, compact.Input{Reader: block.NewReader(env.Store, g.Generation), Held: g})
		}
		m.Writer = block.NewSealWriter(to, m.ID, 86_400_000, m.Plan(), column.Fast)
		_, err := m.Run(ctx)
		return err
	}
	month := func(env *compact.Env, v *view.View, to rowSink) error {
		w := block.NewWindowWriter(to, v.Derived[0].ID, compact.MonthWidth, block.Derived{})
		defer w.Abandon()
		return rollup.MergeWindows(ctx, env, v.Derived[:1], w)
	}
	windows := func(env *compact.Env, v *view.View, to rowSink) error {
		day := new(view.Day)
		day.Start, day.End = sealDay, sealDay+86_400_000
		d := rollup.Maker{
			Plan:  rollup.Plan{Day: day, Sealed: v.Generations[0], Widths: []time.Duration{time.Hour}},
			Width: 24 * time.Hour, IDs: []block.ID{v.Derived[0].ID}, Report: new(rollup.Report),
			Pace: compact.NewPace(env, testNow, false), Env: env, Progress: new(compact.Job),
			Commit: func(context.Context, []block.Generation, []kv.Table) error { return nil },
		}
		d.Store = struct {
			kv.Reader
			kv.Ingester
		}{env.Store, to}
		return d.Run(ctx)
	}
	measure := func(n int) map[string]int64 {
		o := testOptions()
		o.Memory = Memory{JobBytes: budget, SpillFolder: t.TempDir()}
		db := openDB(t, memkv.New(memkv.Options{}), o)
		for part := range 4 {
			flushSeries(t, db, part*n/4, (part+1)*n/4, func(i int) (labels.Labels, int64) {
				return labels.FromStrings("__name__", fmt.Sprint("m", i%2*i), "instance", bench.FloodPath(1, i)), int64(i)
			})
			if part < 2 {
				sealFlushes(t, db)
			}
		}
		peaks := map[string]int64{"seal": jobHeap(t, db, seal)}
		mustSeal(t, db)
		mustWork(t, db.SetDownsampling([]time.Duration{time.Hour}))
		_, err := db.Downsample(ctx)
		mustWork(t, err)
		peaks["windows"] = jobHeap(t, db, windows)
		peaks["month"] = jobHeap(t, db, month)
		return peaks
	}
	small, large := measure(few), measure(many)
	t.Logf("live bytes with %d series: %v; with %d: %v", few, small, many, large)
	for job, bytes := range large {
		if bytes > small[job]+budget/2 || bytes > 3*budget {
			t.Errorf("%s: %d bytes grow to %d", job, small[job], bytes)
		}
	}
}

// BenchmarkSealSeries reports the processor time for a series, with the budget of a node of 512 MiB:
// of each seal of flushes, of the seal that merges these four, and of the windows.
func BenchmarkSealSeries(b *testing.B) {
	const each, seals = 60_000, 4
	labelsOf := func(list ...bench.Label) labels.Labels {
		var builder labels.ScratchBuilder
		for _, l := range list {
			builder.Add(l.Name, l.Value)
		}
		builder.Sort()
		return builder.Labels()
	}
	run := func(b *testing.B, flush func(db *DB, seal int)) {
		store, err := pebblekv.Open(b.TempDir(), pebblekv.Options{MemoryBytes: 512 << 20, SyncInterval: time.Second})
		mustWork(b, err)
		b.Cleanup(func() { mustWork(b, store.Close()) })
		o := testOptions()
		o.Memory = Memory{JobBytes: 25 << 20, SpillFolder: b.TempDir()}
		db := openDB(b, store, o)
		took := map[string]float64{}
		timed := func(name string, job func()) {
			runtime.GC()
			began := cpuTime()
			job()
			took[name] += float64((cpuTime() - began).Microseconds()) / (each * seals)
			b.ReportMetric(took[name], name+"-µs/series")
		}
		for seal := range seals {
			flush(db, seal)
			timed("first", func() { sealFlushes(b, db) })
		}
		timed("last", func() { mustSeal(b, db) })
		b.ReportMetric(float64(partitionBytes(b, db))/(each*seals), "B/series")
		setDownsampling(b, db)
		timed("windows", func() { _, err = db.Downsample(b.Context()) })
		mustWork(b, err)
	}
	for _, flushes := range []int{4, 200} {
		b.Run(fmt.Sprint("flood/flushes=", flushes), func(b *testing.B) {
			pods := bench.FloodPods(bench.Label{Name: "__name__", Value: "http_server_requests_total"})
			run(b, func(db *DB, seal int) {
				for from := seal * each; from < (seal+1)*each; from += each / flushes {
					flushSeries(b, db, from, from+each/flushes, func(i int) (labels.Labels, int64) {
						path := bench.Label{Name: "path", Value: bench.FloodPath(1, i)}
						return labelsOf(append(slices.Clip(pods[i%len(pods)]), path)...), int64(i / 1000)
					})
				}
			})
		})
	}
	for name, fleet := range map[string]bench.Fleet{"short": {Series: each}, "kubernetes": {Series: each, Hosts: bench.KubernetesNodes}} {
		b.Run(name, func(b *testing.B) {
			scraper := bench.NewScraper(fleet)
			run(b, func(db *DB, seal int) {
				flushSeries(b, db, 0, each, func(i int) (labels.Labels, int64) {
					return labelsOf(scraper.Series[i]...), int64(seal*15_000) + int64(scraper.Target[i])
				})
			})
		})
	}
}
