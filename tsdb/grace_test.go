package tsdb

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

// TestImportKeepsLiveSeries scrapes every 15 s beside an import that is flushed every 5 s.
func TestImportKeepsLiveSeries(t *testing.T) {
	const live, imported, rounds = 600, 20, 15
	now, o, registry := testNow, testOptions(), prometheus.NewRegistry()
	o.Now, o.Registerer = func() time.Time { return now }, registry
	db := openDB(t, memkv.New(memkv.Options{}), o)
	var b series.Batch
	importDays := func(round int) {
		for day := range int64(2 * openWindowsMax) {
			steadyBatch(&b, encodedSeries(fmt.Sprint(round), imported), testNow.UnixMilli()-(day+2)*dayMillis, 1)
			mustAppend(t, db, series.DefaultTenant, &b)
		}
		now = now.Add(5 * time.Second)
		mustFlush(t, db)
	}
	for round := range rounds {
		if round%3 == 0 {
			steadyBatch(&b, encodedSeries("live", live), now.UnixMilli(), 1)
			mustAppend(t, db, series.DefaultTenant, &b)
		}
		importDays(round)
	}
	if got := counterOf(t, registry, "varve_tsdb_created_series_total"); got != live+rounds*imported {
		t.Errorf("%v series were created, want %d", got, live+rounds*imported)
	}
	if got := db.table.Len(); got > live+2*imported {
		t.Errorf("%d series in memory: imported ones stayed", got)
	}
	today := db.generations.windows[db.window(now.UnixMilli())].tenants[series.DefaultTenant]
	if today.used != live || len(today.Flushes) != rounds/3 {
		t.Errorf("%s has %d series in %d flushes", today.ID, today.used, len(today.Flushes))
	}
	if got := readAll(t, db, series.DefaultTenant)[steadyLabels("live", 7).String()]; len(got) != rounds/3 {
		t.Errorf("a live series has the samples %v", got)
	}
	now = now.Add(6 * time.Minute)
	importDays(0)
	if got := db.table.Len(); got > 2*imported {
		t.Errorf("%d series in memory long after the last scrape", got)
	}
}
