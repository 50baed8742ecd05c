package local_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/usage"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/local"
	"github.com/varve-db/varve/tsdb"
)

const (
	floodSeries = 40_000
	// floodRoom is what requests may hold. The flood's labels take twice as much.
	floodRoom = 14 << 20
)

// flood is a database with one exploding metric, and an engine with little memory.
type flood struct {
	*history
	source local.Source
	shared *memory.Budget
}

func newFlood(t *testing.T, pool *memory.Pool, shared *memory.Budget) *flood {
	h := &history{t: t, now: midnight.Add(time.Hour), engine: query.New(query.Options{Memory: shared, CacheBytes: 1})}
	var err error
	options := tsdb.Options{Now: func() time.Time { return h.now }, Memory: tsdb.Memory{Pool: pool}}
	h.db, err = tsdb.Open(t.Context(), memkv.New(memkv.Options{}), options)
	h.must(err)
	t.Cleanup(func() { h.must(h.db.Close()) })
	h.write("steady", midnight, h.now)
	return &flood{h, local.New(h.db, series.DefaultTenant), shared}
}

// send writes a sample for each of the series [from, to).
func (f *flood) send(from, to int, ago time.Duration) {
	var b series.Batch
	for i := from; i < to; i++ {
		r := rand.New(rand.NewPCG(1, uint64(i)))
		pairs := []string{"__name__", "flood", "path", fmt.Sprintf("%-298x", r.Uint64()), "le", fmt.Sprint(5 * (i % 3)), "zone", fmt.Sprint(i % 7)}
		for k := range 4 {
			pairs = append(pairs, fmt.Sprint("fixed", k), strings.Repeat("x", 90))
		}
		b.AddSeries(labels.FromStrings(pairs...))
		b.AddSample(f.now.Add(-ago).UnixMilli(), 0, math.Exp(60*r.Float64()))
	}
	_, err := f.db.Append(f.t.Context(), series.DefaultTenant, &b)
	f.must(err)
}

