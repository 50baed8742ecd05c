package tsdb

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/internal/fault"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/compact"
	"github.com/varve-db/varve/tsdb/read"
	"github.com/varve-db/varve/tsdb/view"
)

const (
	monthHour = int64(3_600_000)
	monthDay  = 24 * monthHour
)

// monthFixture is a database with sparse days on both sides of the border of two months.
type monthFixture struct {
	*testing.T
	db       *DB
	model    downsampleModel
	r        *rand.Rand
	from, to int64
}

func newMonthFixture(t *testing.T, store kv.Store, seed uint64) *monthFixture {
	border := view.StartOf(testNow.UnixMilli(), compact.MonthWidth) - compact.MonthWidth
	f := &monthFixture{T: t, model: downsampleModel{}, r: rand.New(rand.NewPCG(seed, 24)), from: border - 8*monthDay, to: border + 6*monthDay}
	f.open(store)
	for i := range 5 {
		f.write(fmt.Sprint("m", i), f.from, f.to)
	}
	f.write("brief", f.from+monthDay, f.from+3*monthDay)
	f.seal()
	return f
}

func (f *monthFixture) must(_ any, err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *monthFixture) open(store kv.Store) {
	if f.db != nil {
		f.must(nil, f.db.Close())
	}
	f.db = openDB(f, store, testOptions())
	f.must(nil, f.db.SetDownsampling([]time.Duration{time.Hour}))
}

// write adds samples at and just before every sixth hour, so that windows span midnight.
func (f *monthFixture) write(name string, from, to int64) {
	if f.model[name] == nil {
		f.model[name] = map[int64]float64{}
	}
	var points []point
	for at := from; at < to; at += 6 * monthHour {
		for _, t := range []int64{at, at + 6*monthHour - 1 - f.r.Int64N(monthHour)} {
			v, known := f.model[name][t]
			if v += float64(f.r.IntN(1000)); math.IsNaN(v) || !known && f.r.IntN(20) == 0 {
				v = math.Float64frombits(staleBits)
			}
			f.model[name][t], points = v, append(points, point{t, v})
		}
	}
	appendPoints(f, f.db, labels.FromStrings("__name__", name), points...)
}

func (f *monthFixture) seal() {
	f.must(f.db.Seal(f.Context()))
	f.must(f.db.Downsample(f.Context()))
}

func (f *monthFixture) step() (int, error) {
	return NewMonths(f.db, func() bool { return true }).Step(f.Context())
}

func (f *monthFixture) expectWritten(want int) {
	f.Helper()
	if n, err := f.step(); n != want || err != nil {
		f.Fatalf("%d months written, want %d: %v", n, want, err)
	}
}

// stored returns the months that have rows.
func (f *monthFixture) stored() []block.ID {
	listed, err := block.List(f.Context(), f.db.store, func([]byte, error) {})
	f.must(nil, err)
	return slices.DeleteFunc(listed.Orphans, func(id block.ID) bool { return !id.IsMonth() })
}

func (f *monthFixture) everything() *labels.Matcher {
	return matcher(f, labels.MatchRegexp, "__name__", ".+")
}

// samples reads a range, from months where the querier prefers them, or from days.
func (f *monthFixture) samples(mint, maxt int64, months bool) (found map[string][]chunks.Sample, used, warnings int) {
	q, err := f.db.Querier(series.DefaultTenant, mint, maxt)
	f.must(nil, err)
	defer func() { f.must(nil, q.Close()) }()
	if months {
		used = q.UseMonths()
	}
	found, err = readPoints(q, f.everything())
	f.must(nil, err)
	if warnings = len(q.Warnings()); warnings == 0 {
		f.must(nil, compareColumns(q, f.r, mint, maxt, f.everything()))
	}
	for _, list := range found {
		for i, s := range list {
			if s.Histogram != nil {
				list[i].Histogram = chunks.CanonicalHistogram(s.Histogram)
			}
		}
	}
	return found, used, warnings
}

