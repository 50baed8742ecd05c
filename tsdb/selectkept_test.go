package tsdb

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

// TestKeptSelectionsAreInOrder selects buckets, whose numbers in a sealed generation
// are in the order of bounds, until the answer comes from what was kept.
func TestKeptSelectionsAreInOrder(t *testing.T) {
	db := openDB(t, memkv.New(memkv.Options{}), testOptions())
	bounds := []string{"0.5", "1", "2.5", "10", "+Inf"}
	for i, le := range bounds {
		appendPoints(t, db, labels.FromStrings("__name__", "b", "le", le), point{testNow.UnixMilli(), float64(i)})
	}
	if _, err := db.Seal(context.Background()); err != nil {
		t.Fatal(err)
	}
	ms := matcher(t, labels.MatchEqual, "__name__", "b")
	for round := range 3 {
		q, err := db.Querier(series.DefaultTenant, 0, testNow.UnixMilli())
		if err != nil {
			t.Fatal(err)
		}
		set, err := q.SelectColumns(context.Background(), 0, testNow.UnixMilli(), ms)
		if err != nil {
			t.Fatal(err)
		}
		var order []string
		reader := set.Reader()
		for i := range set.Len() {
			le := set.Labels(i).Get("le")
			order = append(order, le)
			if c, err := reader.Read(context.Background(), i); err != nil || len(c.Values) != 1 || bounds[int(c.Values[0])] != le {
				t.Errorf("round %d: bucket %s has %v, %v", round, le, c.Values, err)
			}
		}
		reader.Close()
		if !slices.IsSorted(order) || len(order) != len(bounds) {
			t.Errorf("round %d: order %v", round, order)
		}
		if err := q.Close(); err != nil {
			t.Error(err)
		}
		if kept := db.readable.Facts.Bytes(); kept == 0 {
			t.Error("nothing was kept")
		}
	}
}

// TestKeptSelectionsOfManyDays selects series of days that have the same ones, or others,
// until the answer comes from what was kept.
func TestKeptSelectionsOfManyDays(t *testing.T) {
	db := openDB(t, memkv.New(memkv.Options{}), testOptions())
	const day = 86_400_000
	today := testNow.UnixMilli() / day * day
	days := []string{"ab", "ab", "ab", "b", "b", "abc", "ab"}
	want := map[string][]float64{}
	for i, names := range days {
		for k, name := range strings.Split(names, "") {
			v := float64(10*i + k)
			appendPoints(t, db, labels.FromStrings("__name__", "m", "s", name), point{today - int64(len(days)-i)*day + 1, v})
			want[name] = append(want[name], v)
		}
	}
	if _, err := db.Seal(t.Context()); err != nil {
		t.Fatal(err)
	}
	for round := range 3 {
		q, err := db.Querier(series.DefaultTenant, 0, testNow.UnixMilli())
		if err != nil {
			t.Fatal(err)
		}
		set, err := q.SelectColumns(t.Context(), 0, testNow.UnixMilli(), matcher(t, labels.MatchEqual, "__name__", "m"))
		if err != nil {
			t.Fatal(err)
		}
		if set.Len() != len(want) {
			t.Errorf("round %d: %d series", round, set.Len())
		}
		reader := set.Reader()
		for i := range set.Len() {
			name := set.Labels(i).Get("s")
			if c, err := reader.Read(t.Context(), i); err != nil || !slices.Equal(c.Values, want[name]) {
				t.Errorf("round %d: %s has %v, wanted %v: %v", round, name, c.Values, want[name], err)
			}
		}
		reader.Close()
		if err := q.Close(); err != nil {
			t.Error(err)
		}
	}
}

// TestSeriesFoundInMemoryAreKept selects the same series in memory again and again, while
// others come, and after their references have gone to others.
func TestSeriesFoundInMemoryAreKept(t *testing.T) {
	db := openDB(t, memkv.New(memkv.Options{}), testOptions())
	const n, rounds = 300, 12
	kept := 0
	for round := range rounds {
		now := testNow.UnixMilli() + int64(round)
		add := func(from, to int) {
			for i := from; i < to; i++ {
				appendPoints(t, db, labels.FromStrings("__name__", "m", "s", fmt.Sprint(1000*round+i)), point{now, float64(1000*round + i)})
			}
		}
		// After three rounds the references are the same again, for other series.
		ask := func(want, every int) {
			other := matcher(t, labels.MatchNotEqual, "s", fmt.Sprint(every, " ", round%every))
			q, err := db.Querier(series.DefaultTenant, now, now)
			if err != nil {
				t.Fatal(err)
			}
			defer q.Close()
			set, err := q.SelectColumns(t.Context(), now, now, matcher(t, labels.MatchEqual, "__name__", "m"), other)
			if err != nil {
				t.Fatal(err)
			}
			reader := set.Reader()
			defer reader.Close()
			for i := range set.Len() {
				if c, err := reader.Read(t.Context(), i); err != nil || len(c.Values) != 1 || set.Labels(i).Get("s") != fmt.Sprint(c.Values[0]) {
					t.Fatalf("round %d: %s has %v, %v", round, set.Labels(i), c.Values, err)
				}
			}
			if set.Len() != want {
				t.Errorf("round %d: %d series, not %d", round, set.Len(), want)
			}
		}
		add(0, n-1)
		ask(n-1, 1)
		ask(n-1, 1)
		add(n-1, n)
		ask(n, 1)
		ask(n, 3)
		ask(n, 3)
		if found := db.readable.Facts.Found(series.DefaultTenant, `__name__="m",s!="1 0",`); found != nil && len(found.Refs) == n {
			kept++
		}
		mustFlush(t, db)
	}
	if kept != rounds {
		t.Errorf("series were kept in %d rounds", kept)
	}
	if db.table.Freed() == 0 {
		t.Error("no reference was used again")
	}
}

