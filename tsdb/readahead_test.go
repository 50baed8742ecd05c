package tsdb

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

// gatedRows holds up the reads that follow those of the first day, until 16 of them wait.
type gatedRows struct {
	kv.Reader
	reads atomic.Int32
	gate  <-chan struct{}
	open  func()
}

func (g *gatedRows) Scan(lower, upper []byte) (kv.Iterator, error) {
	const firstDay = 2 // postings and labels
	switch n := g.reads.Add(1); {
	case n == firstDay+16:
		g.open()
	case n > firstDay:
		<-g.gate
	}
	return g.Reader.Scan(lower, upper)
}

func TestColdDaysAreReadSideBySide(t *testing.T) {
	const days = 20
	db, now := openDB(t, memkv.New(memkv.Options{}), testOptions()), testNow.UnixMilli()
	for i := range int64(2 * days) {
		appendPoints(t, db, labels.FromStrings("__name__", "m", "n", fmt.Sprint(i%2)), point{now - (days-i/2)*dayMillis, 1})
		mustFlush(t, db)
	}
	if _, err := db.Seal(t.Context()); err != nil {
		t.Fatal(err)
	}
	gate, open := context.WithTimeout(t.Context(), time.Minute)
	defer open()
	rows := &gatedRows{Reader: db.readable.Rows, gate: gate.Done(), open: open}
	db.readable.Rows = rows
	q, err := db.Querier(series.DefaultTenant, 0, now)
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close()
	set, err := q.SelectColumns(t.Context(), 0, now, matcher(t, labels.MatchEqual, "__name__", "m"), matcher(t, labels.MatchNotEqual, "n", "0"))
	if err != nil || set.Len() != 1 || gate.Err() != context.Canceled {
		t.Fatalf("selected %v: %v; the wait for 16 readers ended with %v", set, err, gate.Err())
	}
	before, reader := rows.reads.Load(), set.Reader()
	defer reader.Close()
	if c, err := reader.Read(t.Context(), 0); err != nil || c.Len() != days {
		t.Fatalf("read %v: %v", c, err)
	}
	if n := rows.reads.Load() - before; n > 2 {
		t.Errorf("the samples took %d more scans, but only those of the first day were left", n)
	}
}