// compareSamples returns how many months were read.
func (f *monthFixture) compareSamples(mint, maxt int64) int {
	f.Helper()
	want, _, _ := f.samples(mint, maxt, false)
	got, used, warnings := f.samples(mint, maxt, true)
	if !reflect.DeepEqual(got, want) || warnings > 0 {
		f.Fatalf("months have, with %d warnings,\n%v\ndays have\n%v", warnings, got, want)
	}
	return used
}

func (f *monthFixture) compare(mint, maxt int64) int {
	f.Helper()
	expectWindows(f, f.db, f.model, time.Hour, mint, maxt)
	return f.compareSamples(mint, maxt)
}

func (f *monthFixture) delete(name string, from, to int64) {
	selectors := [][]*labels.Matcher{{matcher(f, labels.MatchEqual, "__name__", name)}}
	f.must(f.db.Delete(f.Context(), Deletion{Selectors: selectors, Min: from, Max: to}))
	maps.DeleteFunc(f.model[name], func(at int64, _ float64) bool { return at >= from && at <= to })
}

// TestMonthsModel mixes late samples, deletions, drops, restarts and failing writes.
//
//test:unraced
func TestMonthsModel(t *testing.T) {
	used := 0
	for seed := range uint64(3) {
		store := &faultyStore{Store: memkv.New(memkv.Options{})}
		f := newMonthFixture(t, store, seed)
		f.expectWritten(4)
		for range 30 {
			name, day := fmt.Sprint("m", f.r.IntN(5)), view.StartOf(f.from+f.r.Int64N(f.to-f.from), monthDay)
			switch f.r.IntN(12) {
			case 0, 1:
				f.write(name, day, day+monthDay)
			case 2:
				mustFlush(t, f.db)
			case 3:
				f.delete(name, day+monthHour, day+30*monthHour)
			case 4:
				f.from += monthDay
				f.must(nil, f.db.DropBefore(t.Context(), f.from))
				for _, samples := range f.model {
					maps.DeleteFunc(samples, func(at int64, _ float64) bool { return at < f.from })
				}
			case 5, 6:
				f.open(store)
			case 7, 8:
				f.seal()
				store.setFault(func(string) (bool, bool) { return f.r.IntN(3) == 0, f.r.IntN(2) == 0 })
				if _, err := f.step(); err != nil && !errors.Is(err, errInjected) {
					t.Fatal(err)
				}
				store.setFault(nil)
			default:
				f.seal()
				f.must(f.step())
			}
			margin := func() int64 { return f.r.Int64N(4)*monthDay + (f.r.Int64N(5)-2)*monthHour/2 }
			used += f.compare(f.from+margin(), f.to-margin())
		}
	}
	if used < 50 {
		t.Errorf("only %d months were read", used)
	}
}

// TestMonthsAreOnlyCopies expects the same figures and digests with months as without.
func TestMonthsAreOnlyCopies(t *testing.T) {
	store := memkv.New(memkv.Options{})
	f := newMonthFixture(t, store, 1)
	describe := func() string {
		blocks, err := f.db.Blocks()
		f.must(nil, err)
		r, err := Check(t.Context(), store, CheckOptions{})
		f.must(nil, err)
		return fmt.Sprint(blocks, r.SealedDigest, r.Samples, r.Generations, r.Dropped, r.Damaged)
	}
	before := describe()
	f.expectWritten(4)
	f.open(store)
	f.expectWritten(0)
	if after := describe(); after != before {
		t.Errorf("%s\nbecame\n%s", before, after)
	}
	if long, short := f.compare(f.from, f.to), f.compare(f.from, f.from+monthDay); long != 2 || short != 0 {
		t.Errorf("the whole range read %d months, a day %d", long, short)
	}
	f.must(NewMonths(f.db, func() bool { return false }).Step(t.Context()))
	if left := f.stored(); len(left) > 0 || describe() != before {
		t.Errorf("months are switched off, and %v are left", left)
	}
	f.expectWritten(4)
	f.must(nil, f.db.Close())
	f.must(Settle(t.Context(), store, SettleOptions{Now: testOptions().Now, Relist: true, Verify: true}))
	if f.open(store); len(f.stored()) > 0 || describe() != before {
		t.Errorf("a repair left %v", f.stored())
	}
}

