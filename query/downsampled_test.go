package query

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/query/plan"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

const (
	downsampledDays = 14
	// rawFromDay is the first day of which downsampled has samples, and narrowFromDay
	// that of which it has windows of five minutes.
	rawFromDay, narrowFromDay = 7, 3
)

// downsampled is two databases with the same samples: one has windows, and of old
// days nothing else.
type downsampled struct {
	thin, whole *tsdb.DB
	engine      *Engine // keeps results of thin
	plain       *Engine
}

func newDownsampled(t *testing.T) *downsampled {
	d := &downsampled{engine: New(Options{CacheBytes: 8 << 20, CacheCostMin: -1}), plain: New(Options{})}
	for _, db := range []**tsdb.DB{&d.thin, &d.whole} {
		store := memkv.New(memkv.Options{})
		var err error
		*db, err = tsdb.Open(t.Context(), store, tsdb.Options{
			Now: func() time.Time { return time.UnixMilli(thinnedFrom + downsampledDays*day - 6*hour) }, AheadMax: 24 * time.Hour,
			BacklogMax: 100,
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := (*db).Close(); err != nil {
				t.Error(err)
			}
		})
		appendThinned(t, *db, downsampledDays, 2)
		appendNatives(t, *db)
	}
	if err := d.thin.SetDownsampling([]time.Duration{5 * time.Minute, time.Hour}); err != nil {
		t.Fatal(err)
	}
	d.seal(t)
	d.downsample(t)
	d.dropOld(t)
	return d
}

func (d *downsampled) each(t *testing.T, do func(db *tsdb.DB) error) {
	t.Helper()
	for _, db := range []*tsdb.DB{d.thin, d.whole} {
		if err := do(db); err != nil {
			t.Fatal(err)
		}
	}
}

func (d *downsampled) seal(t *testing.T) {
	t.Helper()
	d.each(t, func(db *tsdb.DB) error {
		_, err := db.Seal(t.Context())
		return err
	})
}

