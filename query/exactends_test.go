package query

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// openNewest returns a database with windows of three days and the samples of a fourth up to
// now. The last two minutes differ from all before them.
func openNewest(t *testing.T, now int64) *tsdb.DB {
	t.Helper()
	db, err := tsdb.Open(t.Context(), memkv.New(memkv.Options{}), tsdb.Options{Now: func() time.Time { return time.UnixMilli(now) }, BacklogMax: 100})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	const minute = 60_000
	step := func(before, after float64) func(int64) (float64, bool) {
		return func(at int64) (float64, bool) {
			if at > now-2*minute {
				return after, true
			}
			return before, true
		}
	}
	peak := func(ago int64) func(int64) (float64, bool) {
		return func(at int64) (float64, bool) {
			if at > now-ago-minute && at <= now-ago {
				return 1, true
			}
			return 0, true
		}
	}
	var batch series.Batch
	for name, value := range map[string]func(at int64) (float64, bool){
		"temp": step(20, 99), "err_total": step(0, 5), "backup_ts": step(float64(now/1000-90_000), float64(now/1000-135)),
		"old": peak(day + 10*minute), "older": peak(2*day + 10*minute),
		"fresh":   func(at int64) (float64, bool) { return 1, at < now-2*day-hour || at > now-2*minute },
		"c_total": func(at int64) (float64, bool) { return float64(max(at-now+2*minute, 0)), true },
	} {
		batch.AddSeries(labels.FromStrings("__name__", name))
		for at := thinnedFrom; at <= now; at += 30_000 {
			if v, ok := value(at); ok {
				batch.AddSample(at, 0, v)
			}
		}
	}
	appendBatch(t, db, &batch)
	if _, err := db.Seal(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := db.SetDownsampling([]time.Duration{5 * time.Minute, time.Hour}); err != nil {
		t.Fatal(err)
	}
	if made, err := db.Downsample(t.Context()); err != nil || len(made) != 3 {
		t.Fatalf("windows of %d days, %v", len(made), err)
	}
	return db
}

// TestAlertsSeeTheNewestSamples asks what rules ask, between the ends of windows.
func TestAlertsSeeTheNewestSamples(t *testing.T) {
	const now = thinnedFrom + 3*day + hour + 34*60_000
	from := Local(openNewest(t, now), series.DefaultTenant)
	engine := New(Options{})
	for _, of := range []struct {
		query          string
		fires, windows bool
	}{
		{`max_over_time(temp[2h]) > 90`, true, false},
		{`max_over_time(temp[1d]) > 90`, true, false},
		{`max_over_time(temp[2d]) > 90`, true, true},
		{`increase(err_total[1d]) > 0`, true, false},
		{`increase(err_total[30d]) > 0`, true, true},
		{`time() - last_over_time(backup_ts[2d]) > 86400`, false, true},
		{`absent_over_time(fresh[1d])`, false, false},
		{`absent_over_time(fresh[2d])`, false, true},
		{`max_over_time(old[1d]) > 0`, false, false},
		{`max_over_time(older[2d]) > 0`, false, true},
		{`max_over_time(older[2d11m]) > 0`, true, true},
		{`rate(c_total[1d]) > 0`, true, false},
		{`rate(c_total[3d]) > 0`, true, true},
	} {
		got := askThinned(t, engine, from, of.query, now, now, 0, 0)
		want := askThinned(t, New(Options{ReferenceOnly: true}), from, of.query, now, now, 0, 0)
		if err := agree(got, want, 0); err != nil || (len(got.points) > 0) != of.fires || len(got.warnings) > 0 || (got.windows > 0) != of.windows {
			t.Errorf("%s: %v from %d windows, warnings %q: %v", of.query, got.points, got.windows, got.warnings, err)
		}
	}
}

// TestAGraphBetweenWindowsIsExact asks for steps between the ends of windows, with and without
// kept results.
func TestAGraphBetweenWindowsIsExact(t *testing.T) {
	const now = thinnedFrom + 3*day + hour + 34*60_000
	from := Local(openNewest(t, now), series.DefaultTenant)
	engine := New(Options{CacheBytes: 8 << 20, CacheCostMin: -1})
	for _, end := range []int64{now + hour, now, now} {
		got := askThinned(t, engine, from, `max_over_time(temp[1d])`, now-2*day, end, hour, 0)
		want := askThinned(t, New(Options{ReferenceOnly: true}), from, `max_over_time(temp[1d])`, now-2*day, end, hour, 0)
		if err := agree(got, want, 0); err != nil || got.points["{}"][end] != 99 || len(got.warnings) > 0 {
			t.Errorf("last step %v, warnings %q: %v", got.points["{}"][end], got.warnings, err)
		}
	}
	// Narrower windows that end at the steps are exact.
	const start = now - 2*day + 60_000
	got := askThinned(t, engine, from, `max_over_time(temp[1d])`, start, now+60_000, hour, 0)
	if len(got.warnings) > 0 || got.windows == 0 || got.points["{}"][now+60_000] != 99 {
		t.Errorf("steps at ends of 5m: warnings %q, infos %q", got.warnings, got.infos)
	}
}

// TestRangesAsResultsBesideWindows asks what Prometheus's engine evaluates.
func TestRangesAsResultsBesideWindows(t *testing.T) {
	const now = thinnedFrom + 3*day + hour
	from := Local(openNewest(t, now), series.DefaultTenant)
	for _, of := range []struct {
		query     string
		reference bool
		points    int
	}{{`temp[1d]`, false, 2880}, {`temp[5m] offset 1d`, false, 10}, {`rate(temp[5m])[2d:1h]`, false, 48}, {`temp offset 1d`, true, 1}} {
		result, err := New(Options{}).Run(t.Context(), from, Request{Query: of.query, Start: time.UnixMilli(now), Reference: of.reference})
		if err != nil {
			t.Fatalf("%s: %v", of.query, err)
		}
		points := 0
		switch v := result.Value.(type) {
		case promql.Matrix:
			points = v.TotalSamples()
		case promql.Vector:
			points = len(v)
		}
		if warnings, _ := result.Warnings.AsStrings("", 0, 0); points != of.points || len(warnings) > 0 {
			t.Errorf("%s: %d points, want %d; warnings %q", of.query, points, of.points, warnings)
		}
		result.Close()
	}
}

// TestReferenceWarnsBelowASubquery asks Prometheus's engine, which rewrites the statement while it
// evaluates, for a day that only a subquery's selector reaches.
func TestReferenceWarnsBelowASubquery(t *testing.T) {
	from := newThinned(t, dayOf(0, false, hour), dayOf(1, true), dayOf(2, true))
	const at = thinnedFrom + day + 6*hour
	got := askThinned(t, New(Options{ReferenceOnly: true}), from, `max_over_time(count_over_time(gauge[1h] offset 1d)[4h:1h])`, at, at, 0, 0)
	want := []string{"PromQL warning: count_over_time cannot be computed in full: samples are gone for 2023-12-09..2023-12-10"}
	if !slices.Equal(got.warnings, want) {
		t.Errorf("warnings %q, want %q", got.warnings, want)
	}
}

// TestAnswersAreExactOrSaySo asks at random times for random ranges, over days with samples,
// with two widths of windows and with one. An answer without a warning is that of the samples,
// and one whose ends have samples has no warning.
//
//test:unraced
func TestAnswersAreExactOrSaySo(t *testing.T) {
	d := newDownsampled(t)
	thin, whole := Local(d.thin, series.DefaultTenant), Local(d.whole, series.DefaultTenant)
	r := rand.New(rand.NewPCG(3, 3))
	draw := func(below int64) int64 {
		unit := []int64{1, 1, fiveMinutes, hour, day}[r.IntN(5)]
		return max(r.Int64N(below)/unit*unit+[]int64{0, 0, 0, -1, 1}[r.IntN(5)], 1)
	}
	exact, said := 0, 0
	queries := 1500
	if testing.Short() {
		queries = 300
	}
	for range queries {
		at, span := thinnedFrom+draw(downsampledDays*day-6*hour), draw([]int64{2 * hour, 2 * day, 8 * day}[r.IntN(3)])
		forms := slices.DeleteFunc(over(fmt.Sprintf("%dms", span)), func(q string) bool { return strings.Contains(q, ":1h]") })
		query := forms[r.IntN(len(forms))]
		start, step := at, int64(0)
		if r.IntN(4) == 0 {
			step = draw(6 * hour)
			start -= step * (1 + r.Int64N(20))
		}
		got, want := askThinned(t, d.engine, thin, query, start, at, step, 0), askThinned(t, d.plain, whole, query, start, at, step, 0)
		warned := slices.ContainsFunc(got.warnings, func(w string) bool { return !slices.Contains(want.warnings, w) })
		if at-span-4*hour >= thinnedFrom+rawFromDay*day { // the last step has all its samples
			if warned && step == 0 {
				t.Errorf("%s at %d: warnings %q", query, at, got.warnings)
			}
			if err := agree(got.at(at), want.at(at), 0); err != nil {
				t.Errorf("%s, last step %d of %d: %v", query, at, step, err)
			}
		}
		if warned {
			said++
		} else if err := agree(got, want, 0); err != nil {
			t.Errorf("%s from %d to %d by %d: %v, infos %q", query, start, at, step, err, got.infos)
		} else if got.windows > 0 {
			exact++
		}
	}
	if exact < queries/15 || said < queries/15 {
		t.Errorf("%d exact answers of windows, %d with a warning", exact, said)
	}
}

// at returns the points of one step.
func (a asked) at(t int64) asked {
	out := asked{points: map[string]map[int64]float64{}}
	for name, points := range a.points {
		if v, ok := points[t]; ok {
			out.points[name] = map[int64]float64{t: v}
		}
	}
	return out
}
