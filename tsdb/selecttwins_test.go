package tsdb

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

// rowMeter adds up the bytes of the rows that queries read.
type rowMeter struct {
	kv.Reader
	bytes atomic.Int64
}

type meteredRows struct {
	kv.Iterator
	meter *rowMeter
}

func (m *rowMeter) Scan(lower, upper []byte) (kv.Iterator, error) {
	it, err := m.Reader.Scan(lower, upper)
	return meteredRows{it, m}, err
}

func (it meteredRows) Value() []byte {
	value := it.Iterator.Value()
	it.meter.bytes.Add(int64(len(value)))
	return value
}

// appendBucketsOf writes a sample for each bucket of some pods.
func appendBucketsOf(t *testing.T, db *DB, pods []int, at int64) {
	var b series.Batch
	for _, pod := range pods {
		for _, le := range []string{"0.5", "2", "10", "+Inf"} {
			b.AddSeries(labels.FromStrings("__name__", "m", "job", fmt.Sprint(pod%50), "le", le, "pod", fmt.Sprint(pod, strings.Repeat("x", 200))))
			b.AddSample(at, 0, float64(int64(pod)*at))
		}
	}
	if _, err := db.Append(t.Context(), series.DefaultTenant, &b); err != nil {
		t.Fatal(err)
	}
}

// wideAnswer returns each series of a selection with its samples, and how many bytes of rows the selection alone read.
func wideAnswer(t *testing.T, db *DB, meter *rowMeter) (lines []string, bytes int64) {
	q, err := db.Querier(series.DefaultTenant, 0, math.MaxInt64)
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close()
	before := meter.bytes.Load()
	set, err := q.SelectColumns(t.Context(), 0, math.MaxInt64, matcher(t, labels.MatchEqual, "__name__", "m"))
	if err != nil {
		t.Fatal(err)
	}
	bytes = meter.bytes.Load() - before
	reader := set.Reader()
	defer reader.Close()
	for i := range set.Len() {
		c, err := reader.Read(t.Context(), i)
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, fmt.Sprint(set.Labels(i), c.Times, c.Values))
	}
	return lines, bytes
}

// Pods come, go and come back, so the memory hands the references of old series to new ones. One database lists all
// labels of each place. The other reads them a few at a time, and learns which stored series are in memory too.
func TestAWideQueryReadsNoStoredLabelsOfSeriesInMemory(t *testing.T) {
	r, now := rand.New(rand.NewPCG(seeds.Of(t), 0)), time.UnixMilli(1000*dayMillis+3_600_000)
	var listing, joining *DB
	var meter rowMeter
	for _, db := range []**DB{&listing, &joining} {
		var err error
		if *db, err = Open(t.Context(), memkv.New(memkv.Options{}), Options{Now: func() time.Time { return now }}); err != nil {
			t.Fatal(err)
		}
		defer (*db).Close()
	}
	meter.Reader, joining.readable.Rows, joining.readable.ListBytesMax = joining.readable.Rows, &meter, 300_000
	const pods, living, sealAt = 500, 300, 3
	for step := range 9 {
		now = now.Add(time.Hour)
		present := r.Perm(pods)[:living]
		if step%3 > 0 { // The other pods stay away for two flushes, so they leave the memory.
			present = rand.New(rand.NewPCG(uint64(step/3), 0)).Perm(pods)[:living]
		}
		for _, db := range []*DB{listing, joining} {
			err := db.Flush(t.Context())
			if step == sealAt && err == nil {
				_, err = db.Seal(t.Context())
			}
			if err != nil {
				t.Fatal(err)
			}
			appendBucketsOf(t, db, present, now.UnixMilli())
		}
		want, _ := wideAnswer(t, listing, &meter)
		first, firstBytes := wideAnswer(t, joining, &meter)
		second, secondBytes := wideAnswer(t, joining, &meter)
		if len(want) < 4*living || !slices.Equal(first, want) || !slices.Equal(second, want) {
			t.Fatalf("step %d: answers of %d and %d series differ from the %d that were listed", step, len(first), len(second), len(want))
		}
		// A flush has a row for each label set, while a row of a compacted generation has many.
		if step == sealAt-1 && secondBytes*2 >= firstBytes {
			t.Errorf("step %d: the first selection read %d bytes, and the second %d", step, firstBytes, secondBytes)
		}
	}
	if joining.table.Freed() == 0 {
		t.Error("no series has left the memory")
	}
}