func (d *downsampled) downsample(t *testing.T) {
	t.Helper()
	if _, err := d.thin.Downsample(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// dropOld drops samples, and narrow windows, as retention does.
func (d *downsampled) dropOld(t *testing.T) {
	t.Helper()
	parts, err := d.thin.Partitions()
	if err != nil {
		t.Fatal(err)
	}
	from := map[uint8]int64{0: rawFromDay, 1: narrowFromDay}
	parts = slices.DeleteFunc(parts, func(p tsdb.Partition) bool { return p.Start >= thinnedFrom+from[p.Resolution]*day })
	if err := d.thin.Drop(t.Context(), parts); err != nil {
		t.Fatal(err)
	}
}

// compare asks both databases queries, each twice, so that results are kept.
func (d *downsampled) compare(t *testing.T, when string, queries []string, start, end, step int64) {
	t.Helper()
	thin, whole := Local(d.thin, series.DefaultTenant), Local(d.whole, series.DefaultTenant)
	for _, query := range queries {
		want := askThinned(t, d.plain, whole, query, start, end, step, 0)
		if len(want.infos) > 0 || want.windows > 0 {
			t.Fatalf("%s: %s of samples reads %d windows: %q", when, query, want.windows, want.infos)
		}
		for range 2 {
			got := askThinned(t, d.engine, thin, query, start, end, step, 0)
			if err := agree(got, want, 0); err != nil {
				t.Errorf("%s: %s by %s: %v", when, query, milliseconds(step), err)
			}
			if len(got.infos) == 0 || !slices.Equal(got.warnings, want.warnings) {
				t.Errorf("%s: %s by %s: infos %q, warnings %q, want %q", when, query, milliseconds(step), got.infos, got.warnings, want.warnings)
			}
		}
	}
}

// over returns windowQueries of a range.
func over(span string) (queries []string) {
	for _, query := range windowQueries {
		if strings.Contains(query, "%s") {
			query = fmt.Sprintf(query, span)
		}
		queries = append(queries, query)
	}
	return queries
}

// TestDownsampledAnswersAsRaw has a database make windows of two weeks and drop the
// samples of the first, and compares its answers with those of one that kept them;
// then late samples come, and some are deleted.
//
//test:unraced
func TestDownsampledAnswersAsRaw(t *testing.T) {
	d := newDownsampled(t)
	start, end := thinnedFrom+2*hour, thinnedFrom+downsampledDays*day-7*hour
	step := int64(hour)
	if testing.Short() {
		step = 7 * hour
	}
	d.compare(t, "windows", over("1h"), start, end, step)
	d.compare(t, "windows", over("6h"), start, end, 3*step)
	d.compare(t, "histograms", nativeQueries, start, end, hour)
	for _, at := range []int64{2*day + 5*hour, 5 * day, 10*day + hour} {
		var ranges []string
		for _, query := range over("1h") {
			if strings.Contains(query, "[1h]") && !strings.Contains(query, "offset") {
				ranges = append(ranges, query)
			}
		}
		d.compare(t, "one step", ranges, thinnedFrom+at, thinnedFrom+at, 0)
	}

	few := []string{`sum_over_time(gauge[1h])`, `count_over_time(late[6h])`, `max_over_time(late[1h])`, `rate({__name__=~".+_total"}[1h])`, `last_over_time({__name__=~".+"}[1h])`, `sum_over_time(native_total[1h])`}
	compare := func(when string) {
		t.Helper()
		d.compare(t, when, few, start, end, hour)
	}
	d.each(t, func(db *tsdb.DB) error {
		var batch series.Batch
		for _, name := range []string{"late", "gauge"} {
			batch.AddSeries(labels.FromStrings("__name__", name, "i", "late"))
			for _, n := range []int64{0, rawFromDay - 1, rawFromDay, 9} {
				batch.AddSample(thinnedFrom+n*day+23*hour+1, 0, 5)
				batch.AddSample(thinnedFrom+(n+1)*day, 0, 7)
			}
		}
		batch.AddSeries(labels.FromStrings("__name__", "native_total", "i", "late"))
		n := nativeSender{kind: "integer", r: rand.New(rand.NewPCG(2, 2))}
		for _, of := range []int64{0, rawFromDay - 1, rawFromDay, 9} {
			for at := thinnedFrom + of*day + 22*hour + 1; at < thinnedFrom+(of+1)*day+hour; at += 20 * 60_000 {
				batch.AddHistogram(series.Histogram{Timestamp: at, Int: n.next(at)})
			}
		}
		appendBatch(t, db, &batch)
		return nil
	})
	compare("late samples")
	d.each(t, func(db *tsdb.DB) error { return db.Flush(t.Context()) })
	compare("late samples, flushed")
	d.seal(t)
	compare("late samples, sealed")
	d.downsample(t)
	compare("late samples, as windows")
	d.dropOld(t)
	compare("late samples, dropped")
	d.each(t, func(db *tsdb.DB) error {
		_, err := db.Delete(t.Context(), tsdb.Deletion{
			Tenant: series.DefaultTenant, Min: thinnedFrom + 5*day + hour + 1, Max: thinnedFrom + 8*day + 4*hour,
			Selectors: [][]*labels.Matcher{
				{labels.MustNewMatcher(labels.MatchEqual, "__name__", "gauge")}, {labels.MustNewMatcher(labels.MatchRegexp, "i", "b|float|mixed")},
			},
		})
		return err
	})
	compare("deleted")
	d.downsample(t)
	compare("deleted, as windows")
}

// TestDownsampledTellsResolutions looks at what is said of the days, and asks for
// samples alone.
//
//test:unraced
func TestDownsampledTellsResolutions(t *testing.T) {
	d := newDownsampled(t)
	thin, whole := Local(d.thin, series.DefaultTenant), Local(d.whole, series.DefaultTenant)
	const query = `rate(steady_total[1h])`
	end := thinnedFrom + downsampledDays*day - 7*hour
	for _, of := range []struct {
		coarsest plan.Coarsest
		infos    []string
	}{
		{0, []string{"PromQL info: resolution 1h for 2023-12-09..2023-12-22", "PromQL info: resolution raw for 2023-12-22..2023-12-23"}},
		{plan.Coarsest(fiveMinutes), []string{
			"PromQL info: resolution 1h for 2023-12-09..2023-12-12", "PromQL info: resolution 5m for 2023-12-12..2023-12-22",
			"PromQL info: resolution raw for 2023-12-22..2023-12-23",
		}},
	} {
		got := askThinned(t, d.engine, thin, query, thinnedFrom+2*hour, end, hour, of.coarsest)
		if !slices.Equal(got.infos, of.infos) {
			t.Errorf("infos %q, want %q", got.infos, of.infos)
		}
	}
	got := askThinned(t, d.engine, thin, query, thinnedFrom+(rawFromDay+1)*day, end, hour, plan.RawOnly)
	want := askThinned(t, d.plain, whole, query, thinnedFrom+(rawFromDay+1)*day, end, hour, 0)
	if err := agree(got, want, 0); err != nil || got.windows > 0 || len(got.infos) > 0 || len(got.warnings) > 0 {
		t.Errorf("raw: %v, %d windows, infos %q, warnings %q", err, got.windows, got.infos, got.warnings)
	}
}

// TestOffsetsWithinWindows compares a series by the hour with what it was some minutes
// before, where there are samples.
//
//test:unraced
func TestOffsetsWithinWindows(t *testing.T) {
	d := newDownsampled(t)
	start, end := thinnedFrom+(rawFromDay+1)*day, thinnedFrom+downsampledDays*day-7*hour
	for _, query := range []string{`gauge - gauge offset 15m`, `sum_over_time(gauge[1h] offset 7m)`} {
		got := askThinned(t, d.plain, Local(d.thin, series.DefaultTenant), query, start, end, hour, 0)
		want := askThinned(t, d.plain, Local(d.whole, series.DefaultTenant), query, start, end, hour, 0)
		if err := agree(got, want, 0); err != nil || len(want.points) == 0 {
			t.Errorf("%s: %v, infos %q", query, err, got.infos)
		}
	}
}

// TestKeptResultsKnowNewWindows asks between the ends of windows, before and after a day gets its windows.
func TestKeptResultsKnowNewWindows(t *testing.T) {
	const days = 6
	now := thinnedFrom + (days-2)*day
	db, err := tsdb.Open(t.Context(), memkv.New(memkv.Options{}), tsdb.Options{
		Now: func() time.Time { return time.UnixMilli(now) }, AheadMax: days * 24 * time.Hour, BacklogMax: 100,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	if err := db.SetDownsampling([]time.Duration{time.Hour}); err != nil {
		t.Fatal(err)
	}
	appendThinned(t, db, days, 2)
	if _, err := db.Seal(t.Context()); err != nil {
		t.Fatal(err)
	}
	from, plain, kept := Local(db, series.DefaultTenant), New(Options{}), New(Options{CacheBytes: 8 << 20, CacheCostMin: -1})
	for ; now <= thinnedFrom+days*day; now += day {
		if _, err := db.Downsample(t.Context()); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			start, end := thinnedFrom+25*60_000, thinnedFrom+days*day
			want := askThinned(t, plain, from, `max_over_time(gauge[1h])`, start, end, hour, 0)
			got := askThinned(t, kept, from, `max_over_time(gauge[1h])`, start, end, hour, 0)
			if err := agree(got, want, 0); err != nil {
				t.Errorf("on %s: %v", time.UnixMilli(now).UTC().Format(time.DateOnly), err)
			}
		}
	}
	if counterOf(kept.results.metrics.hits) == 0 {
		t.Error("nothing came from kept results")
	}
}

// openThinned returns a database with days of samples and their windows.
func openThinned(t *testing.T, days int64, now func() time.Time, widths ...time.Duration) *tsdb.DB {
	t.Helper()
	db, err := tsdb.Open(t.Context(), memkv.New(memkv.Options{}), tsdb.Options{Now: now, BacklogMax: 100})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	if err := db.SetDownsampling(widths); err != nil {
		t.Fatal(err)
	}
	appendThinned(t, db, days, 2)
	if _, err := db.Seal(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := db.Downsample(t.Context()); err != nil {
		t.Fatal(err)
	}
	return db
}

// TestNoGapAtTheEndOfALifetime asks in the midst of a day in which samples or windows
// expire that others outlast.
//
//test:unraced
func TestNoGapAtTheEndOfALifetime(t *testing.T) {
	const days = 10
	now := time.UnixMilli(thinnedFrom + days*day)
	db := openThinned(t, days, func() time.Time { return now }, 5*time.Minute, time.Hour)
	now = now.Add(12 * time.Hour)
	const keep = 5 * 24 * time.Hour
	expectNoGap(t, db, keep)
	// Of the day in which they expire, windows do not know a late one.
	var late series.Batch
	late.AddSeries(labels.FromStrings("__name__", "level", "i", "late"))
	late.AddSample(now.Add(time.Hour-keep).UnixMilli(), 0, 1)
	appendBatch(t, db, &late)
	expectNoGap(t, db, keep)
	now = now.Add(24 * time.Hour) // nor of the day before
	expectNoGap(t, db, keep)
}

// expectNoGap asks for all that is kept, with several lifetimes.
func expectNoGap(t *testing.T, db *tsdb.DB, keep time.Duration) {
	t.Helper()
	const days = 10
	for name, list := range map[string][]tsdb.Lifetime{
		"windows of an hour": {{Applies: func(_ series.TenantID, r uint8) bool { return r > 1 }}, {Keep: keep}},
		"all windows":        {{Applies: func(_ series.TenantID, r uint8) bool { return r > 0 }}, {Keep: keep}},
		"samples":            {{Applies: func(_ series.TenantID, r uint8) bool { return r == 0 }}, {Keep: keep}},
	} {
		db.SetLifetimes(list)
		for _, step := range []int64{5 * 60_000, 15 * 60_000, hour} {
			start, end := thinnedFrom+2*day, thinnedFrom+days*day
			got := askThinned(t, New(Options{}), Local(db, series.DefaultTenant), `count(last_over_time(level[1h]))`, start, end, step, 0)
			if found, want := int64(len(got.points["{}"])), (end-start)/step+1; found != want {
				t.Errorf("%s stay, steps of %s: %d of %d have a value", name, milliseconds(step), found, want)
			}
		}
	}
}

// TestShortLifetimesOfOthers has some series expire, with their windows or without, while
// others are kept: of these the samples are read as before.
//
//test:unraced
func TestShortLifetimesOfOthers(t *testing.T) {
	hourly := func(_ series.TenantID, resolution uint8) bool { return resolution > 1 }
	level := [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchRegexp, "__name__", "lev.+")}}
	others := [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchNotEqual, "__name__", "level")}}
	testLifetimesOfOthers(t, []tsdb.Lifetime{{Selectors: others, Keep: 2 * 24 * time.Hour}, {Applies: hourly}, {Keep: 9 * 24 * time.Hour}})
	testLifetimesOfOthers(t, []tsdb.Lifetime{{Selectors: level}, {Applies: hourly}, {Keep: 2 * 24 * time.Hour}})
}

