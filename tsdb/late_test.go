package tsdb

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/compact"
	"github.com/varve-db/varve/tsdb/read"
	"github.com/varve-db/varve/tsdb/view"
)

// lateFixture is a database of past days with windows, and a clock that the test moves.
type lateFixture struct {
	testing.TB
	store    kv.Store
	db       *DB
	now      time.Time
	model    downsampleModel
	from, to int64
}

const lateSeries = 16

func emptyLateFixture(t testing.TB, store kv.Store, days int64) *lateFixture {
	from := view.StartOf(testNow.UnixMilli(), compact.MonthWidth) - compact.MonthWidth
	f := &lateFixture{TB: t, store: store, now: testNow, model: downsampleModel{}, from: from, to: from + days*dayMillis}
	f.restart()
	return f
}

func newLateFixture(t testing.TB, days int64, step time.Duration) *lateFixture {
	f := emptyLateFixture(t, memkv.New(memkv.Options{}), days)
	for i := range lateSeries {
		f.fill(fmt.Sprint("m", i), step)
	}
	f.upkeep(time.Minute)
	return f
}

func (f *lateFixture) must(_ any, err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *lateFixture) restart() {
	if f.db != nil {
		f.must(nil, f.db.Close())
	}
	o := testOptions()
	o.Now = func() time.Time { return f.now }
	f.db = openDB(f, f.store, o)
	setDownsampling(f, f.db)
}

func (f *lateFixture) fill(name string, step time.Duration) {
	var points []point
	for at := f.from; at < f.to; at += step.Milliseconds() {
		points = append(points, point{at, float64(at % 997)})
	}
	f.write(name, points...)
}

func (f *lateFixture) write(name string, points ...point) {
	if f.model[name] == nil {
		f.model[name] = map[int64]float64{}
	}
	for _, p := range points {
		if old, known := f.model[name][p.t]; !known || math.IsNaN(old) || p.v > old {
			f.model[name][p.t] = p.v
		}
	}
	appendPoints(f, f.db, labels.FromStrings("__name__", name), points...)
}

func (f *lateFixture) delete(name string, from, to int64) {
	selector := []*labels.Matcher{matcher(f, labels.MatchEqual, "__name__", name)}
	f.must(f.db.Delete(f.Context(), Deletion{Tenant: series.DefaultTenant, Min: from, Max: to, Selectors: [][]*labels.Matcher{selector}}))
	maps.DeleteFunc(f.model[name], func(at int64, _ float64) bool { return at >= from && at <= to })
}

// upkeep flushes, lets time pass, and runs the background jobs once.
func (f *lateFixture) upkeep(after time.Duration) {
	mustFlush(f, f.db)
	f.now = f.now.Add(after)
	f.must(nil, f.db.SealDue(f.Context()))
	f.must(f.db.DownsampleDue(f.Context()))
	f.must(NewMonths(f.db, func() bool { return true }).Step(f.Context()))
}

// ids returns all generations, with windows and months.
func (f *lateFixture) ids() (ids []block.ID) {
	v, err := f.db.current.Acquire()
	f.must(nil, err)
	defer f.db.current.Release(v)
	for _, g := range v.All() {
		ids = append(ids, g.ID)
	}
	for _, m := range v.Months {
		ids = append(ids, m.ID)
	}
	return ids
}

func (f *lateFixture) expectKept(ids []block.ID) {
	f.Helper()
	present := f.ids()
	for _, id := range ids {
		if !slices.Contains(present, id) {
			f.Fatalf("%s was rewritten", id)
		}
	}
}

func (f *lateFixture) generations() int {
	samples, _ := f.db.current.Listed()
	return len(samples)
}

func (f *lateFixture) expectGenerations(want int) {
	f.Helper()
	if n := f.generations(); n != want {
		f.Fatalf("%d generations of samples, want %d", n, want)
	}
}

// expectAllWindows wants all days to be read as windows, and to equal the model.
func (f *lateFixture) expectAllWindows() {
	f.Helper()
	for _, width := range downsampleWidths {
		if n := expectWindows(f, f.db, f.model, width, f.from, f.to); int64(n) != (f.to-f.from)/dayMillis {
			f.Fatalf("%d days are read as windows of %s", n, width)
		}
	}
}

