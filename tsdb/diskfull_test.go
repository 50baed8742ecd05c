package tsdb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/fault"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/series"
)

// TestFullDisk has the disk full from each write on in turn that a rewrite makes, once
// or until space is freed, and expects that nothing is lost, that it is said what is
// wrong, and that the job goes on afterwards. A disk that is full for the log or the
// manifest ends the process: then the next one does. VARVE_FULL_DISK=all tries every
// write, otherwise some are.
//
//test:unraced
func TestFullDisk(t *testing.T) {
	origin := newFullDiskOrigin(t)
	for _, job := range fullDiskJobs {
		t.Run(job.name, func(t *testing.T) {
			t.Parallel()
			var figures fullDiskFigures
			stride := 1
			if os.Getenv("VARVE_FULL_DISK") != "all" {
				parts := 5
				if raceEnabled {
					parts = 2
				}
				stride = max(1, origin.round(t, job, -1, false, &figures)/parts)
			}
			for _, once := range []bool{true, false} {
				for nth := 1 + rand.IntN(stride); ; nth += stride {
					if writes := origin.round(t, job, nth, once, &figures); t.Failed() || writes < nth {
						break
					}
				}
			}
			t.Logf("%+v", figures)
			all := figures.Overcome > 0 && figures.Failed+figures.Ended > 0 && figures.Said > 0
			if figures.Overcome+figures.Failed+figures.Ended == 0 || stride == 1 && !all {
				t.Errorf("the rounds did not cover what they should: %+v", figures)
			}
		})
	}
}

// fullDiskFigures tell how the rounds went.
type fullDiskFigures struct {
	Overcome int // with the space of the ballast, or since it was full but once
	Failed   int // the job returned the error
	Ended    int // the process would have ended
	Said     int // those that did not end of which the store says itself that the disk was full
}

// fullDiskJob is what needs space.
type fullDiskJob struct {
	name string
	do   func(context.Context, *DB, *pebblekv.Store) error
	// changes makes true what the job does.
	changes func(downsampleModel)
	failed  string // the metric that counts that it failed
}

var fullDiskJobs = []fullDiskJob{
	{"seal", func(ctx context.Context, db *DB, _ *pebblekv.Store) error { return db.SealDue(ctx) }, func(downsampleModel) {}, "varve_tsdb_seal_failures_total"},
	{"downsample", func(ctx context.Context, db *DB, _ *pebblekv.Store) error {
		_, err := db.DownsampleDue(ctx)
		return err
	}, func(downsampleModel) {}, "varve_tsdb_downsample_failures_total"},
	{"erase", func(ctx context.Context, db *DB, _ *pebblekv.Store) error {
		for {
			if more, err := db.EraseExpired(ctx); err != nil || !more {
				return err
			}
		}
	}, func(m downsampleModel) {
		maps.DeleteFunc(m["m2"], func(at int64, _ float64) bool { return at < testNow.Add(-fullDiskKeep).UnixMilli() })
	}, "varve_tsdb_seal_failures_total"},
	{"delete", func(ctx context.Context, db *DB, _ *pebblekv.Store) error {
		_, err := db.Delete(ctx, Deletion{
			Tenant: series.DefaultTenant, Min: testNow.Add(-72 * time.Hour).UnixMilli(), Max: testNow.UnixMilli(),
			Selectors: [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "__name__", "m1")}},
		})
		return err
	}, func(m downsampleModel) {
		maps.DeleteFunc(m["m1"], func(at int64, _ float64) bool { return at >= testNow.Add(-72*time.Hour).UnixMilli() })
	}, ""},
	{"backup", func(_ context.Context, _ *DB, store *pebblekv.Store) error {
		return store.Checkpoint(fmt.Sprintf("snapshot%d", rand.Uint64()))
	}, func(downsampleModel) {}, ""},
}

// fullDiskKeep is how long the erase job keeps m2.
const fullDiskKeep = 40 * time.Hour

// fullDiskOrigin is a store from which each round begins: of some days there are
// windows, others are not sealed yet.
type fullDiskOrigin struct {
	files *fault.CrashableFS
	model downsampleModel
}