func testLifetimesOfOthers(t *testing.T, list []tsdb.Lifetime) {
	const days = 6
	now := time.UnixMilli(thinnedFrom + days*day)
	db := openThinned(t, days, func() time.Time { return now }, 5*time.Minute, time.Hour)
	ask := func(query string) asked {
		return askThinned(t, New(Options{}), Local(db, series.DefaultTenant), query, thinnedFrom+hour, thinnedFrom+days*day, 20*60_000+1, 0)
	}
	queries := []string{`level`, `quantile_over_time(0.5, level[1h])`}
	want := []asked{ask(queries[0]), ask(queries[1])}
	db.SetLifetimes(list)
	for _, when := range []string{"expired", "removed", "removed, with new windows"} {
		switch when {
		case "removed":
			db.Believe(now)
			if erased, err := db.EraseExpired(t.Context()); err != nil || !erased {
				t.Fatalf("erased %t, %v", erased, err)
			}
		case "removed, with new windows":
			if made, err := db.Downsample(t.Context()); err != nil || len(made) == 0 {
				t.Fatalf("windows of %d partitions, %v", len(made), err)
			}
		}
		for i, query := range queries {
			got := ask(query)
			if err := agree(got, want[i], 0); err != nil || len(got.infos)+len(got.warnings) > 0 {
				t.Errorf("%s: %s: %v, infos %q, warnings %q", when, query, err, got.infos, got.warnings)
			}
		}
	}
}

