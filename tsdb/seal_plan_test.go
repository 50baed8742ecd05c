package tsdb

import (
	"context"
	"errors"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/compact"
)

// TestSealsOfDroppedPartitions plans seals after partitions have gone, also one whose
// seal had failed: nothing is remembered of them.
func TestSealsOfDroppedPartitions(t *testing.T) {
	now, ctx := testNow, context.Background()
	o := testOptions()
	o.Now = func() time.Time { return now }
	store := &faultyStore{Store: memkv.New(memkv.Options{})}
	db := openDB(t, store, o)
	for day := range int64(3) {
		appendPoints(t, db, labels.FromStrings("__name__", "up"), point{now.UnixMilli() - (day+2)*dayMillis, 1})
	}
	mustFlush(t, db)
	store.setFault(func(what string) (before, after bool) { return what == "ingest", false })
	now = now.Add(time.Minute)
	if err := db.SealDue(ctx); !errors.Is(err, errInjected) || len(db.lastSeal) != 3 || len(db.sealRests) != 3 {
		t.Fatalf("%v; seals %v, rests %v", err, db.lastSeal, db.sealRests)
	}
	var failed dto.Metric
	if err := errors.Join(db.SealDue(ctx), db.metrics.failing.seals.Write(&failed)); err != nil || failed.GetGauge().GetValue() != 3 {
		t.Errorf("%v; %v seals count as failed", err, failed.GetGauge().GetValue())
	}
	store.setFault(nil)
	if err := db.DropBefore(ctx, now.Truncate(24*time.Hour).UnixMilli()-dayMillis); err != nil {
		t.Fatal(err)
	}
	now = now.Add(compact.SealRetry)
	if err := db.SealDue(ctx); err != nil || len(db.lastSeal)+len(db.sealRests) > 0 {
		t.Errorf("%v; seals %v, rests %v are remembered", err, db.lastSeal, db.sealRests)
	}
}

// TestExpiredSamplesWaitForNoOthers has a late sample in a partition that expires, of which
// windows are to stay: no more can come, so that these are made and the samples go, however
// short a time ago the process began.
func TestExpiredSamplesWaitForNoOthers(t *testing.T) {
	o, now := testOptions(), testNow
	o.Now = func() time.Time { return now }
	db := openDB(t, memkv.New(memkv.Options{}), o)
	setDownsampling(t, db)
	at := testNow.UnixMilli() - 2*dayMillis
	up := labels.FromStrings("__name__", "up")
	for i := range int64(50) {
		appendPoints(t, db, up, point{at + i, 1})
	}
	mustSeal(t, db)
	appendPoints(t, db, up, point{at - 1, 1})
	mustFlush(t, db)
	db.SetLifetimes([]Lifetime{{Keep: 72 * time.Hour, Applies: func(_ series.TenantID, resolution uint8) bool { return resolution == block.Raw }}})
	for _, expired := range []bool{false, true} {
		if expired {
			now = now.Add(48 * time.Hour)
			db.lastSeal = nil // as after a restart
		}
		now = now.Add(compact.SealQuiet)
		if err := db.SealDue(t.Context()); err != nil {
			t.Fatal(err)
		}
		if n, err := db.DownsampleDue(t.Context()); err != nil || expired != (n > 0) {
			t.Errorf("expired: %t, windows of %d partitions, %v", expired, n, err)
		}
	}
	if err := db.Drop(t.Context(), []Partition{{Start: db.window(at)}}); err != nil {
		t.Fatal(err)
	}
	parts, err := db.Partitions()
	if err != nil || len(parts) != len(downsampleWidths) || parts[0].Resolution == block.Raw {
		t.Errorf("%+v are left, %v", parts, err)
	}
}

func TestFailingFlushShowsUntilOneSucceeds(t *testing.T) {
	store := &faultyStore{Store: memkv.New(memkv.Options{})}
	db := openDB(t, store, testOptions())
	appendPoints(t, db, labels.FromStrings("__name__", "up"), point{testNow.UnixMilli(), 1})
	if err := db.freeze(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, fails := range []bool{true, false} {
		store.setFault(func(string) (before, after bool) { return fails, false })
		var m dto.Metric
		err := errors.Join(db.Step(t.Context()), db.metrics.failing.flush.Write(&m))
		if got := m.GetGauge().GetValue(); (got == 1) != fails {
			t.Errorf("the gauge is %v after %v", got, err)
		}
	}
}
