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

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/read"
	"github.com/varve-db/varve/tsdb/view"
)

// downsampleModel is what a database should hold: samples by series and time. Values
// are integers, so that sums do not depend on the order.
type downsampleModel map[string]map[int64]float64

func (m downsampleModel) windows(width time.Duration, mint, maxt int64) map[string][]string {
	out := map[string][]string{}
	ms := width.Milliseconds()
	for name, samples := range m {
		w := &window.Windows{}
		for _, t := range slices.Sorted(maps.Keys(samples)) {
			if end := window.EndOf(t, ms); end >= window.EndOf(mint, ms) && end <= window.EndOf(maxt, ms) {
				w.Append([]int64{t}, []float64{samples[t]}, ms)
			}
		}
		if !w.Empty() {
			out[name] = windowRows(w)
		}
	}
	return out
}

func windowRows(w *window.Windows) (rows []string) {
	for i := range w.End {
		rows = append(rows, fmt.Sprint(w.End[i], w.FirstTime[i], w.LastTime[i], w.Stale[i], w.Count[i], w.Sum[i], w.Min[i], w.Max[i], w.First[i], w.Last[i], w.Correction[i]))
	}
	return rows
}

// storedParts picks, of each partition, the width if it has it.
func storedParts(list []read.Coverage, width time.Duration) (out []read.StoredWindows) {
	for _, c := range list {
		if slices.Contains(c.Widths, width) {
			out = append(out, read.StoredWindows{Min: c.Min, Max: c.Max, Width: width})
		}
	}
	return out
}

// expectWindows compares all windows with the model, and returns how many partitions
// were read as windows.
func expectWindows(t testing.TB, db *DB, m downsampleModel, width time.Duration, mint, maxt int64) int {
	t.Helper()
	q, err := db.Querier(series.DefaultTenant, mint-width.Milliseconds(), maxt+width.Milliseconds())
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close()
	r := read.WindowRange{Width: width, Min: mint, Max: maxt, Stored: storedParts(q.Coverage(), width)}
	set, err := q.SelectWindows(context.Background(), r, matcher(t, labels.MatchRegexp, "__name__", ".+"))
	if err != nil {
		t.Fatal(err)
	}
	reader := set.Reader()
	defer reader.Close()
	got := map[string][]string{}
	for i := range set.Len() {
		w, err := reader.Read(context.Background(), i)
		if err != nil {
			t.Fatal(err)
		}
		if !w.Empty() {
			got[set.Labels(i).Get("__name__")] = windowRows(w)
		}
	}
	if len(q.Warnings()) > 0 {
		t.Fatal(q.Warnings())
	}
	if want := m.windows(width, mint, maxt); !reflect.DeepEqual(got, want) {
		for name := range want {
			if !reflect.DeepEqual(got[name], want[name]) {
				t.Fatalf("windows of %s, %s, are\n%v\nwant\n%v", width, name, got[name], want[name])
			}
		}
		t.Fatalf("series %v, want %v", slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)))
	}
	return len(r.Stored)
}

var downsampleWidths = []time.Duration{5 * time.Minute, time.Hour}

func setDownsampling(t testing.TB, db *DB) {
	t.Helper()
	if err := db.SetDownsampling(downsampleWidths); err != nil {
		t.Fatal(err)
	}
}

// appendRandom appends a run of samples of one series, some of them stale markers, in
// the four days before testNow, to the database and the model.
func (m downsampleModel) appendRandom(t testing.TB, db *DB, r *rand.Rand) {
	name := fmt.Sprintf("m%d", r.IntN(6))
	at := testNow.UnixMilli() - r.Int64N(4*24*3600)*1000
	var points []point
	for range 1 + r.IntN(200) {
		v := float64(r.IntN(1000))
		if r.IntN(20) == 0 {
			v = math.Float64frombits(staleBits)
		}
		at += r.Int64N(200_000)
		if r.IntN(10) == 0 {
			at -= at % 3_600_000 // borders
		}
		if at > testNow.UnixMilli() {
			break
		}
		if _, known := m[name][at]; known {
			continue
		}
		if m[name] == nil {
			m[name] = map[int64]float64{}
		}
		m[name][at] = v
		points = append(points, point{at, v})
	}
	if len(points) > 0 {
		appendPoints(t, db, labels.FromStrings("__name__", name), points...)
	}
}

