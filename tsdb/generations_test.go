package tsdb

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

func TestLaterFlushesOfManyTenantsStoreNoLabels(t *testing.T) {
	const tenants, each = 1000, 5
	registry := prometheus.NewRegistry()
	o := testOptions()
	o.Registerer = registry
	db := openDB(t, memkv.New(memkv.Options{}), o)
	rounds := 0
	flushRound := func(labelled float64) {
		t.Helper()
		var b series.Batch
		for tenant := range series.TenantID(tenants) {
			steadyBatch(&b, encodedSeries(fmt.Sprint(tenant), each), testNow.UnixMilli()+int64(rounds), 1)
			mustAppend(t, db, tenant, &b)
		}
		mustFlush(t, db)
		rounds++
		if got := counterOf(t, registry, "varve_tsdb_flushed_new_series_total"); got != labelled {
			t.Fatalf("%d flushes have stored the labels of %v series, want %v", rounds, got, labelled)
		}
	}
	flushRound(tenants * each)
	flushRound(tenants * each)
	// A seal closes the generation of one tenant, whose ordinals stay in the shared table.
	db.generations.close(func(g *openGeneration) bool { return g.ID.Tenant == 7 })
	flushRound(tenants*each + each)
	flushRound(tenants*each + each)
	if n := len(db.generations.windows); n != 1 || db.generationCount() != tenants+1 {
		t.Errorf("%d tables of ordinals, and %d generations", n, db.generationCount())
	}
	db.letFlushedGo()
	for _, tenant := range []series.TenantID{0, 7, tenants - 1} {
		got := readAll(t, db, tenant)
		for i := range each {
			if samples := got[steadyLabels(fmt.Sprint(tenant), i).String()]; len(samples) != rounds {
				t.Errorf("series %d of tenant %d has the samples %v", i, tenant, samples)
			}
		}
	}
}
