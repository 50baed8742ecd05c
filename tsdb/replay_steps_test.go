package tsdb

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

// A bulky batch has 50 series of 8 KiB each, with a sample today and one yesterday.
const (
	bulkySeries  = 50
	bulkyTenants = 2
	bulkyLimit   = 12 << 20
)

// bulkyLog returns a store whose log has an epoch for each number of batches, and their sum.
func bulkyLog(t *testing.T, epochs ...int) (store *memkv.Store, batches int) {
	store = memkv.New(memkv.Options{})
	o := testOptions()
	o.CompressLog = true
	o.BacklogMax = 100
	db := openDB(t, store, o)
	padding := strings.Repeat("x", 8000)
	var b series.Batch
	for _, n := range epochs {
		for day := range int64(2) { // The records of the second day have no labels.
			for batch := batches; batch < batches+n; batch++ {
				b.Reset()
				for i := batch * bulkySeries; i < (batch+1)*bulkySeries; i++ {
					b.AddEncodedRow(series.AppendLabels(nil, labels.FromStrings("__name__", "m", "path", fmt.Sprint(i, "/", padding))))
					b.AddSample(testNow.UnixMilli()-day*dayMillis, 0, float64(i))
				}
				mustAppend(t, db, series.TenantID(batch%bulkyTenants), &b)
			}
		}
		batches += n
		db.turn(db.epochs.open())
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	return store, batches
}

// wantBulky expects each sample of so many batches under its labels, and stored once.
func wantBulky(t *testing.T, db *DB, batches int) {
	t.Helper()
	found := 0
	for tenant := range series.TenantID(bulkyTenants) {
		q, err := db.Querier(tenant, 0, testNow.UnixMilli())
		if err != nil {
			t.Fatal(err)
		}
		set := q.Select(t.Context(), false, nil, matcher(t, labels.MatchEqual, "__name__", "m"))
		for ; set.Next(); found++ {
			number, _, _ := strings.Cut(set.At().Labels().Get("path"), "/")
			samples, err := readSamples(set.At().Iterator(nil))
			if err != nil || len(samples) != 2 || samples[0].Bits != samples[1].Bits ||
				fmt.Sprint(math.Float64frombits(samples[0].Bits)) != number {
				t.Fatalf("series %s has %v, error %v", number, samples, err)
			}
		}
		q.Close()
	}
	mustFlush(t, db)
	report, err := Check(t.Context(), db.store, CheckOptions{})
	if want := batches * bulkySeries; err != nil || report.Damaged > 0 || found != want || report.Samples != uint64(2*want) {
		t.Fatalf("%d series, want %d; error %v, %+v", found, want, err, report)
	}
}

type logLines func(line string)

func (f logLines) Write(line []byte) (int, error) {
	f(string(line))
	return len(line), nil
}

// tinyPool returns options with a memory limit. The replay calls each after it has written an epoch or a pass.
func tinyPool(t *testing.T, limit int64, each func(pass bool)) Options {
	o := testOptions()
	pool := memory.NewPool(limit)
	o.Memory.Pool = pool
	o.Log = slog.New(slog.NewTextHandler(logLines(func(line string) {
		pass := strings.Contains(line, "pass written")
		if pass && pool.SeriesBytes() > pool.Size() {
			t.Errorf("a pass takes %d bytes of %d", pool.SeriesBytes(), pool.Size())
		}
		if pass || strings.Contains(line, "epoch flushed") {
			each(pass)
		}
	}), nil))
	return o
}

//test:unraced
func TestReplayInStepsSurvivesACrashInEachPass(t *testing.T) {
	store, batches := bulkyLog(t, 4, 30, 3)
	var crashed []*memkv.Store
	passes := 0
	db := openDB(t, store, tinyPool(t, bulkyLimit, func(pass bool) {
		crashed = append(crashed, cloneStore(t, store))
		if pass {
			passes++
		}
	}))
	if passes < 3 || len(crashed) != passes+3 || db.table.Len() > 0 {
		t.Errorf("%d passes, %d flushes, %d series in memory", passes, len(crashed)-passes, db.table.Len())
	}
	if _, err := db.Seal(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantBulky(t, db, batches)
	for _, store := range crashed {
		wantBulky(t, openDB(t, store, tinyPool(t, bulkyLimit, func(bool) {})), batches)
	}
}

func TestReplayInStepsRefusesWritesAndKeepsItsRecords(t *testing.T) {
	store, batches := bulkyLog(t, 30)
	var db *DB
	refused := 0
	o := tinyPool(t, bulkyLimit, func(pass bool) {
		if !pass {
			return
		}
		var b series.Batch
		steadyBatch(&b, encodedSeries("refused", 1), testNow.UnixMilli(), 1)
		if _, err := db.Append(context.Background(), 5, &b); errors.Is(err, ErrRecovering) && db.Unflushed() == 1 {
			refused++
		} else {
			t.Errorf("during a pass: error %v, epoch %d is the first unflushed one", err, db.Unflushed())
		}
	})
	var hold atomic.Uint64
	o.LogHold = hold.Load
	o.Journal = true
	o.LateWrites = true
	held := holdLog(store)
	db = start(t, held, o)
	defer db.Close()
	early := labels.FromStrings("__name__", "early")
	appendPoints(t, db, early, point{testNow.UnixMilli(), 1})
	close(held.release)
	if err := db.Recovered(t.Context()); err != nil || refused == 0 {
		t.Fatalf("error %v, %d writes refused", err, refused)
	}
	appendPoints(t, db, early, point{testNow.UnixMilli() + 1, 1})
	if got := readAll(t, db, 0); len(got[early.String()]) != 2 || len(got) != 1+batches*bulkySeries/bulkyTenants {
		t.Errorf("%d series, and the one from before the passes has %v", len(got), got[early.String()])
	}
	spans, err := db.WrittenSince(1, testNow.UnixMilli())
	if want := 1 + 2*refused; err != nil || len(spans) != want || len(db.LateWrites()) == 0 {
		t.Errorf("the journal has %v, want %d spans; error %v, late writes %v", spans, want, err, db.LateWrites())
	}
	for _, from := range []uint64{1, 2} {
		hold.Store(from)
		if err := db.Step(t.Context()); err != nil || db.OwnLog().Has(1) != (from == 1) {
			t.Errorf("held from epoch %d: error %v, the log has epoch 1: %t", from, err, db.OwnLog().Has(1))
		}
	}
}

//test:unraced
func TestReplayInStepsWithFailingFlushes(t *testing.T) {
	logged, batches := bulkyLog(t, 50) // 23 MiB in memory
	for _, stored := range []bool{false, true} {
		store := &faultyStore{Store: cloneStore(t, logged)}
		store.setFault(func(what string) (before, after bool) { return what == "ingest" && !stored, what == "ingest" })
		if !stored {
			if _, err := Open(t.Context(), store, tinyPool(t, bulkyLimit, func(bool) {})); !errors.Is(err, errInjected) {
				t.Fatalf("a log above the limit that cannot be flushed: %v", err)
			}
		}
		passed := false
		db := openDB(t, store, tinyPool(t, 24<<20, func(pass bool) { passed = passed || pass }))
		if !passed {
			t.Error("the log fitted the pool")
		}
		store.setFault(nil)
		wantBulky(t, db, batches)
	}
}

func TestReplayInStepsCountsDamageOnce(t *testing.T) {
	store, batches := bulkyLog(t, 30)
	var b kv.Batch
	b.Set(logPlace{1, 3}.key(), []byte("no record"))
	if err := store.Apply(&b, kv.Sync); err != nil {
		t.Fatal(err)
	}
	db := openDB(t, store, tinyPool(t, bulkyLimit, func(bool) {}))
	if places, samples := db.recovery.damaged.Load(), db.recovery.nameless.Load(); places != 1 || samples != bulkySeries {
		t.Errorf("%d damaged places, %d samples without labels", places, samples)
	}
	wantBulky(t, db, batches-1)
}
