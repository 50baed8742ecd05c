package tsdb

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

func TestRestartSealsFlushes(t *testing.T) {
	store := memkv.New(memkv.Options{})
	f := &monthFixture{T: t}
	f.open(store)
	appendPoints(t, f.db, labels.FromStrings("__name__", "up"), point{testNow.UnixMilli(), 1})
	mustFlush(t, f.db)
	for _, want := range []string{"flushed", "sealed"} {
		f.must(nil, f.db.SealDue(t.Context()))
		if blocks, err := f.db.Blocks(); err != nil || len(blocks) != 1 || blocks[0].State != want {
			t.Fatalf("want one that is %s: %+v, %v", want, blocks, err)
		}
		f.open(store)
	}
}

// TestEarlySeals flushes every ten minutes. Only queries bring seals forward, and after
// two hours one generation is left either way.
func TestEarlySeals(t *testing.T) {
	for queried, want := range map[bool]string{false: "[0 0 0 0 0 0 0 0 0 0 0 1 1]", true: "[0 0 0 1 1 1 2 2 2 3 3 3 1]"} {
		now, o := testNow, testOptions()
		o.Now = func() time.Time { return now }
		f := &monthFixture{T: t, db: openDB(t, memkv.New(memkv.Options{}), o), r: rand.New(rand.NewPCG(1, 1))}
		sealed := make([]int, 13)
		for i := range sealed {
			now = now.Add(10 * time.Minute)
			appendPoints(t, f.db, labels.FromStrings("__name__", "up"), point{now.UnixMilli(), 1})
			if mustFlush(t, f.db); queried {
				f.samples(0, now.UnixMilli(), false)
			}
			f.must(nil, f.db.SealDue(t.Context()))
			blocks, err := f.db.Blocks()
			f.must(nil, err)
			sealed[i] = len(slices.DeleteFunc(blocks, func(b Block) bool { return b.State != "sealed" }))
		}
		if n := len(readAll(t, f.db, series.DefaultTenant)[`{__name__="up"}`]); fmt.Sprint(sealed) != want || n != len(sealed) {
			t.Errorf("queried %t: %d samples; sealed generations %v, want %s", queried, n, sealed, want)
		}
	}
}