// TestNewestSamplesAreKept asks for newest samples of a sealed generation, first out
// of its cells and then as they were kept, also before the newest and with later ones
// in memory.
func TestNewestSamplesAreKept(t *testing.T) {
	db := openDB(t, memkv.New(memkv.Options{}), testOptions())
	ls, now := labels.FromStrings("__name__", "m"), testNow.UnixMilli()
	appendPoints(t, db, ls, point{now - 2000, 1}, point{now - 1000, 2})
	if _, err := db.Seal(context.Background()); err != nil {
		t.Fatal(err)
	}
	for round, c := range []struct {
		from, to int64
		value    float64 // 0 for none
		decoded  bool
	}{
		{now - 5000, now - 1500, 1, true}, // which says nothing of the newest
		{now - 5000, now, 2, true},
		{now - 5000, now, 2, false},
		{now - 5000, now - 1500, 1, true},
		{now - 1000, now, 0, false},
	} {
		last := func(value float64) {
			q, err := db.Querier(series.DefaultTenant, 0, now)
			if err != nil {
				t.Fatal(err)
			}
			defer q.Close()
			budget := &countingBudget{most: math.MaxInt}
			set, err := q.SelectColumns(series.WithBudget(t.Context(), budget), 0, now, matcher(t, labels.MatchEqual, "__name__", "m"))
			if err != nil || set.Len() != 1 {
				t.Fatalf("%d series, %v", set.Len(), err)
			}
			reader := set.Reader()
			defer func() {
				if reader.Close(); budget.bytes > 0 != c.decoded {
					t.Errorf("round %d: %d bytes were decoded", round, budget.bytes)
				}
			}()
			if _, v, _, ok, err := reader.Last(t.Context(), 0, c.from, c.to); err != nil || ok != (value != 0) || ok && v != value {
				t.Errorf("round %d: %v, %v, %v, want %v", round, v, ok, err, value)
			}
		}
		if last(c.value); round == 4 {
			appendPoints(t, db, ls, point{now, 3})
			last(3)
		}
	}
}

// TestKeptSelectionsFollowFlushes selects from an unsealed generation while flushes add samples
// and series to it, at last more than are always kept.
func TestKeptSelectionsFollowFlushes(t *testing.T) {
	db := openDB(t, memkv.New(memkv.Options{}), testOptions())
	for round, n := range []int{2, 2, 2, 3, 3, 9000} {
		now := testNow.UnixMilli() + int64(round)
		var batch series.Batch
		for i := range n {
			batch.AddSeries(labels.FromStrings("__name__", "m", "s", fmt.Sprint(i)))
			batch.AddSample(now, 0, float64(i))
		}
		if _, err := db.Append(t.Context(), series.DefaultTenant, &batch); err != nil {
			t.Fatal(err)
		}
		for range 2 { // from memory, then from rows
			wantNumberedSeries(t, db, now, n)
			wantNumberedSeries(t, db, now, n)
			for range 2 { // the second flush takes the epoch out of memory
				appendPoints(t, db, labels.FromStrings("__name__", "other"), point{now, 0})
				if err := db.Flush(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	if kept := db.readable.Facts.Bytes(); kept < 2*9000*30 {
		t.Errorf("%d bytes do not hold both large selections", kept)
	}
}

// wantNumberedSeries checks that m has n series, each with the value of its label s at a time.
func wantNumberedSeries(t *testing.T, db *DB, at int64, n int) {
	t.Helper()
	q, err := db.Querier(series.DefaultTenant, at, at)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = q.Close() }()
	set, err := q.SelectColumns(t.Context(), at, at, matcher(t, labels.MatchEqual, "__name__", "m"))
	if err != nil || set.Len() != n {
		t.Fatalf("not %d series (%v)", n, err)
	}
	reader := set.Reader()
	defer reader.Close()
	for i := range n {
		if c, err := reader.Read(t.Context(), i); err != nil || len(c.Values) != 1 || set.Labels(i).Get("s") != fmt.Sprint(c.Values[0]) {
			t.Fatalf("%s has %v, %v", set.Labels(i), c, err)
		}
	}
}
