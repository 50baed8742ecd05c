package tsdb

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

func TestAPartlyExpiredDayIsCounted(t *testing.T) {
	db := openDB(t, memkv.New(memkv.Options{}), testOptions())
	setDownsampling(t, db)
	day := testNow.Add(-96 * time.Hour).Truncate(24 * time.Hour)
	at := func(hours int64) point { return point{day.UnixMilli() + hours*3_600_000, 7} }
	appendPoints(t, db, labels.FromStrings("__name__", "m"), at(1), at(2), at(3), at(4))
	appendPoints(t, db, labels.FromStrings("__name__", "later"), at(4))
	expect := func(state string, resolution uint8) {
		t.Helper()
		applies := func(_ series.TenantID, r uint8) bool { return r == resolution }
		use, err := db.Expired(t.Context(), []Lifetime{{Keep: 48 * time.Hour, Applies: applies}}, day.Add(51*time.Hour))
		if err != nil || use[0].Partitions != 1 || use[0].Series != 1 || use[0].Samples != 2 {
			t.Errorf("%s: %+v, %v", state, use, err)
		}
	}
	if err := db.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	expect("flushed", 0)
	mustSeal(t, db)
	expect("sealed", 0)
	if _, err := db.Downsample(t.Context()); err != nil {
		t.Fatal(err)
	}
	expect("windows", 1)
}
