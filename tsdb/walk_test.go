package tsdb

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/read"
)

// appendOddSets writes series whose sealed order is not that of their labels.
func appendOddSets(t *testing.T, db *DB, r *rand.Rand, at int64) {
	var b series.Batch
	for range 4000 {
		pairs := []string{"__name__", fmt.Sprint("m", r.IntN(2))}
		for i, name := range []string{"a", "b", "le", "z"} {
			if r.IntN(3) > 0 {
				pairs = append(pairs, name, fmt.Sprint(5*r.IntN([]int{4, 200, 4, 200}[i])))
			}
		}
		if r.IntN(100) == 0 {
			pairs = append(pairs, "Early", "1")
		}
		b.AddSeries(labels.FromStrings(pairs...))
		b.AddSample(at, 0, r.Float64())
	}
	if _, err := db.Append(t.Context(), series.DefaultTenant, &b); err != nil {
		t.Fatal(err)
	}
}

// walkable returns the answers of all readers that can take label sets a few at a time.
func walkable(ctx context.Context, q *read.Querier, now int64, ms []*labels.Matcher) (lines []string, err error) {
	set, err := q.SelectNeeded(ctx, 0, now, ms, []string{"le"})
	if err != nil {
		return nil, err
	}
	reader := set.Reader()
	defer reader.Close()
	for i := range set.Len() {
		c, err := reader.Read(ctx, i)
		if err != nil {
			return nil, err
		}
		lines = append(lines, fmt.Sprint(set.Labels(i).Get("le"), c.Times, c.Values))
	}
	for first := q.Select(ctx, true, &storage.SelectHints{End: now, Limit: 1500}, ms...); first.Next(); {
		lines = append(lines, first.At().Labels().String())
	}
	var before labels.Labels
	for all := q.Select(ctx, true, nil, ms...); all.Next(); before = all.At().Labels() {
		if labels.Compare(before, all.At().Labels()) >= 0 {
			return nil, fmt.Errorf("%v comes after %v", all.At().Labels(), before)
		}
		samples, err := readSamples(all.At().Iterator(nil))
		lines = append(lines, fmt.Sprint(all.At().Labels(), samples, err))
	}
	c := read.Census{From: now - 3500, To: now, Matchers: ms, Names: []string{"a", "le"}, Points: censusPoints, Run: runOn(2)}
	counted, ok, err := q.Census(ctx, c)
	if !ok {
		counted, err = listedCensus(q, c)
	}
	lines = append(lines, fmt.Sprint(counted, err))
	err = q.Usage(ctx, [][]*labels.Matcher{ms}, nil, func(ls labels.Labels, use series.Usage) error {
		lines = append(lines, fmt.Sprint(ls, use))
		return nil
	})
	return lines, err
}

//test:unraced
func TestASelectionIsTheSameWithAnyMemory(t *testing.T) {
	r, now := rand.New(rand.NewPCG(seeds.Of(t), 0)), int64(1000*dayMillis+3_600_000)
	db, err := Open(t.Context(), memkv.New(memkv.Options{}), Options{Now: func() time.Time { return time.UnixMilli(now) }})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for step := range int64(7) {
		appendOddSets(t, db, r, now-7000+1000*step)
		switch step {
		case 0, 1:
			continue
		case 2:
			_, err = db.Seal(t.Context())
		case 3, 4, 5:
			err = db.Flush(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range []*labels.Matcher{matcher(t, labels.MatchEqual, "Early", ""), matcher(t, labels.MatchNotEqual, "a", "5")} {
			// With all labels at once; a few at a time and by each value of le; and some places in each way.
			var answers [3][]string
			for i, bytesMax := range []int64{0, 8, 600_000} {
				db.readable.ListBytesMax = bytesMax
				db.readable.Facts.Forget()
				q, err := db.Querier(series.DefaultTenant, 0, math.MaxInt64)
				if err != nil {
					t.Fatal(err)
				}
				answers[i], err = walkable(t.Context(), q, now, []*labels.Matcher{m})
				q.Close()
				if err != nil {
					t.Fatal(err)
				}
			}
			if len(answers[0]) < 5000 || !slices.Equal(answers[0], answers[1]) || !slices.Equal(answers[0], answers[2]) {
				t.Errorf("step %d, %v: answers of %d, %d and %d lines differ", step, m, len(answers[0]), len(answers[1]), len(answers[2]))
			}
		}
	}
}

func TestOnlyAnOldQuerierOfAFullNodeObstructs(t *testing.T) {
	pool, now := memory.NewPool(1<<30), time.UnixMilli(1000*dayMillis)
	db, err := Open(t.Context(), memkv.New(memkv.Options{}), Options{Now: func() time.Time { return now }, Memory: Memory{Pool: pool}})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	old := db.Obstructs()
	for i := range uint64(2) {
		appendOddSets(t, db, rand.New(rand.NewPCG(i, 0)), now.UnixMilli())
		if err := db.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if old() {
		t.Error("a querier obstructs although there is room")
	}
	pool.Holder("test").Add(pool.SeriesMax())
	defer pool.Holder("test").Set(0)
	if young := db.Obstructs(); !old() || young() {
		t.Errorf("without room the old querier obstructs: %v, and the young one: %v", old(), young())
	}
}
