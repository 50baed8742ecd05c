package tsdb

import (
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

// TestStoredDuplicateLabels opens a folder, written by release b9fae1b, with two
// flushes in which two of six series and the exemplars name a label twice.
func TestStoredDuplicateLabels(t *testing.T) {
	store := memkv.New(memkv.Options{})
	loadRows(t, store, "testdata/duplicate_labels.txt")
	const good = `{__name__="sent", node="a", zone="1"}: 4 4
{__name__="sent", node="a", zone="2"}: 6
{__name__="sent", node="a"}: 1 1
{__name__="up", node="b"}: 5 5`
	compare := func(when string, db *DB) {
		t.Helper()
		if got := valuesOf(readAll(t, db, 0)); got != good {
			t.Errorf("%s: got\n%s\nwant\n%s", when, got, good)
		}
		compareUsage(t, db, [2]int64{0, math.MaxInt64}, math.MaxInt64, nil)
		if n := db.Damaged(); n > 0 {
			t.Errorf("%s: %d damaged", when, n)
		}
		q, err := db.Querier(0, math.MinInt64, math.MaxInt64)
		if err != nil {
			t.Fatal(err)
		}
		defer q.Close()
		for label, want := range map[string]string{"a": good[:strings.Index(good, "\n{__name__=\"up")], "b": `{__name__="up", node="b"}: 5 5`} {
			found, err := readPoints(q, matcher(t, labels.MatchEqual, "node", label))
			if got := valuesOf(found); err != nil || got != want {
				t.Errorf("%s: node=%q: got\n%s\nwant\n%s, %v", when, label, got, want, err)
			}
		}
		x, err := db.ExemplarQueryable(0).ExemplarQuerier(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		got, err := x.Select(math.MinInt64, math.MaxInt64, []*labels.Matcher{matcher(t, labels.MatchEqual, "__name__", "sent")})
		if err != nil || len(got) != 1 || len(got[0].Exemplars) != 2 || got[0].Exemplars[1].Labels.String() != `{id="1"}` {
			t.Errorf("%s: exemplars %v, %v", when, got, err)
		}
	}
	if report, err := Check(context.Background(), store, CheckOptions{}); err != nil || report.Damaged > 0 {
		t.Errorf("%v, %+v", err, report)
	}
	db := openDB(t, store, testOptions())
	compare("flushed", db)
	reports, err := db.Seal(context.Background())
	if err != nil || len(reports) != 1 || reports[0].SetAside != 2 || reports[0].Series != 4 {
		t.Fatalf("sealed: %+v, %v", reports, err)
	}
	compare("sealed", db)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	compare("opened again", openDB(t, store, testOptions()))
}

// valuesOf writes series and their values, a series a line.
func valuesOf(found map[string][]chunks.Sample) string {
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(found)) {
		line := name + ":"
		for _, s := range found[name] {
			line += fmt.Sprint(" ", math.Float64frombits(s.Bits))
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

// loadRows fills a store with rows, a line each: key and value in hexadecimal.
func loadRows(t *testing.T, store *memkv.Store, path string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var batch kv.Batch
	for line := range strings.Lines(string(text)) {
		key, value, _ := strings.Cut(strings.TrimRight(line, "\n"), " ")
		k, err := hex.DecodeString(key)
		if err != nil {
			t.Fatal(err)
		}
		v, err := hex.DecodeString(value)
		if err != nil {
			t.Fatal(err)
		}
		batch.Set(k, v)
	}
	if err := store.Apply(&batch, kv.Sync); err != nil {
		t.Fatal(err)
	}
}
