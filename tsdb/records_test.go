package tsdb

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

// historyBatch returns samples over some days with gaps, of which some are too old, too new or late.
func historyBatch(seed uint64, rowEach bool) *series.Batch {
	r, b := rand.New(rand.NewPCG(seed, 1)), new(series.Batch)
	for range 30 {
		ls := labels.FromStrings("__name__", "m", "i", fmt.Sprint(r.IntN(40)))
		at := testNow.UnixMilli() - r.Int64N(12*dayMillis)
		for k := range 800 {
			if k == 0 || rowEach {
				b.AddSeries(ls)
			}
			if at += 240_000; r.IntN(800) == 0 {
				at += (r.Int64N(5) - 1) * dayMillis
			}
			b.AddSample(at, 0, float64(r.IntN(3)))
		}
	}
	return b
}

// TestLongRowsEqualSingleSamples compares admission, the replay of several records, and the flush.
func TestLongRowsEqualSingleSamples(t *testing.T) {
	for _, compressed := range []bool{false, true} {
		o := testOptions()
		o.CompressLog, o.Retention = compressed, 250*time.Hour
		store := memkv.New(memkv.Options{})
		quick, plain := openDB(t, store, o), openDB(t, memkv.New(memkv.Options{}), o)
		const batches = 2 // The second has the labels of only some rows.
		for seed := range uint64(batches) {
			singles, admitted := historyBatch(seed, true), 0
			for _, at := range singles.Timestamps {
				if b := plain.bounds(series.DefaultTenant, timeMin); at >= b.min && at <= b.max {
					admitted++
				}
			}
			for db, b := range map[*DB]*series.Batch{quick: historyBatch(seed, false), plain: singles} {
				if got, err := db.Append(t.Context(), series.DefaultTenant, b); err != nil || got.Samples != admitted || got.Refused.Empty() {
					t.Fatalf("seed %d: %+v, %v, want %d samples and refusals", seed, got, err, admitted)
				}
			}
		}
		if long, short := quick.OwnLog().End().Sequence, plain.OwnLog().End().Sequence; long <= batches || short != batches {
			t.Errorf("%d records of long rows, and %d of short ones", long, short)
		}
		want := readAll(t, plain, series.DefaultTenant)
		quick = openDB(t, store, o) // as after a crash
		if !reflect.DeepEqual(readAll(t, quick, series.DefaultTenant), want) {
			t.Error("the replayed samples differ")
		}
		if err := quick.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(readAll(t, openDB(t, store, o), series.DefaultTenant), want) {
			t.Error("the flushed samples differ")
		}
	}
}

// TestLargeBatchesWithStarts follows senders that restart through the log, a flush and a seal.
func TestLargeBatchesWithStarts(t *testing.T) {
	store := memkv.New(memkv.Options{})
	o := testOptions()
	o.CompressStarts = true
	db := openDB(t, store, o)
	const sets, scrapes = 16, compressedStartsMin / 16
	first := testNow.UnixMilli() - 3_600_000
	// Series 0 has one start, and the others change it ever more often. Each third start is unknown.
	startOf := func(set, scrape int64) int64 {
		run := scrape * set * set / scrapes
		if run%3 == 2 {
			return 0
		}
		return first - 1000 + run
	}
	var b series.Batch
	for scrape := range int64(scrapes) {
		for set, ls := range encodedSeries("a", sets) {
			b.AddEncodedRow(ls)
			b.AddSample(first+1000*scrape, startOf(int64(set), scrape), float64(set))
		}
	}
	mustAppend(t, db, series.DefaultTenant, &b)
	if logged := db.rows.tail.sizes[0].bytes; logged > 3*sets*scrapes {
		t.Errorf("the log has %d bytes for %d samples", logged, sets*scrapes)
	}
	check := func(place string) {
		right := 0
		for _, samples := range readAll(t, db, series.DefaultTenant) {
			for _, s := range samples {
				if s.Start == startOf(int64(math.Float64frombits(s.Bits)), (s.Time-first)/1000) {
					right++
				}
			}
		}
		if right != sets*scrapes {
			t.Errorf("%s: %d samples have their start", place, right)
		}
	}
	db = openDB(t, store, testOptions()) // as after a crash
	check("replayed")
	mustFlush(t, db)
	db.letFlushedGo()
	check("flushed")
	if _, err := db.Seal(t.Context()); err != nil {
		t.Fatal(err)
	}
	check("sealed")
}