func (f *flood) ask(text string, step time.Duration) (string, error) {
	result, err := f.engine.Run(f.t.Context(), f.source, query.Request{Query: text, Start: f.now.Add(-2 * step), End: f.now, Step: step, NoCache: step == 0})
	if err != nil {
		return "", err
	}
	defer result.Close()
	return result.Value.String(), nil
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

//test:unraced
func TestFloodIsReadInLittleMemory(t *testing.T) {
	small, large := newFlood(t, memory.NewPool(128<<20), memory.New(floodRoom, memory.Options{})), newFlood(t, nil, nil)
	for _, state := range []struct {
		name  string
		enter func(*flood)
	}{
		{"in memory", func(f *flood) { f.send(0, floodSeries, time.Minute) }},
		{"sealed", func(f *flood) { f.downsample() }},
		{"sealed and in memory", func(f *flood) { f.send(0, floodSeries/8, time.Second) }},
	} {
		state.enter(small)
		state.enter(large)
		t.Log(state.name)
		small.answersAs(large)
		small.refusesLists()
		small.exports()
		small.tellsCardinality()
		if n := small.shared.Bytes(); n != 0 {
			t.Errorf("%d bytes stay charged", n)
		}
	}
}

func TestLabelCopiesOfPrometheusEngineAreCharged(t *testing.T) {
	f := newFlood(t, nil, memory.New(floodRoom, memory.Options{}))
	f.send(0, 8000, time.Minute) // Their labels fit once, and not three times.
	for text, wantRefusal := range map[string]bool{`abs(flood{zone="0"})`: false, "abs(flood)": true} {
		result, err := f.engine.Run(t.Context(), f.source, query.Request{Query: text, Start: f.now, End: f.now, Reference: true})
		if err == nil {
			result.Close()
		}
		if _, refused := errors.AsType[*query.LimitError](err); refused != wantRefusal {
			t.Errorf("%s: %v", text, err)
		}
	}
}

//test:unraced
func TestLabelsInSeveralPlacesAreHeldOnce(t *testing.T) {
	const count = 8500 // Their labels fit once, and not twice.
	f := newFlood(t, memory.NewPool(128<<20), memory.New(floodRoom, memory.Options{}))
	f.send(0, count, time.Minute)
	f.downsample()
	f.send(0, count, time.Second)
	got, err := f.ask("flood[5m]", 0)
	if samples := strings.Count(got, "@["); err != nil || samples != 2*count {
		t.Errorf("%d samples, %v", samples, err)
	}
}

//test:unraced
func TestWithoutBelowAnAggregationHoldsFewLabels(t *testing.T) {
	small, large := newFlood(t, memory.NewPool(128<<20), memory.New(floodRoom, memory.Options{})), newFlood(t, nil, nil)
	small.send(0, 16_000, time.Minute) // Their whole labels do not fit.
	large.send(0, 16_000, time.Minute)
	for _, text := range []string{"max by (zone) (stddev without (path) (abs(flood)))", "count(count without (le) (flood))"} {
		want, err := large.ask(text, 0)
		large.must(err)
		if got, err := small.ask(text, 0); err != nil || got != want {
			t.Errorf("%s: %s, %v; want %s", text, got, err, want)
		}
	}
}

func (f *flood) answersAs(large *flood) {
	// The order is fixed, because the first query after a change needs more memory than later ones.
	for _, asked := range []struct {
		text string
		step time.Duration
	}{
		{"steady", 0}, {"count(flood)", 0}, {`count by (__name__, zone) ({__name__=~".+"})`, 0},
		{"avg by (le) (sum_over_time(flood[5m]))", time.Second}, {"stddev by (zone) (abs(flood))", 0},
	} {
		text, step := asked.text, asked.step
		want, err := large.ask(text, step)
		f.must(err)
		if got, err := f.ask(text, step); err != nil || got != want || got == "" {
			f.t.Errorf("%s: %s, %v; want %s", text, got, err, want)
		}
	}
	// A census is not held to the limit of series.
	limited := query.New(query.Options{SeriesMax: 10})
	result, err := limited.Run(f.t.Context(), f.source, query.Request{Query: "count(flood)", Start: f.now, End: f.now})
	f.must(err)
	result.Close()
}

func (f *flood) refusesLists() {
	refused := func(what string, err error) {
		if _, ok := errors.AsType[*query.LimitError](err); !ok {
			f.t.Errorf("%s: %v, want a refusal", what, err)
		}
	}
	for _, text := range []string{"flood", "count by (path) (flood)", "sum without (zone) (flood)"} {
		_, err := f.ask(text, 0)
		refused(text, err)
	}
	f.read(func(ctx context.Context, _ *query.Budget, q storage.Querier) {
		refused("series", q.Select(ctx, true, &storage.SelectHints{End: math.MaxInt64, Func: "series", Limit: 1e6}, metric("flood")[0]...).Err())
	})
	f.read(func(ctx context.Context, b *query.Budget, q storage.Querier) {
		f.must(b.Hold(floodRoom / 2))
		_, _, err := q.LabelValues(ctx, "path", &storage.LabelHints{Limit: 100})
		f.must(err)
		_, _, err = q.LabelValues(ctx, "path", nil)
		refused("values", err)
	})
}

func (f *flood) read(do func(context.Context, *query.Budget, storage.Querier)) {
	ctx, budget, leave, err := f.engine.Admit(f.t.Context(), 0)
	f.must(err)
	defer leave()
	q, err := f.source.Querier(0, math.MaxInt64)
	f.must(err)
	defer q.Close()
	do(ctx, budget, q)
}

func (f *flood) exports() {
	f.read(func(ctx context.Context, budget *query.Budget, _ storage.Querier) {
		q, err := query.Limited(f.source, budget.StreamingWithin(0, floodSeries)).Querier(0, math.MaxInt64)
		f.must(err)
		defer q.Close()
		before, n := liveHeap(), 0
		set := q.Select(ctx, true, nil, metric("flood")[0]...)
		for last := labels.EmptyLabels(); set.Next(); n++ {
			if labels.Compare(last, set.At().Labels()) >= 0 || set.At().Iterator(nil).Next() != chunkenc.ValFloat {
				f.t.Fatalf("series %d is out of order, or has no sample", n)
			}
			last = set.At().Labels()
			if n != floodSeries/2 {
				continue
			}
			if live, charged := liveHeap()-before, f.shared.Bytes(); live > charged+2<<20 {
				f.t.Errorf("an export holds %d bytes, and is charged %d", live, charged)
			}
		}
		if set.Err() != nil || n != floodSeries {
			f.t.Errorf("%d series were exported: %v", n, set.Err())
		}
	})
}

func (f *flood) tellsCardinality() {
	f.read(func(ctx context.Context, budget *query.Budget, _ storage.Querier) {
		tally := usage.NewTally(budget.Hold).Within(budget)
		_, err := tally.Counter(usage.Current).Count(ctx, f.source, 0, f.now.UnixMilli(), nil)
		f.must(err)
		by, _ := usage.ParseMeasure("series")
		r := tally.Report(by, 1, "")
		path := r.Labels[0]
		if r.Metrics[0].Series != floodSeries || path.Name != "path" || path.Series != floodSeries ||
			path.Values < floodSeries*97/100 || len(tally.Warnings()) != 1 {
			f.t.Errorf("%+v, warnings %v", r, tally.Warnings())
		}
	})
}
