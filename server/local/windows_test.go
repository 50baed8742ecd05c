package local_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/local"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/block"
)

var midnight = time.Date(2030, 1, 10, 0, 0, 0, 0, time.UTC)

// history is a database with a sample a minute, and its clock at 02:42.
type history struct {
	t      *testing.T
	db     *tsdb.DB
	now    time.Time
	engine *query.Engine
}

func newHistory(t *testing.T, from time.Time, names ...string) *history {
	h := &history{t: t, now: midnight.Add(162 * time.Minute), engine: query.New(query.Options{})}
	var err error
	h.db, err = tsdb.Open(t.Context(), memkv.New(memkv.Options{}), tsdb.Options{Now: func() time.Time { return h.now }})
	h.must(err)
	t.Cleanup(func() { h.must(h.db.Close()) })
	for _, name := range names {
		h.write(name, from, h.now)
	}
	return h
}

func (h *history) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *history) write(name string, from, to time.Time) {
	var b series.Batch
	b.AddSeries(labels.FromStrings("__name__", name))
	for at := from; !at.After(to); at = at.Add(time.Minute) {
		b.AddSample(at.UnixMilli(), 0, 1)
	}
	_, err := h.db.Append(h.t.Context(), series.DefaultTenant, &b)
	h.must(err)
}

func (h *history) downsample(widths ...time.Duration) {
	h.must(h.db.SetDownsampling(widths))
	_, err := h.db.Seal(h.t.Context())
	h.must(err)
	_, err = h.db.Downsample(h.t.Context())
	h.must(err)
}

// erase removes the series that have expired.
func (h *history) erase() {
	h.db.Believe(h.now)
	for more := true; more; {
		var err error
		more, err = h.db.EraseExpired(h.t.Context())
		h.must(err)
	}
}

// graph returns the values of a range query's only series, and its warnings.
func (h *history) graph(text string, from, to time.Time, step time.Duration) (values []float64, warnings string) {
	h.t.Helper()
	result, err := h.engine.Run(h.t.Context(), local.New(h.db, series.DefaultTenant), query.Request{Query: text, Start: from, End: to, Step: step})
	h.must(err)
	defer result.Close()
	for _, s := range result.Value.(promql.Matrix) {
		for _, p := range s.Floats {
			values = append(values, p.F)
		}
	}
	list, _ := result.Warnings.AsStrings("", 0, 0)
	return values, strings.Join(list, "; ")
}

func raw(_ series.TenantID, resolution uint8) bool { return resolution == block.Raw }

func metric(name string) [][]*labels.Matcher {
	return [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "__name__", name)}}
}

func TestFinerWidthKeepsOldGraphs(t *testing.T) {
	day := midnight.Add(-6 * 24 * time.Hour)
	h := newHistory(t, day, "g", "billing")
	h.downsample(time.Hour)
	h.db.SetLifetimes([]tsdb.Lifetime{{Selectors: metric("billing")}, {Applies: raw, Keep: 72 * time.Hour}})
	h.erase()
	before, _ := h.graph("g", day.Add(2*time.Hour), day.Add(12*time.Hour), 5*time.Minute)
	h.downsample(5*time.Minute, time.Hour)
	after, warnings := h.graph("g", day.Add(2*time.Hour), day.Add(12*time.Hour), 5*time.Minute)
	if len(before) != 121 || !slices.Equal(after, before) || !strings.Contains(warnings, "windows of 1h") {
		t.Errorf("%d points before, %d after, warnings %q", len(before), len(after), warnings)
	}
}

func TestNoHoleBeforeTheLastHour(t *testing.T) {
	h := newHistory(t, midnight.Add(-3*time.Hour), "g")
	h.write("ended", midnight.Add(10*time.Minute), midnight.Add(20*time.Minute))
	h.db.SetLifetimes([]tsdb.Lifetime{{Applies: raw, Keep: time.Hour}})
	h.must(h.db.SetDownsampling([]time.Duration{5 * time.Minute, time.Hour}))
	for range 2 { // from memory, then with yesterday's windows stored
		values, warnings := h.graph("count_over_time(g[5m])", midnight.Add(-time.Hour), midnight.Add(160*time.Minute), 5*time.Minute)
		if !slices.Equal(values, slices.Repeat([]float64{5}, 45)) || warnings != "" {
			t.Errorf("counts %v, warnings %q", values, warnings)
		}
		values, warnings = h.graph("quantile_over_time(0.5, g[2m])", h.now.Add(-30*time.Minute), h.now, time.Minute)
		if len(values) != 31 || warnings != "" {
			t.Errorf("of the last hour's samples: %v, warnings %q", values, warnings)
		}
		q, err := h.db.Querier(series.DefaultTenant, midnight.UnixMilli(), midnight.Add(time.Hour).UnixMilli())
		h.must(err)
		names, _, err := q.LabelValues(t.Context(), "__name__", nil)
		if h.must(q.Close()); err != nil || !slices.Equal(names, []string{"ended", "g"}) {
			t.Errorf("names %v, %v", names, err)
		}
		h.downsample(5*time.Minute, time.Hour)
	}
}

// TestFirstWindowAfterTheCutoff counts in the hour in which a lifetime ends. Samples expire to
// the millisecond. A window whose samples are gone stays until its end has expired.
func TestFirstWindowAfterTheCutoff(t *testing.T) {
	h := newHistory(t, midnight.Add(-72*time.Hour), "g", "other")
	h.downsample(time.Hour)
	end := midnight.Add(-45 * time.Hour) // 18 minutes after the cutoff
	expect := func(want ...float64) {
		t.Helper()
		if got, _ := h.graph("count_over_time(g[1h])", end.Add(-time.Hour), end.Add(time.Hour), time.Hour); !slices.Equal(got, want) {
			t.Errorf("counts %v, want %v", got, want)
		}
	}
	twoDays := tsdb.Lifetime{Selectors: metric("g"), Keep: 48 * time.Hour}
	h.db.SetLifetimes([]tsdb.Lifetime{twoDays})
	expect(19, 60)
	h.db.SetLifetimes([]tsdb.Lifetime{{Applies: raw, Keep: time.Hour}, twoDays})
	expect(60, 60)
}

func TestSeriesOfWindowsAndSamplesCountOnce(t *testing.T) {
	var names []string
	for i := range 6 {
		names = append(names, "m"+strconv.Itoa(i))
	}
	h := newHistory(t, midnight.Add(-3*time.Hour), names...)
	h.downsample(time.Hour)
	budget := &seriesCount{}
	q, err := h.db.Querier(series.DefaultTenant, 0, h.now.UnixMilli())
	h.must(err)
	defer q.Close()
	yesterday := tsdb.StoredWindows{Min: midnight.Add(-24 * time.Hour).UnixMilli(), Max: midnight.UnixMilli() - 1, Width: time.Hour}
	r := tsdb.WindowRange{Width: time.Hour, Min: yesterday.Min, Max: h.now.UnixMilli(), Stored: []tsdb.StoredWindows{yesterday}}
	_, err = q.SelectWindows(series.WithBudget(t.Context(), budget), r, labels.MustNewMatcher(labels.MatchRegexp, "__name__", "m."))
	if err != nil || budget.series != len(names) {
		t.Errorf("%d series were charged, %v", budget.series, err)
	}
}

type seriesCount struct{ series int }

func (*seriesCount) ChargeBytes(int64) error { return nil }

func (c *seriesCount) ChargeSeries(n int) error {
	c.series += n
	return nil
}
