package tsdb

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv/memkv"
)

func TestJournalCoversWhatWasWrittenSince(t *testing.T) {
	now := testNow
	o := testOptions()
	o.Now = func() time.Time { return now }
	store := memkv.New(memkv.Options{})
	var db *DB
	reopen := func(journal bool) {
		if db != nil {
			if err := db.Close(); err != nil {
				t.Fatal(err)
			}
		}
		o.Journal = journal
		db = openDB(t, store, o)
	}
	day := func(n int64) int64 { return testNow.UnixMilli() - n*journalPruned }
	write := func(n int64) (before int64) {
		before = now.UnixMilli() + 1
		now = now.Add(time.Minute)
		appendPoints(t, db, labels.FromStrings("__name__", "a"), point{day(n), 1})
		return before
	}
	expect := func(since int64, days ...int64) {
		t.Helper()
		spans, err := db.WrittenSince(0, since)
		var got []int64
		for n := range int64(10) {
			if slices.ContainsFunc(spans, func(s Span) bool { return s.Min <= day(n) && day(n) <= s.Max }) {
				got = append(got, n)
			}
		}
		if err != nil || !slices.Equal(got, days) {
			t.Fatalf("days %v, %v; want %v", got, err, days)
		}
	}
	reopen(true)
	first := write(1)
	mustFlush(t, db)
	second := write(4)
	write(2)
	mustFlush(t, db)
	write(6)
	expect(first, 1, 2, 4, 6)
	expect(second, 2, 4, 6)
	reopen(false) // This flush leaves no row, so the journal cannot exclude anything.
	mustFlush(t, db)
	reopen(true)
	expect(second, 1, 2, 3, 4, 5, 6)
	write(1)
	mustFlush(t, db)
	expect(second, 1, 2, 3, 4, 5, 6)
	third := write(2)
	mustFlush(t, db)
	expect(third, 2)
	now = now.Add(40 * 24 * time.Hour) // The next flush drops the old rows.
	last := write(3)
	mustFlush(t, db)
	expect(third, 1, 2, 3, 4, 5, 6)
	expect(last, 3)
}

func TestJournalTellsWhichEpochsADeletionTook(t *testing.T) {
	o := testOptions()
	o.Journal = true
	db := openDB(t, memkv.New(memkv.Options{}), o)
	appendPoints(t, db, labels.FromStrings("__name__", "ab"), point{testNow.UnixMilli(), 1})
	taken := db.OwnLog().End().Epoch
	d := Deletion{Selectors: [][]*labels.Matcher{{matcher(t, labels.MatchRegexp, "__name__", "a.")}}, Max: testNow.UnixMilli()}
	if _, err := db.Delete(context.Background(), d); err != nil {
		t.Fatal(err)
	}
	if all, err := db.Erased(taken); err != nil || len(all) != 1 || !all[0].Selectors[0][0].Matches("ab") || all[0].Max != d.Max {
		t.Errorf("after the epoch of the sample: %v, %v", all, err)
	}
	if all, err := db.Erased(db.OwnLog().End().Epoch); err != nil || len(all) != 0 {
		t.Errorf("after the open epoch: %v, %v", all, err)
	}
}