func (f *lateFixture) readWindows(metric string, width time.Duration, visit func(*read.WindowReader, int)) {
	q, err := f.db.Querier(series.DefaultTenant, f.from, f.to)
	f.must(nil, err)
	defer q.Close()
	r := read.WindowRange{Width: width, Min: f.from, Max: f.to, Stored: storedParts(q.Coverage(), width)}
	set, err := q.SelectWindows(f.Context(), r, matcher(f, labels.MatchEqual, "__name__", metric))
	f.must(nil, err)
	reader := set.Reader()
	defer reader.Close()
	for i := range set.Len() {
		visit(reader, i)
	}
}

func (f *lateFixture) digests() (all []string) {
	f.must(nil, f.db.digestLateDays(f.Context()))
	c, err := f.db.Contents(nil, 100)
	f.must(nil, err)
	for _, p := range c.Partitions {
		all = append(all, p.Digest)
	}
	return all
}

func TestLateSamplesLeaveDaysWindowsAndMonthsAlone(t *testing.T) {
	f := newLateFixture(t, 4, 10*time.Minute)
	before := f.ids()
	if len(before) != 4*3+2 {
		t.Fatalf("want four days with two widths, and two months: %v", before)
	}
	for i := range int64(12) {
		for day := f.from; day < f.to; day += dayMillis {
			f.write("report", point{day + i, 1})
		}
		if i < 2 { // in memory, and then in a flush too
			f.expectAllWindows()
		}
		f.upkeep(time.Minute)
	}
	f.upkeep(48 * time.Hour)
	f.expectGenerations(8)
	f.expectAllWindows()
	if b, err := f.db.Compactions().Backlog(); err != nil || b.Partitions > 0 {
		t.Errorf("backlog %+v, %v", b, err)
	}
	f.write("report", point{f.from + 20, 1})
	f.must(nil, f.db.Compactions().CompactHistory(t.Context()))
	if size, err := f.db.Compactions().Footprint(0); err != nil || size.Pending > 0 {
		t.Errorf("footprint %+v, %v", size, err)
	}
	f.delete("report", math.MinInt64, math.MaxInt64)
	f.upkeep(48 * time.Hour)
	f.expectGenerations(4)
	f.expectKept(before)
	f.expectAllWindows()
}

func TestWindowsAndMonthsAreMadeBesideLateSamples(t *testing.T) {
	f := newLateFixture(t, 4, 10*time.Minute)
	f.write("m1", point{f.from + 1, 5})
	f.delete("m0", math.MinInt64, math.MaxInt64) // It takes all windows and months.
	f.upkeep(compact.SealEvery)
	f.expectGenerations(5)
	f.expectAllWindows()
	made := f.ids()
	if len(made) != 4*3+2+1 {
		t.Fatalf("generations %v", made)
	}
	f.upkeep(48 * time.Hour)
	f.expectKept(made)
}

//test:unraced
func TestAYearOfLateReportsKeepsFewGenerations(t *testing.T) {
	f := newLateFixture(t, 1, 20*time.Second)
	before, r := f.ids(), rand.New(rand.NewPCG(1, 153))
	for day := range 365 {
		for range 8 {
			f.write("report", point{f.from + r.Int64N(dayMillis), float64(day)})
		}
		if r.IntN(2) == 0 {
			mustFlush(t, f.db)
		}
		if day < 30 || r.IntN(4) == 0 {
			f.restart()
		}
		f.upkeep(24 * time.Hour)
		if n := f.generations(); n > 5 {
			t.Fatalf("%d generations on day %d", n, day)
		}
	}
	f.expectKept(before)
	f.expectAllWindows()
}

func TestASmallLateWriteLeavesALargerOneAlone(t *testing.T) {
	f := newLateFixture(t, 1, 30*time.Second)
	f.fill("backfill", time.Minute)
	f.upkeep(compact.SealEvery)
	before := f.ids()
	for i := range int64(3) {
		f.write("backfill", point{f.from + i, 1000})
		f.upkeep(compact.SealEvery)
		f.expectGenerations(3)
	}
	f.expectKept(before)
	apart := f.digests()
	mustSeal(t, f.db)
	if merged := f.digests(); !slices.Equal(apart, merged) {
		t.Errorf("digests %v, and %v after the merge", apart, merged)
	}
}

