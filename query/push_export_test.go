package query

import (
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/query/plan"
)

// Layout puts a world into shards. Package query_test has the one of package spread, which this package cannot import.
// Split says that the samples of a series may lie in two shards.
type Layout func(t *testing.T, seed uint64, w World) (ask Ask, split bool)

// Ask has an engine answer a request.
type Ask func(e *Engine, r Request) (*Result, error)

// World is made-up series.
type World struct{ *world }

// Times returns those of the first and last scrapes.
func (w World) Times() (from, to int64) { return w.from, w.to }

// Seal has the samples sealed when they are loaded.
func (w World) Seal() {
	w.batches = []afterBatch{thenSeal}
	w.to += 3 * day // The clock follows it.
}

// Load returns a database with the samples that keep takes. It changes the values of those that keep calls stale.
func (w World) Load(t testing.TB, keep func(ls labels.Labels, at int64) (kept, stale bool)) Columnar {
	part := *w.world
	part.series = nil
	for _, s := range w.series {
		own := &worldSeries{labels: s.labels}
		for _, sample := range s.samples {
			kept, stale := keep(s.labels, sample.time)
			if stale {
				sample = worldSample{time: sample.time, value: math.MaxFloat32, batch: sample.batch}
			}
			if kept {
				own.samples = append(own.samples, sample)
			}
		}
		part.series = append(part.series, own)
	}
	return part.local(t)
}

// Counters returns a world of n counters, with a sample a minute for some steps, and the request for the sum of their rates.
func Counters(n, steps int) (World, Request) {
	totals := make([]float64, n)
	w := tableWorld(hosts(n, "c_total"), steps, func(series, step int) float64 {
		totals[series] += float64((series*31 + step*step*17) % (100 + series%900))
		return totals[series]
	})
	return World{w}, minutes(`sum(rate(c_total[5m]))`, steps)
}

// shardedRequest is a request of the differential test; every other one is of a form that shards aggregate.
func shardedRequest(w *world, n uint64) Request {
	a := newAsker(w, n)
	r := a.request()
	if n%2 == 0 {
		return r
	}
	op := pick(a.Rand, []string{"sum", "sum", "avg", "count", "group", "min", "max", "topk", "bottomk"})
	param := ""
	if op == "topk" || op == "bottomk" {
		param = strconv.Itoa(1+a.IntN(4)) + ", "
	}
	by := pick(a.Rand, []string{"", "", "by (job)", "by (code, zone)", "without (instance)", "by (__name__)"})
	r.Query = fmt.Sprintf("%s %s (%s%s)", op, by, param, a.vector(a.IntN(2)))
	return r
}

// differenceOverShards is difference with the tolerance of sums and means.
func differenceOverShards(r Request, want, got answer) string {
	if !sumOrMean.MatchString(r.Query) {
		return difference(want, got)
	}
	round := func(want float64, got *float64) {
		if want != 0 && math.Abs(*got/want-1) <= 1e-12 {
			*got = want
		}
	}
	for i := range min(len(want.points), len(got.points)) {
		round(want.points[i].float, &got.points[i].float)
		if w, g := want.points[i].hist, got.points[i].hist; w != nil && g != nil {
			round(w.Count, &g.Count)
			round(w.Sum, &g.Sum)
			round(w.ZeroCount, &g.ZeroCount)
			for k := range min(len(w.PositiveBuckets), len(g.PositiveBuckets)) {
				round(w.PositiveBuckets[k], &g.PositiveBuckets[k])
			}
			for k := range min(len(w.NegativeBuckets), len(g.NegativeBuckets)) {
				round(w.NegativeBuckets[k], &g.NegativeBuckets[k])
			}
		}
	}
	return difference(want, got)
}

var sumOrMean = regexp.MustCompile(`\b(sum|avg)\b`)

// overlookSeams lets a histogram lack the hint that it is no reset. A shard cannot know that of its first sample of a
// series, as one node cannot of the first in a chunk.
func overlookSeams(want, got answer) {
	for i := range min(len(want.points), len(got.points)) {
		w, g := want.points[i].hist, got.points[i].hist
		if w != nil && g != nil && w.CounterResetHint == histogram.NotCounterReset && g.CounterResetHint == histogram.UnknownCounterReset {
			w.CounterResetHint = g.CounterResetHint
		}
	}
}

// CompareWithOneNode asks shards and one node the same. VARVE_SHARD_QUERIES says how many queries.
func CompareWithOneNode(t *testing.T, layout Layout) {
	queries := seeds.Count(t, "VARVE_SHARD_QUERIES", 480, 20_000)
	const perWorld = 80
	d := newDuel()
	for seed := uint64(1); d.asked < queries && d.failed < d.failuresMax; seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			w := newWorld(someChurning(seed))
			whole := w.local(t)
			askShards, split := layout(t, seed, World{w})
			for n := range uint64(perWorld) {
				r, p := shardedRequest(w, n), d.pairs[n/2%4]
				result, err := askShards(p.one, r)
				got := answerOf(r.Query, result, err)
				if err == nil {
					result.Close()
				}
				d.asked++
				want := ask(t.Context(), p.one, whole, r)
				if split {
					overlookSeams(want, got)
				}
				if how := differenceOverShards(r, want, got); how != "" {
					d.failed++
					t.Errorf("query %d (%s): %s\nfrom %d to %d every %s\n%s", n, p.name, r.Query, r.Start.UnixMilli(), r.End.UnixMilli(), r.Step, how)
				}
			}
		})
		if seed > uint64(queries) { // -run has chosen one world
			break
		}
	}
	t.Logf("%d queries", d.asked)
}

// CompareMonths asks shards and one node the same. The holder has a month, and the owner its days from a time on.
func CompareMonths(t *testing.T, layout func(holder, owner Columnar, from int64) Ask) {
	m := &monthTwins{T: t, random: rand.New(rand.NewPCG(1, 2)), files: vfs.NewMem(), plain: New(Options{Timeout: time.Minute})}
	m.openStore("data")
	m.months = m.open(m.store)
	m.days = m.open(memkv.New(memkv.Options{}))
	for day := range twinDays {
		m.write(0, day)
	}
	m.settle()
	from := twinStart.Add(twinDays / 2 * twinDay).UnixMilli()
	m.must(nil, m.days.DropBefore(t.Context(), from))
	q, err := m.months.Querier(0, math.MinInt64, from-1)
	m.must(nil, err)
	if q.UseMonths() != 1 {
		t.Error("the holder reads no month")
	}
	m.must(nil, q.Close())
	whole := Local(m.months, 0)
	askShards := layout(whole, Local(m.days, 0), from)
	for i := range 60 {
		r := m.request()
		r.Coarsest = []plan.Coarsest{plan.Auto, plan.RawOnly}[i%2]
		got, err := askShards(m.plain, r)
		m.must(nil, err)
		if how := differenceOverShards(r, ask(t.Context(), m.plain, whole, r), answerOf(r.Query, got, nil)); how != "" {
			t.Errorf("query %d: %s at %s: %s", i, r.Query, r.End, how)
		}
		got.Close()
	}
}
