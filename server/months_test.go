package server

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/plan"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/local"
	"github.com/varve-db/varve/server/retain"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

// TestMonthsOfResolutions lets seven months pass over a database whose samples are kept
// for 10 days, windows of 5 minutes for 40 and those of an hour for 120, and expects
// each day the partitions that the rules leave, and of a query over them the infos that say
// so; then the clock is a year ahead for an hour, and a year behind, which takes nothing.
//
//test:unraced
func TestMonthsOfResolutions(t *testing.T) {
	rules, err := retention.ParseText([]byte("[{resolution: raw, keep: 10d}, {resolution: 5m, keep: 40d}, {resolution: 1h, keep: 120d}]"))
	if err != nil {
		t.Fatal(err)
	}
	const day = 24 * time.Hour
	now, elapsed := noon.Truncate(day), time.Duration(0)
	store := memkv.New(memkv.Options{})
	known, err := tenant.Open(t.Context(), store, tenant.Options{Now: func() time.Time { return now }})
	if err != nil {
		t.Fatal(err)
	}
	db, err := tsdb.Open(t.Context(), store, tsdb.Options{Now: func() time.Time { return now }, Random: func() uint64 { return 1 }})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	p := retention.Policy{Rules: rules}
	db.SetLifetimes(retain.Lifetimes(p, known))
	if err := db.SetDownsampling([]time.Duration{5 * time.Minute, time.Hour}); err != nil {
		t.Fatal(err)
	}
	job := retention.New(retain.NewStore(db, known), retention.Options{Policy: p, Elapsed: func() time.Duration { return elapsed }})
	step := func(n int) (state string) {
		t.Helper()
		if err := job.Step(t.Context(), now); err != nil {
			t.Fatal(err)
		}
		list, err := db.Partitions()
		if err != nil {
			t.Fatal(err)
		}
		counts := [3]int{}
		for _, p := range list {
			counts[p.Resolution]++
			if age := now.Sub(time.UnixMilli(p.End)); n >= 0 && age >= [...]time.Duration{10 * day, 40 * day, 120 * day}[p.Resolution] {
				t.Fatalf("day %d: a partition of resolution %d ended %s ago", n, p.Resolution, age)
			}
		}
		return fmt.Sprint(counts)
	}
	for n := range 210 {
		var b series.Batch
		for i := range 3 {
			b.AddSeries(labels.FromStrings("__name__", "m", "i", strconv.Itoa(i)))
			for h := range 24 {
				b.AddSample(now.Add(time.Duration(h)*time.Hour+time.Minute).UnixMilli(), 0, float64(h))
			}
		}
		now, elapsed = now.Add(day), elapsed+day
		if outcome, err := db.Append(t.Context(), series.DefaultTenant, &b); err != nil || !outcome.Refused.Empty() {
			t.Fatal(err, outcome.Refused)
		}
		if _, err := db.Seal(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := db.Downsample(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got, want := step(n), fmt.Sprint([3]int{min(n+1, 10), min(n+1, 40), min(n+1, 120)}); got != want {
			t.Fatalf("day %d: partitions %s, want %s", n, got, want)
		}
	}
	expectMonths(t, db, now)
	before := step(-1)
	for _, jump := range []time.Duration{365 * day, -730 * day, 365 * day} {
		now = now.Add(jump)
		for range 60 {
			now, elapsed = now.Add(time.Minute), elapsed+time.Minute
			if got := step(-1); got != before {
				t.Fatalf("after a jump by %s: partitions %s, want %s", jump, got, before)
			}
		}
	}
}

// expectMonths asks for all days that are left, and for what answers them.
func expectMonths(t *testing.T, db *tsdb.DB, now time.Time) {
	t.Helper()
	const day = 24 * time.Hour
	span := func(width string, from, to int) string {
		date := func(days int) string { return now.Add(time.Duration(-days) * day).Format(time.DateOnly) }
		return fmt.Sprintf("PromQL info: resolution %s for %s..%s", width, date(from), date(to))
	}
	engine := query.New(query.Options{})
	for _, c := range []struct {
		coarsest plan.Coarsest
		infos    []string
		warnings int // that there are no narrower windows
	}{
		{0, []string{span("1h", 120, 0)}, 0},
		{plan.Coarsest((5 * time.Minute).Milliseconds()), []string{span("1h", 120, 40), span("5m", 40, 0)}, 1},
	} {
		result, err := engine.Run(t.Context(), local.New(db, series.DefaultTenant), query.Request{
			Query: `count_over_time(m[1d])`, Start: now.Add(-119 * day), End: now, Step: day, Coarsest: c.coarsest,
		})
		if err != nil {
			t.Fatal(err)
		}
		warnings, infos := result.Warnings.AsStrings("", 0, 0)
		slices.Sort(infos)
		if !slices.Equal(infos, c.infos) || len(warnings) != c.warnings {
			t.Errorf("infos %q, want %q, warnings %q", infos, c.infos, warnings)
		}
		matrix := result.Value.(promql.Matrix)
		if len(matrix) != 3 {
			t.Fatalf("%d series", len(matrix))
		}
		for _, s := range matrix {
			for _, p := range s.Floats {
				if len(s.Floats) != 120 || p.F != 24 {
					t.Fatalf("%d series, %d points, %v", len(matrix), len(s.Floats), p)
				}
			}
		}
		result.Close()
	}
}