func TestLateSamplesAreMergedWhenTheDayNeedsIt(t *testing.T) {
	expire := func(f *lateFixture, selectors ...[]*labels.Matcher) {
		raw := func(_ series.TenantID, resolution uint8) bool { return resolution == block.Raw }
		f.db.SetLifetimes([]Lifetime{{Applies: raw, Selectors: selectors, Keep: time.Hour}, {}})
		f.db.Believe(f.now)
	}
	outgoing := func(f *lateFixture) OutgoingDay {
		days, err := NewOutgoing(f.db).Days()
		f.must(nil, err)
		return days[0]
	}
	for name, cause := range map[string]func(*lateFixture){
		"a seal is asked for": func(f *lateFixture) { mustSeal(f, f.db) },
		"a sixteenth":         func(f *lateFixture) { f.fill("more", 10*time.Minute) },
		"half of the series": func(f *lateFixture) {
			for i := range lateSeries / 2 {
				f.write(fmt.Sprint("m", i), point{f.from + 7, 1})
			}
		},
		"the archive":        func(f *lateFixture) { outgoing(f).AwaitMerge() },
		"all samples expire": func(f *lateFixture) { expire(f) },
		"some series expire": func(f *lateFixture) {
			expire(f, []*labels.Matcher{matcher(f, labels.MatchRegexp, "__name__", "m1.*")})
			if erased, err := f.db.EraseExpired(f.Context()); erased || err != nil {
				f.Fatalf("erased before the windows had all samples: %t, %v", erased, err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newLateFixture(t, 1, 10*time.Minute)
			f.write("m1", point{f.from, 5000}, point{f.from + 1, 5})
			f.upkeep(48 * time.Hour)
			f.restart()
			dropRaw(t, f.db)
			f.expectGenerations(2)
			if outgoing(f).Unready == nil {
				t.Fatal("the day may be archived before its merge")
			}
			cause(f)
			expectWindows(t, f.db, f.model, time.Hour, f.from, f.to)
			f.upkeep(time.Minute)
			f.expectGenerations(1)
			f.must(nil, outgoing(f).Unready)
			dropRaw(t, f.db)
			f.expectGenerations(0)
			f.expectAllWindows()
		})
	}
}

//test:unraced
func TestLateSamplesMatchTheModel(t *testing.T) {
	apart := 0
	for seed := range uint64(3) {
		f, r := newLateFixture(t, 4, 20*time.Minute), rand.New(rand.NewPCG(seed, 153))
		someTime := func() int64 { // also at and before midnight, and at those of other samples
			at := view.StartOf(f.from+r.Int64N(f.to-f.from), []int64{1, 1, 20 * 60_000, dayMillis}[r.IntN(4)])
			return max(at-r.Int64N(3)/2, f.from)
		}
		for range 40 {
			name := []string{"a", "m0", "m12", "m5", "m55", "m9", "z"}[r.IntN(7)]
			switch r.IntN(12) {
			case 0:
				mustFlush(t, f.db)
			case 1, 2, 3:
				f.upkeep(time.Duration(r.IntN(300)) * time.Minute)
			case 4:
				f.restart()
			case 5:
				from := someTime()
				f.delete(name, from, from+r.Int64N(dayMillis/4))
			default:
				repeated := someTime()
				f.write(name, point{someTime(), float64(r.IntN(1000))}, point{repeated, float64(repeated % 997)},
					point{someTime(), math.Float64frombits(staleBits)})
			}
			a, b := someTime(), someTime()
			expectWindows(t, f.db, f.model, downsampleWidths[r.IntN(2)], min(a, b), max(a, b))
			expectWindows(t, f.db, f.model, time.Hour, f.from, f.to)
		}
		f.upkeep(time.Minute)
		f.upkeep(48 * time.Hour)
		f.expectAllWindows()
		if report, err := Check(t.Context(), f.store, CheckOptions{}); err != nil || report.Damaged > 0 {
			t.Fatalf("seed %d: check %+v, %v", seed, report.Damage, err)
		}
		apart += f.generations() - 4
		digests, samples := f.digests(), readAll(t, f.db, series.DefaultTenant)
		mustSeal(t, f.db)
		if merged := f.digests(); !slices.Equal(digests, merged) {
			t.Fatalf("seed %d: digests %v, and %v after the merge", seed, digests, merged)
		}
		if !reflect.DeepEqual(samples, readAll(t, f.db, series.DefaultTenant)) {
			t.Fatalf("seed %d: the merge has changed samples", seed)
		}
	}
	if apart < 6 {
		t.Errorf("only %d late generations stayed apart", apart)
	}
}

func TestLateHistogramsReadAsAfterTheMerge(t *testing.T) {
	f := newLateFixture(t, 3, 10*time.Minute)
	write := func(from, to int64, count int64) {
		var b series.Batch
		b.AddSeries(labels.FromStrings("__name__", "h"))
		for at := from; at < to; at += monthHour / 2 {
			count++
			b.AddHistogram(series.Histogram{Timestamp: at, Int: &histogram.Histogram{
				Count: uint64(count), Sum: float64(count) / 3, PositiveSpans: []histogram.Span{{Length: 1}}, PositiveBuckets: []int64{count},
			}})
		}
		mustAppend(t, f.db, series.DefaultTenant, &b)
	}
	merge := func() {
		mustSeal(t, f.db)
		f.upkeep(time.Minute)
	}
	state := func() (rows []string) {
		f.readWindows("h", time.Hour, func(r *read.WindowReader, i int) {
			w, err := r.Read(t.Context(), i)
			f.must(nil, err)
			rows = append(rows, fmt.Sprint(w.Histograms))
		})
		return append(rows, f.digests()...)
	}
	write(f.from, f.to, 0)
	merge()
	first := state()
	write(f.from+dayMillis, f.from+dayMillis+monthHour, 500)
	write(f.from+2*dayMillis-1, f.from+2*dayMillis, 3)
	f.upkeep(compact.SealEvery)
	f.expectGenerations(4)
	apart := state()
	merge()
	if merged := state(); !slices.Equal(apart, merged) || merged[0] == first[0] {
		t.Errorf("before the merge\n%v\nand after it\n%v", apart, merged)
	}
}

// Pebble's compaction of such a table would rewrite the day.
//
//test:unraced
func TestNoTableOfLateRowsSpansADay(t *testing.T) {
	files := vfs.NewMem()
	store, err := pebblekv.Open("data", pebblekv.Options{FS: files, Reserve: -1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	f := emptyLateFixture(t, store, 3)
	var b series.Batch
	for i := range 1100 {
		b.AddSeries(labels.FromStrings("__name__", "m", "i", fmt.Sprint(i)))
		for day := f.from; day < f.to; day += dayMillis {
			b.AddSample(day, 0, 1)
		}
	}
	mustAppend(t, f.db, series.DefaultTenant, &b)
	mustSeal(t, f.db)
	f.fill("sealed", 24*time.Hour)
	f.upkeep(compact.SealEvery)
	f.fill("flushed", 24*time.Hour)
	mustFlush(t, f.db)
	f.flushMemtable()
	f.expectGenerations(9)
	f.must(nil, f.db.Close())
	f.must(nil, store.Close())
	engine, err := pebble.Open("data", &pebble.Options{FS: files, ReadOnly: true})
	f.must(nil, err)
	defer engine.Close()
	levels, err := engine.SSTables(pebble.WithKeyRangeFilter([]byte{keyspace.Partitions}, []byte{keyspace.Partitions + 1}))
	tables := slices.Concat(levels...)
	if err != nil || len(tables) < 6 {
		t.Fatalf("%d tables: %v", len(tables), err)
	}
	for _, table := range tables {
		first, _ := block.IDOf(table.Smallest.UserKey)
		if last, _ := block.IDOf(table.Largest.UserKey); first.Start != last.Start {
			t.Errorf("a table reaches from %s to %s", first, last)
		}
	}
}

// flushMemtable excises a row that is in the memtable.
func (f *lateFixture) flushMemtable() {
	key := []byte{keyspace.Generic, 1}
	var batch kv.Batch
	batch.Set(key, nil)
	f.must(nil, f.store.Apply(&batch, kv.NoSync))
	f.must(nil, f.db.store.Excise(f.Context(), key, keyspace.PrefixEnd(key)))
}
