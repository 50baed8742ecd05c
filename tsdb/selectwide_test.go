package tsdb

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

// appendJob writes a sample for each of four buckets of a job's pods, so many seconds ago. It adds them to truth.
func appendJob(t *testing.T, db *DB, truth sealTruth, job string, pods int, ago int64) {
	t.Helper()
	var rows []sent
	for pod := range pods {
		for _, le := range []string{"0.5", "2", "10", "+Inf"} {
			rows = append(rows, sent{
				labels:  labels.FromStrings("__name__", "m", "job", job, "le", le, "pod", fmt.Sprint(pod, strings.Repeat("x", 100))),
				samples: []chunks.Sample{chunks.FloatSample(testNow.UnixMilli()-ago*1000, float64(pod))},
			})
		}
	}
	mustAppend(t, db, series.DefaultTenant, toBatch(rows))
	truth.join(series.DefaultTenant, rows)
}

// readWide reads all buckets, with label sets that do not fit the memory at once.
func readWide(t *testing.T, db *DB, listBytesMax int64) (got map[string][]chunks.Sample, warnings int) {
	t.Helper()
	db.readable.ListBytesMax = listBytesMax
	got, warnings, err := answer(db, series.DefaultTenant, math.MinInt64, math.MaxInt64, matcher(t, labels.MatchEqual, "__name__", "m"))
	if err != nil {
		t.Fatal(err)
	}
	return got, warnings
}

// openDamaged opens a copy of a store in which one row is garbage.
func openDamaged(t *testing.T, whole kv.Reader, key []byte) *DB {
	t.Helper()
	store := cloneStore(t, whole)
	setRow(t, store, key, []byte{0xff})
	return openDB(t, store, testOptions())
}

// All buckets agree in their labels before le. So the selection first asks the postings of le for their order, and
// later divides the buckets by these postings.
//
//test:unraced
func TestAWideSelectionWithDamagedRows(t *testing.T) {
	const listBytesMax = 100_000
	store, truth := memkv.New(memkv.Options{}), sealTruth{}
	db := openDB(t, store, testOptions())
	for ago := range int64(2) {
		appendJob(t, db, truth, "shop", 1500, ago)
		mustFlush(t, db)
	}
	mustSeal(t, db)
	want := truth.all(series.DefaultTenant)

	t.Run("label sets cost themselves, with a warning", func(t *testing.T) {
		rows := rowsOf(t, store, 's')
		for _, key := range [][]byte{rows[len(rows)/2], rows[len(rows)-1]} {
			got, warnings := readWide(t, openDamaged(t, store, key), listBytesMax)
			mustBePart(t, got, want)
			if len(got) == len(want) || len(got) < len(want)*3/4 || warnings == 0 {
				t.Errorf("row %x: %d of %d series, with %d warnings", key, len(got), len(want), warnings)
			}
		}
	})
	t.Run("postings that only give the order cost nothing", func(t *testing.T) {
		rows := slices.DeleteFunc(rowsOf(t, store, 'p'), func(key []byte) bool { return !bytes.HasPrefix(key[familyAt+1:], []byte("le")) })
		if len(rows) != 4 {
			t.Fatalf("%d rows of le", len(rows))
		}
		for _, key := range rows {
			got, _ := readWide(t, openDamaged(t, store, key), listBytesMax)
			if how := differ(got, want); how != "" {
				t.Errorf("row %x: %s", key, how)
			}
		}
	})
}

// The cache has the labels of the series in memory, and the disk has too many for that. The second query knows which
// stored series are in memory too. So its cursor on disk ends early, and only the join has the rest of the stored samples.
//
//test:unraced
func TestTheLastSeriesOfAWideSelectionKeepTheirStoredSamples(t *testing.T) {
	db, truth := openDB(t, memkv.New(memkv.Options{}), testOptions()), sealTruth{}
	const epochs = 3 // The memory keeps the epoch that was flushed last.
	appendJob(t, db, truth, "ended", 1500, epochs)
	for ago := int64(epochs); ago > 0; ago-- {
		appendJob(t, db, truth, "living", 200, ago)
		if ago > 1 {
			mustFlush(t, db)
		}
	}
	for query := range 2 {
		got, warnings := readWide(t, db, 500_000)
		if how := differ(got, truth.all(series.DefaultTenant)); how != "" || warnings > 0 {
			t.Errorf("query %d, with %d warnings: %s", query, warnings, how)
		}
	}
}
