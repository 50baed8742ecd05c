package query

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/series/restrict"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/block"
)

func filterOf(t testing.TB, selectors ...string) *restrict.Filter {
	t.Helper()
	f, err := restrict.Parse(selectors...)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// CompareWithAllowedSeries asks a world through a filter, and a twin that has only the allowed series.
// VARVE_SHARD_QUERIES says how many queries.
func CompareWithAllowedSeries(t *testing.T, layout func(*testing.T, uint64, World, *restrict.Filter) (_ Ask, split bool)) {
	queries := seeds.Count(t, "VARVE_SHARD_QUERIES", 480, 20_000)
	const perWorld = 80
	filters := [][]string{
		{`{code!="404",instance!="1"}`},
		{`{instance=~".*[02468]",code=""}`, `{code="200"}`, `{__name__=~"memory|requests.*|latency"}`},
		{`{job="api"}`, `{job="db"}`},
		{`{zone="east"}`, `{job!="web",__name__!="target_info"}`},
	}
	d := newDuel()
	for seed := uint64(1); seed <= uint64(queries/perWorld); seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			w, filter := newWorld(someChurning(seed)), filterOf(t, filters[seed%4]...)
			twin := World{w}.Load(t, func(ls labels.Labels, _ int64) (kept, stale bool) { return filter.Matches(ls), false })
			askFiltered, split := layout(t, seed, World{w}, filter)
			for n := range uint64(perWorld) {
				r, p := shardedRequest(w, n), d.pairs[n/2%4]
				if fixed := []string{`count by (job) ({job!=""})`, `info(memory)`, `absent(up{instance="1"})`, `{job!=""}`}; n < 8 {
					at := time.UnixMilli((w.from + w.to) / 2)
					r = Request{Query: fixed[n/2], Start: at, End: at, Reference: n%2 == 1}
				}
				result, err := askFiltered(p.one, r)
				got := answerOf(r.Query, result, err)
				if err == nil {
					result.Close()
				}
				want := ask(t.Context(), p.one, twin, r)
				if r.Reference { // Prometheus's info() returns its series in any order.
					want = want.sorted()
					got = got.sorted()
				}
				if split {
					overlookSeams(want, got)
				}
				if how := differenceOverShards(r, want, got); how != "" {
					t.Errorf("query %d through %s: %s\n%s", n, filter, r.Query, how)
				}
			}
		})
	}
}

// downsampledHosts has eight hours of the hosts h0 to h3, without those that a selector names.
func downsampledHosts(t *testing.T, without string) *kept {
	k := newKept(t, 5)
	t.Cleanup(func() { _ = k.db.Close() })
	k.send(k.now.Add(-8*time.Hour), k.now, time.Minute, 1)
	_, deleted := k.db.Delete(t.Context(), tsdb.Deletion{Selectors: filterOf(t, without).Alternatives(), Max: math.MaxInt64})
	_, sealed := k.db.Seal(t.Context())
	_, made := k.db.Downsample(t.Context())
	if err := errors.Join(deleted, sealed, made); err != nil {
		t.Fatal(err)
	}
	return k
}

// lookUpHosts lists the labels and some series of the sealed hours.
func lookUpHosts(t *testing.T, from storage.Queryable, now time.Time) string {
	hints := &storage.SelectHints{End: now.Add(-5 * time.Hour).UnixMilli(), Func: "series", Limit: 2}
	q, err := from.Querier(hints.Start, hints.End)
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close()
	text := fmt.Sprint(q.LabelNames(t.Context(), nil)) + fmt.Sprint(q.LabelValues(t.Context(), "h", nil))
	for set := q.Select(t.Context(), true, hints, filterOf(t, `m`).Alternatives()[0]...); set.Next(); {
		text += set.At().Labels().String()
	}
	return text
}