func newFullDiskOrigin(t *testing.T) *fullDiskOrigin {
	o := &fullDiskOrigin{fault.NewCrashableFS(), downsampleModel{}}
	store, err := pebblekv.Open("data", pebblekv.Options{FS: o.files, Reserve: -1})
	if err != nil {
		t.Fatal(err)
	}
	db, err := Open(t.Context(), store, testOptions())
	if err != nil {
		t.Fatal(err)
	}
	setDownsampling(t, db)
	r := rand.New(rand.NewPCG(1, 9))
	for part := range 3 {
		for range 30 {
			o.model.appendRandom(t, db, r)
		}
		mustFlush(t, db)
		if part == 0 {
			mustSeal(t, db)
			if _, err := db.Downsample(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := errors.Join(db.Close(), store.Close()); err != nil {
		t.Fatal(err)
	}
	return o
}

// fullDiskRound is a process on a disk that becomes full.
type fullDiskRound struct {
	t     *testing.T
	job   fullDiskJob
	files *fault.CrashableFS
	hooks *fault.WriteHooks
	store *pebblekv.Store
	db    *DB
	hours atomic.Int64 // that the clock is ahead
	fatal chan error
	log   bytes.Buffer
	logMu sync.Mutex
	// What the database counts, and what the store, which must not be asked when it has
	// failed.
	counted, stored *prometheus.Registry
}

// Write takes the log.
func (f *fullDiskRound) Write(p []byte) (int, error) {
	f.logMu.Lock()
	defer f.logMu.Unlock()
	return f.log.Write(p)
}

func (f *fullDiskRound) open(files *vfs.MemFS) {
	f.t.Helper()
	f.files = &fault.CrashableFS{MemFS: files}
	fatal := make(chan error, 1)
	f.hooks, f.fatal = fault.NewWriteHooks(f.files), fatal
	f.counted, f.stored = prometheus.NewRegistry(), prometheus.NewRegistry()
	log := slog.New(slog.NewTextHandler(f, nil))
	var err error
	f.store, err = pebblekv.Open("data", pebblekv.Options{
		FS: f.hooks, Reserve: -1, Logger: log, Registerer: f.stored, Fatal: func(err error) {
			select {
			case fatal <- err:
			default:
			}
		},
	})
	if err != nil {
		f.t.Fatal(err)
	}
	f.db, err = Open(context.Background(), f.store, Options{
		Now: func() time.Time { return testNow.Add(time.Duration(f.hours.Load()) * time.Hour) }, Random: rand.Uint64, Log: log, Registerer: f.counted,
	})
	if err != nil {
		f.t.Fatal(err)
	}
	setDownsampling(f.t, f.db)
	if f.job.name == "erase" {
		f.db.SetLifetimes([]Lifetime{{
			Applies:   func(_ series.TenantID, resolution uint8) bool { return resolution == 0 },
			Selectors: [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "__name__", "m2")}}, Keep: fullDiskKeep,
		}})
		f.db.Believe(testNow)
	}
}

// round lets the disk be full from the nth write of the job on, and returns how many
// it made; -1: it never is.
func (o *fullDiskOrigin) round(t *testing.T, job fullDiskJob, nth int, once bool, figures *fullDiskFigures) int {
	f := &fullDiskRound{t: t, job: job}
	f.open(o.files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))}))
	before, after := downsampleModel{}, downsampleModel{}
	for name, samples := range o.model {
		before[name], after[name] = maps.Clone(samples), maps.Clone(samples)
	}
	if job.name == "erase" {
		job.changes(before) // what has expired is not read
	}
	job.changes(after)
	if job.name == "downsample" || job.name == "erase" {
		if err := f.db.SealDue(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if job.name == "erase" {
		if _, err := f.db.DownsampleDue(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	var writes atomic.Int64
	f.hooks.Before(func(path string) error {
		if path == "data" {
			return nil // the sync of a folder takes no space
		}
		if n := int(writes.Add(1)); nth > 0 && (n == nth || n > nth && !once) {
			return syscall.ENOSPC
		}
		return nil
	})
	err, ended := f.attempt(func(err error) {
		if err != nil {
			f.expectFailure(err)
			f.expect("on the full disk", before)
		}
	})
	switch hit := nth > 0 && int(writes.Load()) >= nth; {
	case ended:
		figures.Ended++
	case err != nil:
		figures.Failed++
	case hit:
		figures.Overcome++
	}
	f.hours.Add(2) // what failed rests
	err, late := f.attempt(func(error) {})
	if late { // what runs beside the job met the full disk after its end
		ended = true
		err, _ = f.attempt(func(error) {})
	}
	if err != nil {
		t.Fatalf("write %d, afterwards: %v", nth, err)
	}
	if !ended {
		figures.Said += f.said()
	}
	f.expect(fmt.Sprintf("write %d, at the end", nth), after)
	mustBeWhole(t, f.store, fmt.Sprintf("write %d", nth))
	if err := errors.Join(f.db.Close(), f.store.Close()); err != nil {
		t.Error(err)
	}
	return int(writes.Load())
}

// attempt does the job until it ends, or the process would; then it is started again.
// There is space afterwards; look sees what the job returned before.
func (f *fullDiskRound) attempt(look func(error)) (err error, ended bool) {
	done := make(chan error, 1)
	db, store := f.db, f.store // a restart has others
	go func() { done <- f.job.do(context.Background(), db, store) }()
	for {
		select {
		case err = <-done:
			look(err)
			f.hooks.Before(nil)
			select {
			case failed := <-f.fatal:
				f.restart(failed)
				return nil, true
			default:
				return err, false
			}
		case failed := <-f.fatal:
			f.restart(failed)
			return nil, true
		case <-time.After(2 * time.Second): // the store tries again and again
			f.hooks.Before(nil)
		}
	}
}

// restart goes on with what is on disk after the store has failed.
func (f *fullDiskRound) restart(failed error) {
	f.t.Helper()
	if !strings.Contains(failed.Error(), syscall.ENOSPC.Error()) {
		f.t.Errorf("%s: the process ends: %v", f.job.name, failed)
	}
	f.hooks.Before(nil)
	f.open(f.files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: []int{0, 50, 100}[rand.IntN(3)], RNG: rand.New(rand.NewPCG(1, 2))}))
}

// expectFailure expects that the job failed for want of space, and is counted.
func (f *fullDiskRound) expectFailure(err error) {
	f.t.Helper()
	if !errors.Is(err, syscall.ENOSPC) {
		f.t.Errorf("%s failed with %v", f.job.name, err)
	}
	if f.job.failed != "" && f.metric(f.counted, f.job.failed) == 0 {
		f.t.Errorf("%s is 0 after %v", f.job.failed, err)
	}
	if f.job.name == "delete" {
		list, err := f.db.Deletions(series.DefaultTenant)
		if err != nil || len(list) != 1 || list[0].State != DeletionFailed || !strings.Contains(list[0].Error, "no space left") {
			f.t.Errorf("deletions %+v, %v", list, err)
		}
	}
}

// said reports whether the store's log and its metric tell of the full disk, as they do
// unless it is a file's sync that found it so.
func (f *fullDiskRound) said() int {
	f.t.Helper()
	f.logMu.Lock()
	logged := strings.Contains(f.log.String(), `level=ERROR msg="disk is full"`)
	f.logMu.Unlock()
	if counted := f.metric(f.stored, "varve_kv_disk_full_total") > 0; logged != counted {
		f.t.Errorf("%s: logged %t, counted %t", f.job.name, logged, counted)
	}
	if logged {
		return 1
	}
	return 0
}

func (f *fullDiskRound) metric(reg *prometheus.Registry, name string) float64 {
	f.t.Helper()
	families, err := reg.Gather()
	if err != nil {
		f.t.Fatal(err)
	}
	i := slices.IndexFunc(families, func(m *dto.MetricFamily) bool { return m.GetName() == name })
	if i < 0 {
		f.t.Fatalf("there is no metric %s", name)
	}
	return families[i].GetMetric()[0].GetCounter().GetValue()
}

// expect compares all samples with the model.
func (f *fullDiskRound) expect(when string, m downsampleModel) {
	f.t.Helper()
	got := readAll(f.t, f.db, series.DefaultTenant)
	for name, want := range m {
		rows := got[labels.FromStrings("__name__", name).String()]
		if len(rows) != len(want) {
			f.t.Fatalf("%s, %s: %d samples of %s, want %d", f.job.name, when, len(rows), name, len(want))
		}
		for _, s := range rows {
			if _, ok := want[s.Time]; !ok {
				f.t.Fatalf("%s, %s: a sample of %s at %s", f.job.name, when, name, formatTime(s.Time))
			}
		}
	}
}
