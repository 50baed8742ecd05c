package tsdb

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/read"
)

// limitedSets returns series whose order in a sealed generation is not always label order.
func limitedSets(r *rand.Rand, n int) (sets []labels.Labels) {
	for range n {
		m := map[string]string{"job": fmt.Sprint("job", r.IntN(3)), "path": fmt.Sprintf("/%x", r.IntN(4096))}
		switch m["__name__"] = []string{"bucket", "plain", "plain", "upper"}[r.IntN(4)]; m["__name__"] {
		case "bucket":
			m["le"] = []string{"", "10", "2", "+Inf"}[r.IntN(4)]
		case "upper":
			m["Zone"] = []string{"", "a", "b"}[r.IntN(3)]
		}
		sets = append(sets, labels.FromMap(m).WithoutEmpty())
	}
	return sets
}

// listings returns a querier's series, values and names, at most limit of each.
func listings(t *testing.T, q *read.Querier, limit int, ms []*labels.Matcher) (lists [3][]string) {
	t.Helper()
	set := q.Select(t.Context(), true, &storage.SelectHints{Start: math.MinInt64, End: math.MaxInt64, Func: "series", Limit: limit}, ms...)
	for set.Next() {
		lists[0] = append(lists[0], set.At().Labels().String())
	}
	err := set.Err()
	if err == nil {
		lists[1], _, err = q.LabelValues(t.Context(), "path", &storage.LabelHints{Limit: limit}, ms...)
	}
	if err == nil {
		lists[2], _, err = q.LabelNames(t.Context(), &storage.LabelHints{Limit: limit}, ms...)
	}
	if err != nil {
		t.Fatal(err)
	}
	return lists
}

// checkLimits compares limited answers, asked twice, with the start of the unlimited ones.
func checkLimits(t *testing.T, db *DB, state string) {
	t.Helper()
	metric := func(name string) *labels.Matcher { return matcher(t, labels.MatchEqual, "__name__", name) }
	selectors := [][]*labels.Matcher{
		nil, {metric("plain")}, {metric("bucket")}, {metric("upper")}, {matcher(t, labels.MatchRegexp, "__name__", "bucket|plain")},
		{metric("plain"), matcher(t, labels.MatchRegexp, "path", "(?i).*[A-E].*")}, {matcher(t, labels.MatchNotRegexp, "path", "/1.*")},
	}
	for i, ms := range selectors {
		for _, ago := range []time.Duration{24 * time.Hour, 45 * time.Minute} {
			q, err := db.Querier(series.TenantID(i/6), testNow.Add(-ago).UnixMilli(), testNow.UnixMilli())
			if err != nil {
				t.Fatal(err)
			}
			limits := []int{1, 2, 30, 2, 30}
			var got [][3][]string
			for _, limit := range limits { // before the whole answer is kept anywhere
				got = append(got, listings(t, q, limit, ms))
			}
			for kind, all := range listings(t, q, 0, ms) {
				for k, limit := range limits {
					if want := all[:min(limit, len(all))]; len(all) == 0 || !slices.Equal(got[k][kind], want) {
						t.Fatalf("%s, last %v: the first %d of %v are %v, want %v", state, ago, limit, ms, got[k][kind], want)
					}
				}
			}
			q.Close()
		}
	}
}

// TestLimitGivesTheFirst asks in every state that series can be in.
//
//test:unraced
func TestLimitGivesTheFirst(t *testing.T) {
	r := rand.New(rand.NewPCG(4, 4))
	db := openDB(t, memkv.New(memkv.Options{}), testOptions())
	add := func(n int) {
		for tenant := range series.TenantID(2) {
			var b series.Batch
			for _, ls := range limitedSets(r, n) {
				b.AddSeries(ls)
				b.AddSample(testNow.Add(-time.Duration(30+60*r.IntN(3))*time.Minute).UnixMilli(), 0, 1)
			}
			mustAppend(t, db, tenant, &b)
		}
	}
	add(900)
	checkLimits(t, db, "in memory")
	mustFlush(t, db)
	add(300)
	mustFlush(t, db)
	add(100)
	mustFlush(t, db)
	checkLimits(t, db, "flushed")
	if _, err := db.Seal(t.Context()); err != nil {
		t.Fatal(err)
	}
	checkLimits(t, db, "sealed")
	gone := [][]*labels.Matcher{{matcher(t, labels.MatchRegexp, "path", "/1[0-7].*")}}
	if _, err := db.Delete(t.Context(), Deletion{Selectors: gone, Min: math.MinInt64, Max: math.MaxInt64}); err != nil {
		t.Fatal(err)
	}
	add(600)
	checkLimits(t, db, "deleted")
	db.SetLifetimes([]Lifetime{{Selectors: [][]*labels.Matcher{{matcher(t, labels.MatchEqual, "job", "job0")}}, Keep: time.Minute}})
	checkLimits(t, db, "expired")
}

// TestLimitChargesFewSeries expects that no more series are listed than the limit asks for.
func TestLimitChargesFewSeries(t *testing.T) {
	db := openDB(t, memkv.New(memkv.Options{}), testOptions())
	var b series.Batch
	for _, ls := range limitedSets(rand.New(rand.NewPCG(4, 4)), 1000) {
		b.AddSeries(ls)
		b.AddSample(testNow.UnixMilli(), 0, 1)
	}
	mustAppend(t, db, 0, &b)
	for _, next := range []func() error{
		func() error { return db.Flush(t.Context()) },
		func() error { _, err := db.Seal(t.Context()); return err },
		func() error { return nil },
	} {
		q, err := db.Querier(0, math.MinInt64, math.MaxInt64)
		if err != nil {
			t.Fatal(err)
		}
		budget := new(seriesCounter)
		hints := &storage.SelectHints{Start: math.MinInt64, End: math.MaxInt64, Limit: 5}
		set := q.Select(series.WithBudget(t.Context(), budget), true, hints, matcher(t, labels.MatchEqual, "__name__", "plain"))
		if !set.Next() || budget.series != 5 {
			t.Errorf("%d series were charged for: %v", budget.series, set.Err())
		}
		q.Close()
		if err := next(); err != nil {
			t.Fatal(err)
		}
	}
}

// seriesCounter is a budget that counts series.
type seriesCounter struct {
	series.Budget
	series int
}

func (c *seriesCounter) ChargeSeries(n int) error {
	c.series += n
	return nil
}