func TestFilteredWindowsEqualThoseOfTheAllowedSeries(t *testing.T) {
	all, twin := downsampledHosts(t, `none`), downsampledHosts(t, `{h="h2"}`)
	keep := func(selector string, hours time.Duration, widths ...time.Duration) tsdb.Lifetime {
		applies := func(_ series.TenantID, resolution uint8) bool {
			return slices.Contains(widths, block.ID{Resolution: resolution}.WindowWidth())
		}
		return tsdb.Lifetime{Selectors: filterOf(t, selector).Alternatives(), Keep: hours * time.Hour, Applies: applies}
	}
	var windows int64
	for name, lifetimes := range map[string][]tsdb.Lifetime{
		"all is kept":                      nil,
		"all samples expire":               {keep(`{}`, 3, 0)},
		"hidden samples expire":            {keep(`{h="h2"}`, 3, 0)},
		"one alternative has only windows": {keep(`{h="h3"}`, 3, 0)},
		"the other one lacks a width":      {keep(`{h="h3"}`, 3, 0), keep(`{h="h0"}`, 1, 10*time.Minute)},
		"the other one lacks all widths":   {keep(`{h="h3"}`, 3, 0), keep(`{h="h0"}`, 1, 5*time.Minute, 10*time.Minute)},
	} {
		all.db.SetLifetimes(lifetimes)
		twin.db.SetLifetimes(lifetimes)
		for _, filter := range []*restrict.Filter{filterOf(t, `{h!="h2"}`), filterOf(t, `{h=~"h0|h1"}`, `{dc="dc1"}`)} {
			if got, want := lookUpHosts(t, Filtered(all.from, filter), all.now), lookUpHosts(t, twin.from, all.now); got != want {
				t.Errorf("%s: through %s: got %s, want %s", name, filter, got, want)
			}
			for _, text := range []string{`max_over_time(m[10m])`, `sum(count_over_time(d[20m]))`, `m`, `rate(c[20m])`, `deriv(m[10m])`} {
				r := Request{Query: text, Start: all.now.Add(-7 * time.Hour), End: all.now, Step: 10 * time.Minute}
				got, gotErr := all.plain.Run(t.Context(), Filtered(all.from, filter), r)
				want, wantErr := all.plain.Run(t.Context(), twin.from, r)
				if how := exactly(text, want, got, wantErr, gotErr); how != "" || gotErr != nil {
					t.Fatalf("%s: %s through %s: %.600s %v", name, text, filter, how, gotErr)
				}
				windows += got.Work.Windows
			}
		}
	}
	if windows == 0 {
		t.Error("no query has read windows")
	}
}

// Two teams and an administrator refresh the same panels, while samples come late and expire.
func TestFiltersShareNoCachedResults(t *testing.T) {
	k := newKept(t, 24)
	defer func() { _ = k.db.Close() }()
	k.cached = New(Options{CacheBytes: 16 << 20, CacheCostMin: -1})
	k.db.SetLifetimes([]tsdb.Lifetime{{Keep: 90 * time.Minute}})
	filters := []*restrict.Filter{filterOf(t, `{h="h0"}`), filterOf(t, `{h="h1"}`, `{dc="dc1"}`), nil}
	for round := range 6 {
		k.now = k.now.Add(2 * time.Minute)
		k.send(k.sent, k.now, 15*time.Second, 1)
		k.sent = k.now
		if round%2 == 1 {
			k.send(k.now.Add(-10*time.Minute), k.now.Add(-9*time.Minute), 13*time.Second, 1)
		}
		for _, text := range []string{`m`, `min(m)`, `max by (dc) (m)`, `-m`} {
			for _, filter := range filters {
				r := Request{Query: text, Start: k.now.Add(-100 * time.Minute), End: k.now, Step: time.Minute}
				got, gotErr := k.cached.Run(t.Context(), Filtered(k.from, filter), r)
				r.NoCache = true
				want, wantErr := k.cached.Run(t.Context(), Filtered(k.from, filter), r)
				if how := exactly(text, want, got, wantErr, gotErr); how != "" {
					t.Fatalf("round %d: %s through %s: %.300s", round, text, filter, how)
				}
			}
		}
	}
	if hits := counterOf(k.cached.results.metrics.hits); hits < 50 {
		t.Errorf("only %v of 60 refreshes have used the cache", hits)
	}
}

// unmarked has views that forbid the cache, as those without a shard do.
type unmarked struct{ Tracked }