func TestMonthsKeepNothingDeleted(t *testing.T) {
	store := &faultyStore{Store: memkv.New(memkv.Options{})}
	f := newMonthFixture(t, store, 2)
	f.expectWritten(4)
	if f.delete("m0", f.from, f.to); len(f.stored()) > 0 {
		t.Errorf("%v outlast a deletion", f.stored())
	}
	f.seal()
	f.expectWritten(4)
	store.setFault(func(what string) (bool, bool) { return what == "excise", false })
	f.delete("m1", f.from, f.to)
	f.compare(f.from, f.to)
	store.setFault(nil)
	if f.open(store); len(f.stored()) > 0 {
		t.Errorf("%v outlast an interrupted deletion", f.stored())
	}
}

func TestMonthsLoseToADrop(t *testing.T) {
	store := &hookedIngest{Store: memkv.New(memkv.Options{})}
	f := newMonthFixture(t, store, 3)
	store.after = func() { f.must(nil, f.db.DropBefore(t.Context(), f.to)) }
	if f.expectWritten(0); len(f.stored()) > 0 {
		t.Errorf("%v outlast their days", f.stored())
	}
}

func TestMonthsGiveWayOnAFullDisk(t *testing.T) {
	store := &hookedIngest{Store: memkv.New(memkv.Options{})}
	f := newMonthFixture(t, store, 8)
	store.after = func() { store.full = true }
	job := NewMonths(f.db, func() bool { return true })
	for _, want := range []int{1, 0} { // the space that it frees must not start it again
		if n, err := job.Step(t.Context()); n != want || err != nil || len(f.stored()) > 0 {
			t.Fatalf("%d written, %v left: %v", n, f.stored(), err)
		}
		store.full = false
	}
}

func TestMonthsBesideReaders(t *testing.T) {
	f := newMonthFixture(t, memkv.New(memkv.Options{}), 9)
	done := make(chan error, 1)
	go func() {
		var failed error
		for i := range 8 {
			_, err := NewMonths(f.db, func() bool { return i%2 == 0 }).Step(t.Context())
			failed = errors.Join(failed, err)
		}
		done <- failed
	}()
	for range 8 {
		f.compare(f.from, f.to)
	}
	f.must(nil, <-done)
}

// hookedIngest calls after behind each ingest.
type hookedIngest struct {
	Store
	kv.NoDisk
	after func()
	full  bool
}

func (s *hookedIngest) Disk() kv.Disk { return s }

func (s *hookedIngest) Room() kv.Room {
	if s.full {
		return kv.Reserved
	}
	return kv.Plenty
}

func (s *hookedIngest) Ingest(ctx context.Context, tables []kv.Table) error {
	err := s.Store.Ingest(ctx, tables)
	if s.after != nil {
		s.after()
	}
	return err
}

func TestMonthsPowerLoss(t *testing.T) {
	files := fault.NewCrashableFS()
	store := &hookedIngest{Store: openCrashable(t, files)}
	f := newMonthFixture(t, store, 4)
	var clones []*vfs.MemFS
	store.after = func() {
		clones = append(clones, files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * (len(clones) % 2), RNG: f.r}))
	}
	f.expectWritten(4)
	for i, clone := range clones {
		f.open(openCrashable(t, clone))
		f.compare(f.from, f.to)
		f.expectWritten(3 - i)
	}
}

