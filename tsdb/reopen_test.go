package tsdb

import (
	"context"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

// TestReopenedDaysHaveOnlyNewSamples drops days with windows, months, an open generation and samples in memory.
func TestReopenedDaysHaveOnlyNewSamples(t *testing.T) {
	store := memkv.New(memkv.Options{})
	f := newMonthFixture(t, store, 1)
	merge := func() {
		f.must(f.db.Downsample(t.Context()))
		if n, err := NewMonths(f.db, func() bool { return true }).Step(t.Context()); n == 0 || err != nil {
			t.Fatalf("%d months, %v", n, err)
		}
	}
	merge()
	late := labels.FromStrings("__name__", "late")
	appendPoints(t, f.db, late, point{f.from + 1, 1})
	mustFlush(t, f.db)
	appendPoints(t, f.db, late, point{f.from + 2, 2})
	f.must(nil, f.db.DropBefore(t.Context(), f.to+monthDay))

	f.db.SetReopener(func(ctx context.Context) (string, error) { return "", f.db.Reopen(ctx) })
	f.model = downsampleModel{}
	f.write("m0", f.from, f.to)
	for i, step := range []func(){func() {}, func() { mustFlush(t, f.db) }, f.seal, merge} {
		step()
		for _, db := range []*DB{f.db, openDB(t, cloneStore(t, store), testOptions())} {
			got := readAll(t, db, series.DefaultTenant)
			if len(got) != 1 || len(got[`{__name__="m0"}`]) != len(f.model["m0"]) {
				t.Fatalf("step %d: %v, want %d samples of m0", i, got, len(f.model["m0"]))
			}
		}
	}
}

func TestALateReportOfAHorizonCostsNoSample(t *testing.T) {
	for obstacle, want := range map[string]int{"": 1, "a shard is away": 0} {
		db := openDB(t, memkv.New(memkv.Options{}), testOptions())
		floor := db.options.Now().UnixMilli()
		db.RefuseBefore(floor)
		db.SetReopener(func(ctx context.Context) (string, error) {
			defer db.RefuseBefore(floor) // Another shard has sent its horizon before it opened its days.
			return obstacle, db.Reopen(ctx)
		})
		var b series.Batch
		if reason, detail := b.AddSeries(labels.FromStrings("__name__", "old")); reason != "" {
			t.Fatal(detail)
		}
		b.AddSample(floor-1, 0, 1)
		if got, err := db.Append(t.Context(), series.DefaultTenant, &b); err != nil || got.Samples != want {
			t.Errorf("obstacle %q: %+v, %v; want %d samples", obstacle, got, err, want)
		}
	}
}