func (u unmarked) Columns(mint, maxt int64) (exec.Querier, error) {
	q, err := u.Tracked.Columns(mint, maxt)
	return unmarkedView{q}, err
}

type unmarkedView struct{ exec.Querier }

func (unmarkedView) Mark() (uint64, bool) { return 0, false }

func TestAFilterKeepsTheMarkOfItsView(t *testing.T) {
	w, r := Counters(4, 30)
	from := Filtered(unmarked{w.local(t).(Tracked)}, filterOf(t, `c_total`)).(Columnar)
	e := New(Options{CacheBytes: 1 << 20, CacheCostMin: -1})
	for range 2 {
		if got := ask(t.Context(), e, from, r); len(got.points) == 0 || counterOf(e.results.metrics.hits) > 0 {
			t.Fatalf("the result is empty or cached: %s", got)
		}
	}
}

func TestOverlappingAlternativesCountOnceForTheLimit(t *testing.T) {
	k := downsampledHosts(t, `none`)
	from := Filtered(k.from, filterOf(t, `{h=~"h0|h1"}`, `{dc="dc1"}`))
	for _, reference := range []bool{false, true} {
		for limit := int64(1); limit <= 3; limit++ {
			r := Request{Query: `m`, Start: k.now, End: k.now, Reference: reference}
			_, err := New(Options{SeriesMax: limit}).Run(t.Context(), from, r)
			if limit < 3 && !errors.As(err, new(*LimitError)) || limit == 3 && err != nil {
				t.Errorf("3 series, a limit of %d, reference %t: %v", limit, reference, err)
			}
		}
	}
}

func TestACensusCountsEachAllowedSeriesOnce(t *testing.T) {
	w, r := Counters(30, 10)
	from := w.local(t)
	for want, filter := range map[int]*restrict.Filter{10: filterOf(t, `{zone="0"}`), 16: filterOf(t, `{zone="0"}`, `{host=~"."}`)} {
		result, err := New(Options{}).Run(t.Context(), Filtered(from, filter), Request{Query: `count(c_total)`, Start: r.End, End: r.End})
		if err != nil {
			t.Fatal(err)
		}
		census := len(filter.Alternatives()) == 1
		if result.Value.String() != fmt.Sprintf("{} => %d @[%d]", want, r.End.UnixMilli()) || census && result.Work.Decoded > 0 {
			t.Errorf("through %s: %s, with %d samples decoded", filter, result.Value, result.Work.Decoded)
		}
	}
}

func TestWithoutAFilterThereIsNoWrapper(t *testing.T) {
	if from := new(unmarked); Filtered(from, nil) != Columnar(from) {
		t.Error("the storage is wrapped")
	}
}

// BenchmarkFilterCostsAsTypedMatchers reads 1,000 of 2,000 series. The filter is parsed for each query.
func BenchmarkFilterCostsAsTypedMatchers(b *testing.B) {
	var sets []labels.Labels
	for i := range 2000 {
		sets = append(sets, labels.FromStrings("__name__", "c_total", "i", strconv.Itoa(i), "team", "ab"[i%2:][:1]))
	}
	from, e := tableWorld(sets, 60, func(series, step int) float64 { return float64(series * step) }).local(b), New(Options{})
	for name, form := range map[string]string{"rate": `sum(rate(c_total%s[5m]))`, "count": `count(c_total%s)`} {
		for _, typed := range []string{`{team="a"}`, ""} {
			r := minutes(fmt.Sprintf(form, typed), 60)
			if name == "count" {
				r = Request{Query: r.Query, Start: r.End, End: r.End}
			}
			b.Run(fmt.Sprintf("%s/typed=%t", name, typed != ""), func(b *testing.B) {
				began := ownProcessorTime(b)
				for b.Loop() {
					var filter *restrict.Filter
					if typed == "" {
						filter = filterOf(b, `{team="a"}`)
					}
					result, err := e.Run(b.Context(), Filtered(from, filter), r)
					if err != nil {
						b.Fatal(err)
					}
					result.Close()
				}
				b.ReportMetric(float64((ownProcessorTime(b)-began).Microseconds())/float64(b.N), "cpu-µs/op")
			})
		}
	}
}