// TestDownsampledIsAggregated compares windows with those of a plain map while random
// samples, late ones too, are written, deleted, sealed, downsampled, and the database
// is opened again.
//
//test:unraced
func TestDownsampledIsAggregated(t *testing.T) {
	ctx := context.Background()
	stored := 0
	for seed := range uint64(12) {
		r := rand.New(rand.NewPCG(seed, 7))
		store, m := memkv.New(memkv.Options{}), downsampleModel{}
		db := openDB(t, store, testOptions())
		setDownsampling(t, db)
		for range 60 {
			switch r.IntN(9) {
			default:
				m.appendRandom(t, db, r)
			case 0:
				mustFlush(t, db)
			case 1, 2:
				if _, err := db.Seal(ctx); err != nil {
					t.Fatal(err)
				}
				fallthrough
			case 3:
				if _, err := db.Downsample(ctx); err != nil {
					t.Fatal(err)
				}
			case 4:
				if r.IntN(3) > 0 {
					continue
				}
				if err := db.Close(); err != nil {
					t.Fatal(err)
				}
				db = openDB(t, store, testOptions())
				setDownsampling(t, db)
			case 5:
				if r.IntN(3) > 0 {
					continue
				}
				from := testNow.UnixMilli() - r.Int64N(4*24*3600)*1000
				to := from + r.Int64N(24*3600)*1000
				_, err := db.Delete(ctx, Deletion{
					Tenant: series.DefaultTenant, Min: from, Max: to,
					Selectors: [][]*labels.Matcher{{matcher(t, labels.MatchEqual, "__name__", "m1")}},
				})
				if err != nil {
					t.Fatal(err)
				}
				maps.DeleteFunc(m["m1"], func(at int64, _ float64) bool { return at >= from && at <= to })
			}
			mint := testNow.UnixMilli() - r.Int64N(4*24*3600)*1000
			maxt := mint + r.Int64N(testNow.UnixMilli()-mint+1)
			stored += expectWindows(t, db, m, downsampleWidths[r.IntN(2)], mint, maxt)
		}
		report, err := Check(ctx, store, CheckOptions{})
		if err != nil || report.Damaged > 0 {
			t.Fatalf("seed %d: check %+v, %v", seed, report.Damage, err)
		}
	}
	if stored < 100 {
		t.Errorf("windows were read of %d partitions only", stored)
	}
}

// TestOtherWidths makes windows of widths between the usual ones, and wider, and reads
// those that it is asked for.
func TestOtherWidths(t *testing.T) {
	db, m := openDB(t, memkv.New(memkv.Options{}), testOptions()), downsampleModel{}
	if err := db.SetDownsampling([]time.Duration{7 * time.Minute}); err == nil {
		t.Error("there are windows of 7 minutes")
	}
	widths := []time.Duration{24 * time.Hour, 15 * time.Minute, time.Hour, 6 * time.Hour}
	if err := db.SetDownsampling(widths); err != nil {
		t.Fatal(err)
	}
	r := rand.New(rand.NewPCG(1, 5))
	for range 60 {
		m.appendRandom(t, db, r)
	}
	mustSeal(t, db)
	if _, err := db.Downsample(t.Context()); err != nil {
		t.Fatal(err)
	}
	dropRaw(t, db)
	mint, maxt := testNow.Add(-5*24*time.Hour).UnixMilli(), testNow.UnixMilli()
	for _, width := range widths {
		if n := expectWindows(t, db, m, width, mint, maxt); n != 4 {
			t.Errorf("windows of %s of %d partitions", width, n)
		}
	}
	q, err := db.Querier(series.DefaultTenant, mint, maxt)
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close()
	if c := q.Coverage()[0]; !slices.IsSorted(c.Widths) || len(c.Widths) != len(widths) {
		t.Errorf("coverage %+v", c)
	}
}

