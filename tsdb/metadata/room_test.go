package metadata

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/memory/heaptest"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

func TestAFloodOfNamesStaysWithinItsShare(t *testing.T) {
	var log strings.Builder
	pool := memory.NewPool(64 << 20)
	table := New(memkv.New(memkv.Options{}), nil, nil, slog.New(slog.NewTextHandler(&log, nil)), nil)
	table.ChargeTo(pool)
	describe := func(tenant series.TenantID, i int) bool {
		changed := table.Changes(tenant, []series.Metadata{{Metric: fmt.Sprintf("m%039d", i), Type: "gauge", Help: fmt.Sprintf("%080d", i)}})
		table.Set(tenant, changed)
		return len(changed) == 1
	}
	before := heaptest.Live()
	for i := range 50_000 {
		describe(0, i)
	}
	heaptest.Expect(t, before, pool.SeriesBytes())
	if pool.SeriesBytes() > pool.Part(8) || strings.Count(log.String(), "left out") != 1 || !describe(1, 0) {
		t.Errorf("%d bytes, %d metrics of another tenant, and the log %q", pool.SeriesBytes(), len(table.List(1, "", 0)), log.String())
	}
	for tenant, metrics := range table.metrics() {
		if err := table.remove(tenant, metrics); err != nil {
			t.Fatal(err)
		}
	}
	if pool.SeriesBytes() != 0 {
		t.Errorf("an empty table holds %d bytes", pool.SeriesBytes())
	}
}
