package tsdb

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/series"
)

// backfill is whole series that end before today.
type backfill struct {
	series, metrics int
	days, daily     int // daily: samples of a series in a day
}

func (f backfill) String() string {
	return fmt.Sprintf("series=%d,metrics=%d,days=%d,daily=%d", f.series, f.metrics, f.days, f.daily)
}

// write sends one series after the other, in batches of about 10,000 samples.
func (f backfill) write(t testing.TB, db *DB) {
	r := rand.New(rand.NewPCG(1, 1))
	start := db.window(testNow.UnixMilli()) - int64(f.days)*dayMillis
	var batch series.Batch
	for i := range f.series {
		batch.AddSeries(labels.FromStrings("__name__", "m"+strconv.Itoa(i%f.metrics), "job", "j", "i", strconv.Itoa(i)))
		value := 0.0
		for k := range int64(f.days * f.daily) {
			value += float64(r.IntN(50))
			batch.AddSample(start+k*dayMillis/int64(f.daily), 0, value)
		}
		if len(batch.Timestamps) >= 10_000 || i == f.series-1 {
			mustAppend(t, db, series.DefaultTenant, &batch)
			batch.Reset()
		}
	}
}

// sealedOnDisk returns a database that has sealed the backfill.
func (f backfill) sealedOnDisk(b *testing.B) *DB {
	store, err := pebblekv.Open(b.TempDir(), pebblekv.Options{Reserve: -1})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { store.Close() })
	db := openDB(b, store, testOptions())
	f.write(b, db)
	if _, err := db.Seal(b.Context()); err != nil {
		b.Fatal(err)
	}
	return db
}

// loopWithCPUTime also reports the CPU time of the process, which includes that of compactions.
func loopWithCPUTime(b *testing.B, work func()) {
	b.ReportAllocs()
	before := cpuTime()
	for b.Loop() {
		work()
	}
	b.ReportMetric(float64(cpuTime()-before)/float64(time.Millisecond)/float64(b.N), "cpu-ms/op")
}

func BenchmarkBackfillOfThinDays(b *testing.B) {
	for _, f := range []backfill{{500, 20, 60, 24}, {200, 20, 100, 1}, {200, 20, 1000, 1}, {2000, 20, 1000, 1}} {
		b.Run(f.String(), func(b *testing.B) { loopWithCPUTime(b, func() { f.sealedOnDisk(b) }) })
	}
}

// BenchmarkReadOfThinDays reads 10 series of 1,000 days, before and after the months are written.
func BenchmarkReadOfThinDays(b *testing.B) {
	db := backfill{200, 20, 1000, 1}.sealedOnDisk(b)
	read := func(b *testing.B) {
		q, err := db.Querier(series.DefaultTenant, math.MinInt64, math.MaxInt64)
		if err != nil {
			b.Fatal(err)
		}
		defer q.Close()
		q.UseMonths()
		set, err := q.SelectColumns(b.Context(), math.MinInt64, math.MaxInt64, matcher(b, labels.MatchEqual, "__name__", "m1"))
		if err != nil {
			b.Fatal(err)
		}
		reader := set.Reader()
		defer reader.Close()
		for i := range set.Len() {
			if c, err := reader.Read(b.Context(), i); err != nil || c.Len() != 1000 {
				b.Fatal(c, err)
			}
		}
	}
	for _, name := range []string{"days", "months"} {
		read(b)
		b.Run(name, func(b *testing.B) { loopWithCPUTime(b, func() { read(b) }) })
		if _, err := NewMonths(db, func() bool { return true }).Step(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkDeleteOneSeries(b *testing.B) {
	run := func(b *testing.B, f backfill, db *DB) {
		deleted := 0
		loopWithCPUTime(b, func() {
			if deleted++; deleted == f.series {
				b.Skip("all series are deleted: lower -benchtime")
			}
			one := matcher(b, labels.MatchEqual, "i", strconv.Itoa(deleted))
			r, err := db.Delete(b.Context(), Deletion{Selectors: [][]*labels.Matcher{{one}}, Min: math.MinInt64, Max: math.MaxInt64})
			if err != nil || r.Series != 1 {
				b.Fatal(r, err)
			}
		})
	}
	for _, f := range []backfill{{2000, 1, 1, 60}, {20_000, 1, 1, 60}, {20_000, 100, 1, 60}, {2000, 20, 1, 2880}, {500, 20, 60, 24}} {
		b.Run(f.String(), func(b *testing.B) { run(b, f, f.sealedOnDisk(b)) })
	}
	b.Run("windows", func(b *testing.B) {
		f := backfill{2000, 20, 1, 576}
		db := f.sealedOnDisk(b)
		setDownsampling(b, db)
		if _, err := db.Downsample(b.Context()); err != nil {
			b.Fatal(err)
		}
		dropRaw(b, db)
		run(b, f, db)
	})
}