// dropRaw drops the samples of all partitions that are over.
func dropRaw(t testing.TB, db *DB) {
	t.Helper()
	parts, err := db.Partitions()
	if err != nil {
		t.Fatal(err)
	}
	parts = slices.DeleteFunc(parts, func(p Partition) bool { return p.Resolution != 0 || p.End > testNow.UnixMilli() })
	if err := db.Drop(context.Background(), parts); err != nil {
		t.Fatal(err)
	}
}

// TestWindowsOutlastSamples drops samples, before and after windows were made, and
// writes late ones into a partition that has windows alone.
func TestWindowsOutlastSamples(t *testing.T) {
	ctx := context.Background()
	store, m := memkv.New(memkv.Options{}), downsampleModel{}
	db := openDB(t, store, testOptions())
	setDownsampling(t, db)
	r := rand.New(rand.NewPCG(1, 1))
	for range 60 {
		m.appendRandom(t, db, r)
	}
	mint, maxt := testNow.Add(-5*24*time.Hour).UnixMilli(), testNow.UnixMilli()
	seal := func() {
		t.Helper()
		if _, err := db.Seal(ctx); err != nil {
			t.Fatal(err)
		}
	}
	seal()
	dropRaw(t, db)
	expectWindows(t, db, m, time.Hour, mint, maxt) // nothing has been dropped yet
	if _, err := db.Downsample(ctx); err != nil {
		t.Fatal(err)
	}
	dropRaw(t, db)
	check := func() {
		t.Helper()
		for _, width := range downsampleWidths {
			if n := expectWindows(t, db, m, width, mint, maxt); n != 4 {
				t.Fatalf("windows of %d partitions, want 4", n)
			}
		}
	}
	check()
	q, err := db.Querier(series.DefaultTenant, mint, maxt)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range q.Coverage() {
		if c.Raw == (c.Max < maxt) {
			t.Errorf("coverage %+v", c)
		}
	}
	q.Close()
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	db = openDB(t, store, testOptions())
	setDownsampling(t, db)
	check()
	from, to := testNow.Add(-80*time.Hour).Truncate(time.Hour).UnixMilli()+1, testNow.Add(-50*time.Hour).Truncate(time.Hour).UnixMilli()
	_, err = db.Delete(ctx, Deletion{
		Tenant: series.DefaultTenant, Min: from, Max: to,
		Selectors: [][]*labels.Matcher{{matcher(t, labels.MatchEqual, "__name__", "m2")}},
	})
	if err != nil {
		t.Fatal(err)
	}
	maps.DeleteFunc(m["m2"], func(at int64, _ float64) bool { return at >= from && at <= to })
	check()
	// A window that was empty, and a series that was not there.
	at := testNow.Add(-60 * time.Hour).UnixMilli()
	for _, name := range []string{"m1", "m9"} {
		for m[name][at] != 0 {
			at++
		}
		appendPoints(t, db, labels.FromStrings("__name__", name), point{at, 7})
		if m[name] == nil {
			m[name] = map[int64]float64{}
		}
		m[name][at] = 7
	}
	for _, step := range []func(){func() {}, func() { mustFlush(t, db) }, seal, func() {
		if _, err := db.Downsample(ctx); err != nil {
			t.Fatal(err)
		}
	}, func() { dropRaw(t, db) }} {
		step()
		for _, width := range downsampleWidths {
			expectWindows(t, db, m, width, mint, maxt)
		}
	}
}