// TestLongerLifetimeAfterSamplesWent keeps series longer whose samples have been removed, while
// others expire as before: their windows go on answering, at fine steps too.
func TestLongerLifetimeAfterSamplesWent(t *testing.T) {
	const days = 6
	now := time.UnixMilli(thinnedFrom + days*day)
	db := openThinned(t, days, func() time.Time { return now }, 5*time.Minute)
	raw := func(_ series.TenantID, resolution uint8) bool { return resolution == 0 }
	of := func(name string, keep time.Duration) tsdb.Lifetime {
		return tsdb.Lifetime{Applies: raw, Selectors: [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "__name__", name)}}, Keep: keep}
	}
	db.SetLifetimes([]tsdb.Lifetime{of("level", 24*time.Hour), of("gauge", 24*time.Hour)})
	db.Believe(now)
	for more := true; more; {
		var err error
		if more, err = db.EraseExpired(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	db.SetLifetimes([]tsdb.Lifetime{of("level", 0), of("gauge", 24*time.Hour)})
	start, end, step := thinnedFrom+day, thinnedFrom+days*day, int64(7*60_000)
	got := askThinned(t, New(Options{}), Local(db, series.DefaultTenant), `count(last_over_time(level[1h]))`, start, end, step, 0)
	if found, want := int64(len(got.points["{}"])), (end-start)/step+1; found != want {
		t.Errorf("%d of %d steps have a value", found, want)
	}
}

// TestSeriesOutlastSamples asks what there is in days of which only windows are left, as
// variables of a dashboard do.
//
//test:unraced
func TestSeriesOutlastSamples(t *testing.T) {
	d := newDownsampled(t)
	about := labels.MustNewMatcher(labels.MatchRegexp, "__name__", "gauge|level")
	for _, span := range [][2]int64{{1, 2}, {4, 5}, {1, downsampledDays}, {downsampledDays - 2, downsampledDays}} {
		said := map[*tsdb.DB]string{}
		for _, db := range []*tsdb.DB{d.thin, d.whole} {
			q, err := Local(db, series.DefaultTenant).Querier(thinnedFrom+span[0]*day, thinnedFrom+span[1]*day)
			if err != nil {
				t.Fatal(err)
			}
			for _, ms := range [][]*labels.Matcher{nil, {about}} {
				names, _, err := q.LabelNames(t.Context(), nil, ms...)
				if err != nil {
					t.Fatal(err)
				}
				values, _, err := q.LabelValues(t.Context(), "__name__", nil, ms...)
				if err != nil {
					t.Fatal(err)
				}
				said[db] += fmt.Sprintln(names, values)
			}
			set := q.Select(t.Context(), true, &storage.SelectHints{Start: thinnedFrom + span[0]*day, End: thinnedFrom + span[1]*day, Func: "series"}, about)
			for set.Next() {
				said[db] += set.At().Labels().String()
			}
			if err := errors.Join(set.Err(), q.Close()); err != nil {
				t.Fatal(err)
			}
		}
		if got, want := said[d.thin], said[d.whole]; got != want || !strings.Contains(got, "gauge") {
			t.Errorf("days %v: %s\nwant %s", span, got, want)
		}
	}
}