// TestMonthsDamaged expects one warning, then answers from the days, then new months.
func TestMonthsDamaged(t *testing.T) {
	store := memkv.New(memkv.Options{})
	f := newMonthFixture(t, store, 5)
	f.expectWritten(4)
	var batch kv.Batch
	for _, id := range f.stored() {
		batch.Set(append(id.Prefix(), 't', 0, 0, 0, 0), []byte("damaged"))
	}
	f.must(nil, store.Apply(&batch, kv.Sync))
	_, _, warnings := f.samples(f.from, f.to, true)
	if _, more := f.histogramWindows(); warnings != 2 || more != 2 {
		t.Errorf("%d warnings about samples, %d about windows", warnings, more)
	}
	f.compare(f.from, f.to)
	f.expectWritten(4)
	if used := f.compare(f.from, f.to); used != 2 || len(f.stored()) != 4 {
		t.Errorf("read %d of %v", used, f.stored())
	}
}

// histogramWindows reads all windows, and returns those of histograms as text.
func (f *monthFixture) histogramWindows() (rows []string, warnings int) {
	q, err := f.db.Querier(series.DefaultTenant, f.from, f.to)
	f.must(nil, err)
	defer func() { f.must(nil, q.Close()) }()
	r := read.WindowRange{Width: time.Hour, Min: f.from, Max: f.to, Stored: storedParts(q.Coverage(), time.Hour)}
	set, err := q.SelectWindows(f.Context(), r, f.everything())
	f.must(nil, err)
	reader := set.Reader()
	defer reader.Close()
	for i := range set.Len() {
		w, err := reader.Read(f.Context(), i)
		f.must(nil, err)
		for _, h := range w.Histograms {
			rows = append(rows, fmt.Sprintf("%+v", h))
		}
	}
	return rows, len(q.Warnings())
}

func TestMonthsWithHistograms(t *testing.T) {
	f := newMonthFixture(t, memkv.New(memkv.Options{}), 6)
	var b series.Batch
	b.AddSeries(labels.FromStrings("__name__", "h"))
	n := int64(0)
	for at := f.from; at < f.to; at += monthHour / 2 {
		n = (n + f.r.Int64N(9)) % 40
		b.AddHistogram(series.Histogram{Timestamp: at, Int: &histogram.Histogram{
			Schema: int32(at / (3 * monthDay) % 2), Count: uint64(n + 1), Sum: float64(3 * n),
			PositiveSpans: []histogram.Span{{Offset: 1, Length: 1}}, PositiveBuckets: []int64{n + 1},
		}})
	}
	mustAppend(t, f.db, series.DefaultTenant, &b)
	f.seal()
	want, _ := f.histogramWindows()
	f.expectWritten(4)
	got, _ := f.histogramWindows()
	if len(got) != len(want) || len(got) < 14*24 || f.compareSamples(f.from, f.to) != 2 {
		t.Fatalf("%d windows, want %d", len(got), len(want))
	}
	for i := range want {
		if got[i] != want[i] {
			t.Fatalf("window %d is\n%s\nwant\n%s", i, got[i], want[i])
		}
	}
}

func TestMonthsSkipShortLivedSeries(t *testing.T) {
	f := newMonthFixture(t, memkv.New(memkv.Options{}), 7)
	for day := f.from; day < f.to; day += monthDay {
		for i := range 10 {
			f.write(fmt.Sprint("pod", day, "_", i), day, day+1)
		}
	}
	f.seal()
	f.expectWritten(0)
}

// tableCounter counts the tables that are ingested.
type tableCounter struct {
	Store
	tables int
}

func (s *tableCounter) Ingest(ctx context.Context, tables []kv.Table) error {
	s.tables += len(tables)
	return s.Store.Ingest(ctx, tables)
}

func TestSmallMonthsTakeOneFile(t *testing.T) {
	store := &tableCounter{Store: memkv.New(memkv.Options{})}
	f := newMonthFixture(t, store, 6)
	store.tables = 0
	if f.expectWritten(4); store.tables != 4 {
		t.Errorf("4 months take %d tables", store.tables)
	}
}