// TestNewWidthsKnowWhatIsGone has windows of another width made when samples of some series
// are gone: they know of these what the narrower windows do.
func TestNewWidthsKnowWhatIsGone(t *testing.T) {
	db, m := openDB(t, memkv.New(memkv.Options{}), testOptions()), downsampleModel{}
	r := rand.New(rand.NewPCG(1, 7))
	for range 60 {
		m.appendRandom(t, db, r)
	}
	downsample := func(widths ...time.Duration) {
		t.Helper()
		if err := db.SetDownsampling(widths); err != nil {
			t.Fatal(err)
		}
		if _, err := db.Downsample(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	mustSeal(t, db)
	downsample(5 * time.Minute)
	some := [][]*labels.Matcher{{matcher(t, labels.MatchRegexp, "__name__", "m[0-2]")}}
	db.SetLifetimes([]Lifetime{{Keep: time.Hour, Selectors: some, Applies: func(_ series.TenantID, resolution uint8) bool { return resolution == block.Raw }}, {}})
	db.Believe(testNow)
	for more := true; more; {
		var err error
		if more, err = db.EraseExpired(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	downsample(5*time.Minute, time.Hour)
	if n := expectWindows(t, db, m, time.Hour, testNow.Add(-5*24*time.Hour).UnixMilli(), db.window(testNow.UnixMilli())-1); n != 5 { // today's are made on the way
		t.Errorf("windows of %d partitions", n)
	}
}

// TestLateSamplesBesideWindowsAreAllKnown writes late samples again and again into an empty
// window of a day whose samples are gone: each counts, also when windows are to be made in between, and
// when all have expired.
func TestLateSamplesBesideWindowsAreAllKnown(t *testing.T) {
	o, now := testOptions(), testNow
	o.Now = func() time.Time { return now }
	db, m := openDB(t, memkv.New(memkv.Options{}), o), downsampleModel{"m": {}}
	setDownsampling(t, db)
	first := testNow.Add(-48 * time.Hour).Truncate(24 * time.Hour).UnixMilli()
	add := func(from, n int64) {
		t.Helper()
		for at := from; at < from+n; at++ {
			appendPoints(t, db, labels.FromStrings("__name__", "m"), point{at, 7})
			m["m"][at] = 7
		}
	}
	thin := func() {
		t.Helper()
		mustSeal(t, db)
		if _, err := db.Downsample(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, width := range downsampleWidths {
			expectWindows(t, db, m, width, first, now.UnixMilli())
		}
	}
	add(first+1, 10)
	thin()
	dropRaw(t, db)
	for i := range int64(3) {
		add(first+2*time.Hour.Milliseconds()-i, 1)
		thin()
	}
	// Windows are kept for ever.
	db.SetLifetimes([]Lifetime{{Keep: 72 * time.Hour, Applies: func(_ series.TenantID, resolution uint8) bool { return resolution == block.Raw }}})
	now = now.Add(72 * time.Hour)
	thin()
	dropRaw(t, db)
	if n := expectWindows(t, db, m, time.Hour, first, now.UnixMilli()); n != 1 {
		t.Errorf("windows of %d partitions", n)
	}
	parts, err := db.Partitions()
	if err != nil || slices.ContainsFunc(parts, func(p Partition) bool { return p.Resolution == block.Raw }) {
		t.Errorf("samples are left: %+v, %v", parts, err)
	}
}

// TestExpiredWindowsAreNotMadeAgain keeps samples longer than windows: these go, are not
// made anew, and the samples do not wait for them in the end.
func TestExpiredWindowsAreNotMadeAgain(t *testing.T) {
	db := openDB(t, memkv.New(memkv.Options{}), testOptions())
	setDownsampling(t, db)
	appendPoints(t, db, labels.FromStrings("__name__", "m"), point{testNow.Add(-96 * time.Hour).UnixMilli(), 7})
	mustSeal(t, db)
	if made, err := db.Downsample(t.Context()); err != nil || len(made) != 1 {
		t.Fatalf("windows of %d partitions, %v", len(made), err)
	}
	db.SetLifetimes([]Lifetime{{Keep: 48 * time.Hour, Applies: func(_ series.TenantID, resolution uint8) bool { return resolution != block.Raw }}, {}})
	for _, raw := range []bool{false, true} {
		parts, err := db.Partitions()
		if err != nil {
			t.Fatal(err)
		}
		if err := db.Drop(t.Context(), slices.DeleteFunc(parts, func(p Partition) bool { return raw != (p.Resolution == block.Raw) })); err != nil {
			t.Fatal(err)
		}
		if made, err := db.Downsample(t.Context()); err != nil || len(made) > 0 {
			t.Errorf("expired windows were made of %d partitions, %v", len(made), err)
		}
	}
	if parts, err := db.Partitions(); err != nil || len(parts) > 0 {
		t.Errorf("%+v are left, %v", parts, err)
	}
}

// TestExpiredWindowsAreCounted asks what goes for lifetimes of windows, of a database and of
// its store alone.
func TestExpiredWindowsAreCounted(t *testing.T) {
	store := memkv.New(memkv.Options{})
	db := openDB(t, store, testOptions())
	setDownsampling(t, db)
	day := testNow.Add(-96 * time.Hour).UnixMilli()
	for _, name := range []string{"m", "n"} {
		appendPoints(t, db, labels.FromStrings("__name__", name), point{day, 7}, point{day + 1, 7}, point{day + 2, 7}, point{day + 10*60_000, 7})
	}
	mustSeal(t, db)
	if _, err := db.Downsample(t.Context()); err != nil {
		t.Fatal(err)
	}
	narrow := func(_ series.TenantID, resolution uint8) bool { return resolution == 1 }
	m := [][]*labels.Matcher{{matcher(t, labels.MatchEqual, "__name__", "m")}}
	list := []Lifetime{{Keep: 48 * time.Hour, Applies: narrow, Selectors: m}, {}}
	here, err := db.Expired(t.Context(), list, testNow)
	there, failed := ExpiredIn(t.Context(), store, list, testNow)
	if err != nil || failed != nil || !slices.Equal(here, there) || here[0].Partitions != 1 || here[0].Series != 1 || here[0].Samples != 3 {
		t.Errorf("%+v goes, %v, and of the store %+v, %v", here, err, there, failed)
	}
}

// TestDeletionTakesWindowsOnItsBorders deletes a range that begins and ends within
// windows: those whose samples are gone go with it, of others what is left stays.
func TestDeletionTakesWindowsOnItsBorders(t *testing.T) {
	for _, gone := range []bool{true, false} {
		db := openDB(t, memkv.New(memkv.Options{}), testOptions())
		setDownsampling(t, db)
		m := downsampleModel{"m": {}}
		hour, day := time.Hour.Milliseconds(), testNow.Add(-48*time.Hour).Truncate(24*time.Hour).UnixMilli()
		var points []point
		for at := day + 1; at < day+12*hour; at += 10 * 60_000 {
			points = append(points, point{at, float64(at % 1000)})
			m["m"][at] = float64(at % 1000)
		}
		appendPoints(t, db, labels.FromStrings("__name__", "m"), points...)
		mustSeal(t, db)
		if _, err := db.Downsample(t.Context()); err != nil {
			t.Fatal(err)
		}
		if gone {
			dropRaw(t, db)
		}
		// From the middle of the third window to that of the sixth.
		from, to := day+2*hour+hour/2, day+5*hour+hour/2
		_, err := db.Delete(t.Context(), Deletion{
			Tenant: series.DefaultTenant, Min: from, Max: to, Selectors: [][]*labels.Matcher{{matcher(t, labels.MatchEqual, "__name__", "m")}},
		})
		if err != nil {
			t.Fatal(err)
		}
		if gone {
			from, to = day+2*hour+1, day+6*hour
		}
		maps.DeleteFunc(m["m"], func(at int64, _ float64) bool { return at >= from && at <= to })
		stored := expectWindows(t, db, m, time.Hour, day, day+12*hour)
		if gone != (stored > 0) {
			t.Errorf("samples gone: %t, windows of %d partitions", gone, stored)
		}
		if _, err := db.Downsample(t.Context()); err != nil {
			t.Fatal(err)
		}
		if n := expectWindows(t, db, m, time.Hour, day, day+12*hour); n != 1 {
			t.Errorf("windows of %d partitions", n)
		}
	}
}

// TestDeletionLeavesWindowsOfOthers deletes a series where the samples of another have expired,
// but not gone: its windows answer on, before they are made again.
func TestDeletionLeavesWindowsOfOthers(t *testing.T) {
	db := openDB(t, memkv.New(memkv.Options{}), testOptions())
	setDownsampling(t, db)
	at := testNow.UnixMilli() - 2*dayMillis
	for _, name := range []string{"goes", "short", "long"} {
		appendPoints(t, db, labels.FromStrings("__name__", name), point{at, 7})
	}
	mustSeal(t, db)
	if _, err := db.Downsample(t.Context()); err != nil {
		t.Fatal(err)
	}
	db.SetLifetimes([]Lifetime{{
		Keep: 24 * time.Hour, Selectors: [][]*labels.Matcher{{matcher(t, labels.MatchEqual, "__name__", "short")}},
		Applies: func(_ series.TenantID, resolution uint8) bool { return resolution == block.Raw },
	}})
	if _, err := db.Delete(t.Context(), Deletion{Selectors: [][]*labels.Matcher{{matcher(t, labels.MatchEqual, "__name__", "goes")}}, Max: at}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		expectWindows(t, db, downsampleModel{"short": {at: 7}, "long": {at: 7}}, time.Hour, at-dayMillis, testNow.UnixMilli())
		if _, err := db.Downsample(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

// TestOutdatedWindowsAreMadeAgain has windows of a form that is not read any more:
// samples are read in their place, until there are new ones.
func TestOutdatedWindowsAreMadeAgain(t *testing.T) {
	testOutdated(t, func(d block.Derived) block.Derived { return block.Derived{Outdated: true} })
}

// TestWindowsWithoutHistogramsAreMadeAgain has some that were written when there were
// none of native histograms.
func TestWindowsWithoutHistogramsAreMadeAgain(t *testing.T) {
	testOutdated(t, func(d block.Derived) block.Derived {
		d.Histograms = true
		return d
	})
}

func testOutdated(t *testing.T, change func(block.Derived) block.Derived) {
	ctx := context.Background()
	store, m := memkv.New(memkv.Options{}), downsampleModel{}
	db := openDB(t, store, testOptions())
	setDownsampling(t, db)
	r := rand.New(rand.NewPCG(1, 3))
	for range 60 {
		m.appendRandom(t, db, r)
	}
	made := func() int {
		t.Helper()
		if _, err := db.Seal(ctx); err != nil {
			t.Fatal(err)
		}
		reports, err := db.Downsample(ctx)
		if err != nil {
			t.Fatal(err)
		}
		return len(reports)
	}
	mint, maxt := testNow.Add(-5*24*time.Hour).UnixMilli(), testNow.UnixMilli()
	days := made()
	if n := expectWindows(t, db, m, time.Hour, mint, maxt); n != days || n == 0 {
		t.Fatalf("windows of %d days were read, of %d made", n, days)
	}
	v, err := db.current.Acquire()
	if err != nil {
		t.Fatal(err)
	}
	var batch kv.Batch
	for _, g := range v.Derived {
		old := view.Rederived(g, change(*g.Derivation()))
		old.AddSummary(&batch)
	}
	db.current.Release(v)
	if err := errors.Join(store.Apply(&batch, kv.Sync), db.Close()); err != nil {
		t.Fatal(err)
	}
	db = openDB(t, store, testOptions())
	setDownsampling(t, db)
	if n := expectWindows(t, db, m, time.Hour, mint, maxt); n != 0 {
		t.Fatalf("outdated windows of %d days are read", n)
	}
	if n := made(); n != days {
		t.Fatalf("made again of %d days, not of %d", n, days)
	}
	if n := expectWindows(t, db, m, time.Hour, mint, maxt); n != days {
		t.Fatalf("windows of %d days were read, of %d made again", n, days)
	}
	if v, err = db.current.Acquire(); err != nil {
		t.Fatal(err)
	}
	defer db.current.Release(v)
	for _, g := range v.Derived {
		if g.Derivation().Outdated || g.Derivation().Histograms {
			t.Errorf("%s is still there", g.ID)
		}
	}
}

// TestExpiredSamplesAreReadUntilWindowsKnowThem has samples expire while windows are still to
// be made again, as a late one has come: there is no gap until then.
func TestExpiredSamplesAreReadUntilWindowsKnowThem(t *testing.T) {
	o, now := testOptions(), testNow
	o.Now = func() time.Time { return now }
	db, m := openDB(t, memkv.New(memkv.Options{}), o), downsampleModel{"m": {}}
	setDownsampling(t, db)
	first := testNow.Add(-48 * time.Hour).Truncate(24 * time.Hour).UnixMilli()
	add := func(at int64) {
		t.Helper()
		appendPoints(t, db, labels.FromStrings("__name__", "m"), point{at, 7})
		m["m"][at] = 7
	}
	add(first + 1)
	mustSeal(t, db)
	if _, err := db.Downsample(t.Context()); err != nil {
		t.Fatal(err)
	}
	add(first + 2)
	mustFlush(t, db)
	db.SetLifetimes([]Lifetime{{Keep: 72 * time.Hour, Applies: func(_ series.TenantID, resolution uint8) bool { return resolution == block.Raw }}})
	now = now.Add(72 * time.Hour)
	for _, width := range downsampleWidths {
		if n := expectWindows(t, db, m, width, first, now.UnixMilli()); n != 1 {
			t.Errorf("windows of %d partitions", n)
		}
	}
}

// TestLateSamplesInNarrowWindows reads windows of five minutes, with late samples beside them,
// as a part of wider ones.
func TestLateSamplesInNarrowWindows(t *testing.T) {
	db := openDB(t, memkv.New(memkv.Options{}), testOptions())
	setDownsampling(t, db)
	first := testNow.Add(-48 * time.Hour).Truncate(24 * time.Hour).UnixMilli()
	m := labels.FromStrings("__name__", "m")
	appendPoints(t, db, m, point{first + 1, 7})
	mustSeal(t, db)
	if _, err := db.Downsample(t.Context()); err != nil {
		t.Fatal(err)
	}
	dropRaw(t, db)
	appendPoints(t, db, m, point{first + 90*60_000, 7})
	q, err := db.Querier(series.DefaultTenant, first-1, testNow.UnixMilli())
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close()
	hour := time.Hour.Milliseconds()
	r := read.WindowRange{Width: time.Hour, Min: first + 1, Max: first + 2*hour, Stored: storedParts(q.Coverage(), 5*time.Minute)}
	set, err := q.SelectWindows(t.Context(), r, matcher(t, labels.MatchEqual, "__name__", "m"))
	if err != nil {
		t.Fatal(err)
	}
	reader := set.Reader()
	defer reader.Close()
	if w, err := reader.Read(t.Context(), 0); err != nil || w.Len() != 2 || w.Samples() != 2 {
		t.Errorf("windows %+v, %v", w, err)
	}
}

// TestLateSamplesWhereALifetimeEnds has a lifetime end within a window, and the partition
// rewritten: late samples of the rest of the window count like those from before.
func TestLateSamplesWhereALifetimeEnds(t *testing.T) {
	db, m := openDB(t, memkv.New(memkv.Options{}), testOptions()), downsampleModel{"m": {}, "short": {}, "long": {}}
	setDownsampling(t, db)
	end := testNow.Add(-30*time.Hour + 2*time.Minute).UnixMilli() // of the lifetime of m
	add := func(name string, at int64) {
		t.Helper()
		appendPoints(t, db, labels.FromStrings("__name__", name), point{at, 7})
		m[name][at] = 7
	}
	thin := func() {
		t.Helper()
		mustSeal(t, db)
		if _, err := db.Downsample(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	add("m", end-2)
	add("m", end-1)
	add("short", end)
	add("long", end)
	thin()
	var list []Lifetime
	for name, keep := range map[string]time.Duration{"m": 30*time.Hour - 2*time.Minute, "short": time.Hour} {
		list = append(list, Lifetime{
			Keep: keep, Selectors: [][]*labels.Matcher{{matcher(t, labels.MatchEqual, "__name__", name)}},
			Applies: func(_ series.TenantID, resolution uint8) bool { return resolution == block.Raw },
		})
	}
	db.SetLifetimes(list)
	db.Believe(testNow)
	if erased, err := db.EraseExpired(t.Context()); err != nil || !erased {
		t.Fatalf("erased %t, %v", erased, err)
	}
	add("m", end+1)
	for range 2 {
		for _, width := range downsampleWidths {
			expectWindows(t, db, m, width, end-1, testNow.UnixMilli())
		}
		thin()
	}
}
