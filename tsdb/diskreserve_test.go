package tsdb

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

const reserve = 1 << 30

// openWithReserve opens a database whose disk has as many bytes free as the caller
// says: at first ten times the reserve.
func openWithReserve(t *testing.T) (*DB, *atomic.Uint64) {
	free := new(atomic.Uint64)
	free.Store(10 * reserve)
	var minutes atomic.Int64 // The store's own goroutines read the clock too.
	store, err := pebblekv.Open("data", pebblekv.Options{
		FS: vfs.NewMem(), Reserve: reserve, FreeBytes: func() (uint64, error) { return free.Load(), nil },
		Now: func() time.Time { return testNow.Add(time.Duration(minutes.Add(1)) * time.Minute) },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	return openDB(t, store, testOptions()), free
}

// TestDropWhileFull drops samples of which windows stay, as retention does, when the
// disk's reserve is reached: that makes room, so it must not be refused.
func TestDropWhileFull(t *testing.T) {
	db, free := openWithReserve(t)
	if err := db.SetDownsampling([]time.Duration{5 * time.Minute, time.Hour}); err != nil {
		t.Fatal(err)
	}
	var b series.Batch
	for day := range 4 {
		b.Reset()
		for metric := range 300 {
			b.AddSeries(labels.FromStrings("__name__", fmt.Sprintf("a_metric_with_a_name_of_some_length_%d_total", metric)))
			b.AddSample(testNow.UnixMilli()-int64(day+2)*dayMillis, 0, 1)
		}
		mustAppend(t, db, series.DefaultTenant, &b)
	}
	mustSeal(t, db)
	if _, err := db.Downsample(context.Background()); err != nil {
		t.Fatal(err)
	}
	parts, err := db.Partitions()
	if err != nil {
		t.Fatal(err)
	}
	var raw []Partition
	for _, p := range parts {
		if p.Resolution == block.Raw {
			raw = append(raw, p)
		}
	}
	free.Store(reserve / 2)
	if err := db.Drop(context.Background(), raw); err != nil {
		t.Errorf("drop %d partitions: %v", len(raw), err)
	}
	if left, err := db.Partitions(); err != nil || len(left) != 2*len(raw) {
		t.Errorf("%d of %d partitions are left, %v", len(left), len(parts), err)
	}
}

// TestDropBelowFloor drops partitions while there is not even room for a flush: that
// must not wait for it, as it makes the room.
func TestDropBelowFloor(t *testing.T) {
	db, free := openWithReserve(t)
	up := labels.FromStrings("__name__", "up")
	appendPoints(t, db, up, point{testNow.UnixMilli() - 5*dayMillis, 1})
	mustFlush(t, db)
	appendPoints(t, db, up, point{testNow.UnixMilli(), 2})
	free.Store(reserve / 8)
	if err := db.Flush(context.Background()); !errors.Is(err, kv.ErrFull) {
		t.Fatalf("flush: %v", err)
	}
	parts, err := db.Partitions()
	if err != nil || len(parts) != 1 {
		t.Fatal(parts, err)
	}
	if err := db.Drop(context.Background(), parts); err != nil {
		t.Errorf("drop: %v", err)
	}
	free.Store(10 * reserve)
	mustFlush(t, db)
	if got := readAll(t, db, series.DefaultTenant)[up.String()]; len(got) != 1 {
		t.Errorf("got %v", got)
	}
}
