package tsdb

import (
	"fmt"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

// TestMatchedSeriesKeepTheirReferences finds series for a query, and has those that
// nobody has written for long forgotten before the query looks at what it found: by
// then their references belong to another tenant.
func TestMatchedSeriesKeepTheirReferences(t *testing.T) {
	db := openDB(t, memkv.New(memkv.Options{}), testOptions())
	const asker, other = 1, 2
	write := func(tenant series.TenantID, name string, n int) {
		t.Helper()
		var b series.Batch
		for i := range n {
			b.AddSeries(labels.FromStrings("__name__", name, "i", fmt.Sprint(i)))
			b.AddSample(testNow.UnixMilli(), 0, 1)
		}
		mustAppend(t, db, tenant, &b)
	}
	write(asker, "old", 1000)
	long, err := db.Querier(asker, 0, testNow.UnixMilli()) // keeps what was written in memory
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		mustFlush(t, db)
		write(asker, "new", 1)
	}
	long.Close()

	q, err := db.Querier(asker, 0, testNow.UnixMilli())
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close()
	v, err := db.current.Acquire()
	if err != nil {
		t.Fatal(err)
	}
	defer db.current.Release(v)
	all := []*labels.Matcher{matcher(t, labels.MatchRegexp, "__name__", "old|new")}
	found := db.table.Match(asker, all, uint32(v.Epochs[0].ID), nil)
	if n := db.table.Sweep(uint32(db.current.OldestEpoch()), db.generations.forget); n != 1000 {
		t.Fatalf("%d series were forgotten", n)
	}
	write(other, "secret", 1000)
	for _, ref := range found {
		if db.table.Tenants().Tenant(ref) != asker {
			t.Fatalf("the query would read %s", db.table.AppendLabels(nil, ref))
		}
	}
	if len(found) != 1 {
		t.Errorf("%d series were found", len(found))
	}
}
