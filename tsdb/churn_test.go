package tsdb

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

// podLife is a series with a sample every ten seconds from first to last.
type podLife struct {
	labels      labels.Labels
	first, last int64
}

const podInterval = 10_000

// appendPods writes n series that begin all over yesterday. Some are native histograms.
func appendPods(t *testing.T, db *DB, r *rand.Rand, n, samples int) (pods []podLife) {
	var batch series.Batch
	for i := range n {
		pairs := []string{"__name__", fmt.Sprint("m", min(i%9, 1)), "pod", fmt.Sprint("p", r.Uint32()), "job", fmt.Sprint("j", i%5)}
		if i%900 == 0 || i%1700 == 1 {
			pairs = append(pairs, fmt.Sprint("rare", r.Uint32()), "x")
		}
		p := podLife{labels: labels.FromStrings(pairs...)}
		p.first = db.window(testNow.UnixMilli()) - dayMillis + int64(r.IntN(8640-samples))*podInterval
		p.last = p.first + int64(samples-1)*podInterval
		batch.AddSeries(p.labels)
		for at := p.first; at <= p.last; at += podInterval {
			if i%100 == 3 {
				batch.AddHistogram(series.Histogram{Timestamp: at, Int: tsdbutil.GenerateTestHistogram(1)})
			} else {
				batch.AddSample(at, 0, 1)
			}
		}
		pods = append(pods, p)
	}
	mustAppend(t, db, series.DefaultTenant, &batch)
	return pods
}

// TestChurnedDay selects from short-lived series in flushes, sealed, and without room for
// facts. Exactly the series of the range must be found and charged.
//
//test:unraced
func TestChurnedDay(t *testing.T) {
	for name, size := range map[string]struct{ series, samples int }{"many series": {4700, 2}, "several slices": {10, 3000}} {
		t.Run(name, func(t *testing.T) {
			db, r := openDB(t, memkv.New(memkv.Options{}), testOptions()), rand.New(rand.NewPCG(24, 3))
			var pods []podLife
			check := func() {
				for _, ms := range [][]*labels.Matcher{
					{matcher(t, labels.MatchEqual, "__name__", "m1")},
					{matcher(t, labels.MatchEqual, "__name__", "m0"), matcher(t, labels.MatchNotEqual, "job", "j2")},
					{matcher(t, labels.MatchRegexp, "job", ".+")},
				} {
					matching := slices.DeleteFunc(slices.Clone(pods), func(p podLife) bool { return !labels.Selector(ms).Matches(p.labels) })
					checkPodLabels(t, db, matching, ms)
					p, width := matching[r.IntN(len(matching))], int64(r.IntN(300))*podInterval
					for _, mint := range []int64{p.last, p.last, p.last + podInterval, p.first - width, p.first - width - podInterval} {
						checkActivePods(t, db, matching, [2]int64{mint, mint + width}, ms)
					}
				}
			}
			for range 2 {
				pods = append(pods, appendPods(t, db, r, size.series, size.samples)...)
				mustFlush(t, db)
				db.letFlushedGo()
				check()
			}
			if _, err := db.Seal(t.Context()); err != nil {
				t.Fatal(err)
			}
			check()
			db.readable.Facts = block.NewFacts(0)
			check()
		})
	}
}

func checkActivePods(t *testing.T, db *DB, pods []podLife, within [2]int64, ms []*labels.Matcher) {
	t.Helper()
	mint, maxt := within[0], within[1]
	want, values := map[string]int{}, map[string][]string{}
	for _, p := range pods {
		if p.first <= maxt && p.last >= mint {
			want[p.labels.String()] = int((min(p.last, maxt)-max(p.first, mint))/podInterval) + 1
			p.labels.Range(func(l labels.Label) { values[l.Name] = append(values[l.Name], l.Value) })
		}
	}
	q, err := db.Querier(series.DefaultTenant, mint, maxt)
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close()
	for _, label := range []string{"pod", "job"} {
		all := slices.Compact(slices.Sorted(slices.Values(values[label])))
		for _, limit := range []int{3, 0} {
			got, _, err := q.LabelValues(t.Context(), label, &storage.LabelHints{Limit: limit}, ms...)
			if err != nil || !slices.Equal(got, all[:min(len(all), cmp.Or(limit, len(all)))]) {
				t.Fatalf("%v in %v with a limit of %d: %d wrong values, want %v: %v", ms, within, limit, len(got), all, err)
			}
		}
	}
	set, err := q.SelectColumns(series.WithBudget(t.Context(), &countingBudget{most: len(want)}), mint, maxt, ms...)
	if err != nil {
		t.Fatalf("%v in %v with a limit of %d series: %v", ms, within, len(want), err)
	}
	reader, got := set.Reader(), map[string]int{}
	defer reader.Close()
	for i := range set.Len() {
		c, err := reader.Read(t.Context(), i)
		if err != nil {
			t.Fatal(err)
		}
		got[set.Labels(i).String()] = c.Len()
	}
	if !maps.Equal(got, want) {
		t.Fatalf("%v in %v: %v, want %v", ms, within, got, want)
	}
	counted, ok, err := q.Census(series.WithBudget(t.Context(), &countingBudget{most: len(want)}), Census{
		From: mint - 1, To: maxt, Matchers: ms, Points: func([]byte) (int64, error) { return 1, nil },
		Run: func(_ int, work func(int)) error { work(0); return nil },
	})
	if err != nil || ok && counted.Points != int64(len(want)) {
		t.Fatalf("%v in %v: counted %d of %d: %v", ms, within, counted.Points, len(want), err)
	}
}

func checkPodLabels(t *testing.T, db *DB, pods []podLife, ms []*labels.Matcher) {
	t.Helper()
	want := map[string][]string{}
	for _, p := range pods {
		p.labels.Range(func(l labels.Label) { want[l.Name] = append(want[l.Name], l.Value) })
	}
	q, err := db.Querier(series.DefaultTenant, math.MinInt64, math.MaxInt64)
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close()
	for _, label := range []string{"job", "pod", "job", "none"} {
		names, _, err := q.LabelNames(t.Context(), nil, ms...)
		if err != nil || !slices.Equal(names, slices.Sorted(maps.Keys(want))) {
			t.Fatalf("names of %v: %v, %v", ms, names, err)
		}
		slices.Sort(want[label])
		values, _, err := q.LabelValues(t.Context(), label, nil, ms...)
		if err != nil || !slices.Equal(values, slices.Compact(slices.Clone(want[label]))) {
			t.Fatalf("%d wrong values of %s in %v: %v", len(values), label, ms, err)
		}
		clear(values) // the list is the caller's
	}
}

// TestChurnGetsSlices seals short-lived series by the hour, also when it merges a sealed
// generation again. Series that go on keep one slice.
//
//test:unraced
func TestChurnGetsSlices(t *testing.T) {
	store := memkv.New(memkv.Options{})
	db, r := openDB(t, store, testOptions()), rand.New(rand.NewPCG(24, 7))
	pods := appendPods(t, db, r, 8200, 2)
	var steady series.Batch
	for _, at := range []int64{testNow.UnixMilli() - 3*3_600_000, testNow.UnixMilli()} {
		steadyBatch(&steady, encodedSeries("steady", 8200), at, 1)
		mustAppend(t, db, series.DefaultTenant, &steady)
	}
	mustSeal(t, db)
	pods = append(pods, appendPods(t, db, r, 3, 8000)...)
	mustSeal(t, db)
	listed, err := block.List(t.Context(), store, func([]byte, error) {})
	if err != nil || len(listed.Readable) != 2 {
		t.Fatal(listed, err)
	}
	for i, want := range []int{24, 1} {
		if got := listed.Readable[i].Flushes[0].Sealed.Slices.Count; got != want {
			t.Errorf("day %d has %d slices, want %d", i, got, want)
		}
	}
	yesterday := db.window(testNow.UnixMilli()) - dayMillis
	for _, within := range [][2]int64{{yesterday, yesterday + dayMillis - 1}, {pods[9].first, pods[9].first + 3_600_000}} {
		checkActivePods(t, db, pods, within, []*labels.Matcher{matcher(t, labels.MatchRegexp, "job", ".+")})
	}
	for i := range 12 { // ranges with the same first or last slice, and series that lie far apart
		ms := []*labels.Matcher{matcher(t, labels.MatchRegexp, "pod", []string{".+", ".*[1-3]", ".*[1-3]7"}[i%3])}
		matching := slices.DeleteFunc(slices.Clone(pods), func(p podLife) bool { return !labels.Selector(ms).Matches(p.labels) })
		from, to := int64(i%2*700+r.IntN(300)), int64(1100+i/4*3600+r.IntN(300))
		checkActivePods(t, db, matching, [2]int64{yesterday + from*podInterval, yesterday + to*podInterval}, ms)
	}
	if report, err := Check(t.Context(), store, CheckOptions{}); err != nil || report.Damaged > 0 {
		t.Error(report, err)
	}
}

// TestJobsHoldNoEpochs flushes while each long job stores its result. The series of the
// flushed epochs must leave memory meanwhile.
func TestJobsHoldNoEpochs(t *testing.T) {
	store := &hookedIngest{Store: memkv.New(memkv.Options{})}
	f := newMonthFixture(t, store, 5)
	during := func(job string, run func()) {
		held := -1
		store.after = func() {
			store.after = nil
			var b series.Batch
			for _, n := range []int{1000, 1} {
				steadyBatch(&b, encodedSeries(fmt.Sprint(job, n), n), testNow.UnixMilli(), 1)
				mustAppend(t, f.db, series.DefaultTenant, &b)
				mustFlush(t, f.db)
			}
			appendPoints(t, f.db, steadyLabels(job, 0), point{testNow.UnixMilli(), 1})
			mustFlush(t, f.db)
			held = f.db.table.Len()
		}
		if run(); held < 0 || held > 100 {
			t.Errorf("%d series stay in memory during a %s", held, job)
		}
	}
	during("month", func() { f.must(f.step()) })
	during("deletion", func() {
		f.must(f.db.Delete(t.Context(), Deletion{Selectors: [][]*labels.Matcher{{matcher(t, labels.MatchEqual, "__name__", "m1")}}, Min: f.from, Max: f.to}))
	})
	during("downsampling", func() { f.must(f.db.Downsample(t.Context())) })
	during("seal", func() { f.must(f.db.Seal(t.Context())) })
}
