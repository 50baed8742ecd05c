package query

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/merge"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

var summarizedFunctions = []string{
	"rate", "increase", "delta", "resets", "changes", "sum_over_time", "avg_over_time", "min_over_time", "max_over_time",
	"count_over_time", "first_over_time", "last_over_time", "present_over_time", "absent_over_time",
}

// longShapes give the next value of a series.
var longShapes = []func(r *rand.Rand, before float64) float64{
	func(r *rand.Rand, v float64) float64 { return v + float64(r.IntN(90)) },
	func(r *rand.Rand, v float64) float64 { return v*float64(min(r.IntN(40), 1)) + r.Float64() },
	func(r *rand.Rand, v float64) float64 { return (math.Round(v*100) + float64(r.IntN(90))) / 100 },
	func(r *rand.Rand, _ float64) float64 { return float64(r.IntN(5) - 2) },
	func(r *rand.Rand, _ float64) float64 { return float64(r.Int64N(1 << 52)) },
	func(r *rand.Rand, _ float64) float64 { return r.NormFloat64() },
	func(r *rand.Rand, v float64) float64 { // the large values cancel, so the compensation decides
		if math.Abs(v) > 1e10 && v > 0 {
			return -v
		}
		return pick(r, []float64{1, 1, 1e30}) * r.Float64()
	},
	func(r *rand.Rand, _ float64) float64 { return pick(r, []float64{0, math.Copysign(0, -1), math.NaN()}) },
	func(r *rand.Rand, _ float64) float64 { return pick(r, []float64{1, 1e308, -1e308, math.Inf(1)}) },
	func(r *rand.Rand, _ float64) float64 { return float64(r.IntN(3)-1) * math.SmallestNonzeroFloat64 },
}

const longDays = 6

// longWorld is a database of some days, with the same series in two tenants.
type longWorld struct {
	*rand.Rand
	t     *testing.T
	db    *tsdb.DB
	store *flawedStore
}

func newLongWorld(t *testing.T, seed uint64, interval int64) *longWorld {
	w := &longWorld{Rand: rand.New(rand.NewPCG(seed, 3)), t: t, store: &flawedStore{Store: memkv.New(memkv.Options{})}}
	w.open()
	for tenant := range series.TenantID(2) {
		var batch series.Batch
		for i := range 2 * len(longShapes) {
			batch.AddSeries(longLabels(i))
			from, to, v := thinnedFrom, thinnedFrom+longDays*day, 0.0
			brief := i >= len(longShapes)
			if brief {
				from += w.Int64N(longDays * day)
				to = min(to, from+pick(w.Rand, []int64{1, day, 4 * day}))
			}
			for at := from; at < to; at += interval {
				v = longShapes[i%len(longShapes)](w.Rand, v)
				if brief && w.IntN(8) == 0 {
					batch.AddSample(at, 0, math.Float64frombits(value.StaleNaN))
				} else {
					batch.AddSample(at, 0, v)
				}
			}
		}
		w.must(w.db.Append(t.Context(), tenant, &batch))
	}
	w.must(w.db.Seal(t.Context()))
	return w
}

func (w *longWorld) open() {
	now := func() time.Time { return time.UnixMilli(thinnedFrom + longDays*day + hour) }
	db, err := tsdb.Open(w.t.Context(), w.store, tsdb.Options{Now: now, BacklogMax: 100})
	w.must(nil, err)
	w.t.Cleanup(func() { _ = db.Close() })
	w.db = db
}

func longLabels(i int) labels.Labels {
	return labels.FromStrings("__name__", "m", "i", strconv.Itoa(i))
}

func (w *longWorld) must(_ any, err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// moment returns a time, often that of a sample or beside the end of a day.
func (w *longWorld) moment() int64 {
	unit := pick(w.Rand, []int64{1, hour, day})
	return thinnedFrom + w.Int64N(longDays*day)/unit*unit - w.Int64N(2)
}

// change changes what the summaries stand for, or where it lies.
func (w *longWorld) change() {
	ctx := w.t.Context()
	some := []*labels.Matcher{labels.MustNewMatcher(labels.MatchRegexp, "i", fmt.Sprint(".?", w.IntN(10)))}
	switch w.IntN(10) {
	case 0:
		w.must(nil, w.db.Flush(ctx))
	case 1:
		w.must(w.db.Seal(ctx))
	case 2:
		from := w.moment()
		w.must(w.db.Delete(ctx, tsdb.Deletion{Selectors: [][]*labels.Matcher{some}, Min: from, Max: from + w.Int64N(2*day)}))
	case 3:
		w.db.SetLifetimes([]tsdb.Lifetime{{Selectors: [][]*labels.Matcher{some}, Keep: time.Duration(50+w.IntN(60)) * time.Hour}, {Keep: 130 * time.Hour}})
	case 4:
		w.must(nil, w.db.DropBefore(ctx, thinnedFrom+w.Int64N(2*day)))
	case 5:
		w.must(tsdb.NewMonths(w.db, func() bool { return true }).Step(ctx))
	default:
		var batch series.Batch
		for range 8 {
			batch.AddSeries(longLabels(w.IntN(2 * len(longShapes))))
			if w.IntN(12) == 0 {
				batch.AddHistogram(series.Histogram{Timestamp: w.moment(), Int: &histogram.Histogram{Count: 1, ZeroCount: 1}})
			} else {
				batch.AddSample(w.moment(), 0, pick(w.Rand, []float64{-7, 0.3, 1e9, math.Float64frombits(value.StaleNaN)}))
			}
		}
		w.must(w.db.Append(ctx, 0, &batch))
	}
}

// TestSummariesAnswerAsPrometheus asks for long ranges between late samples, seals, deletions and
// changes of retention. VARVE_SUMMARY_WORLDS says how many worlds there are.
//
//test:unraced
func TestSummariesAnswerAsPrometheus(t *testing.T) {
	worlds := uint64(seeds.Count(t, "VARVE_SUMMARY_WORLDS", 4, 200))
	pairs := newDuel().pairs
	for seed := range worlds {
		w := newLongWorld(t, seed, []int64{hour, hour / 3, hour / 2, hour / 48}[seed%4])
		if seed%3 == 2 { // most summaries are evicted
			w.db.ChargeIndexTo(memory.New(1<<20, memory.Options{}).Use("index"))
		}
		for round := range 12 {
			for _, name := range summarizedFunctions {
				end := max(w.moment(), w.moment()) + day
				modifier := pick(w.Rand, []string{"", "", " offset 7h", fmt.Sprint(" @ ", end/1000-3600)})
				r := Request{Query: fmt.Sprintf("%s(m[%dms]%s)", name, max(end-w.moment(), 2*day+w.Int64N(4)*day), modifier), Start: time.UnixMilli(end)}
				p, from := pick(w.Rand, pairs), Local(w.db, series.TenantID(w.IntN(6)/5))
				if how := difference(ask(t.Context(), p.reference, from, r), ask(t.Context(), p.many, from, r)); how != "" {
					t.Fatalf("seed %d, round %d, %s at %d: %s", seed, round, r.Query, end, how)
				}
			}
			w.change()
		}
	}
}

// TestSummariesSpareDecoding counts what a rule over five days decodes when it runs again. Its
// other counts must be those of the first run.
func TestSummariesSpareDecoding(t *testing.T) {
	w, engine, budget := newLongWorld(t, 1, hour), New(Options{}), memory.New(1<<30, memory.Options{})
	w.db.ChargeIndexTo(budget.Use("index"))
	expect := func(query string, days ...int64) {
		t.Helper()
		for _, want := range days {
			result, err := engine.Run(t.Context(), Local(w.db, 0), Request{Query: query, Start: time.UnixMilli(thinnedFrom + 5*day + 12*hour)})
			w.must(nil, err)
			decoded, looked, bytes := result.Work.Decoded, result.Stats.Samples.TotalSamples, result.Budget.Bytes()
			if want > 0 && decoded != 24*want || looked != 5*24 || bytes != 8*longDays*24 {
				t.Errorf("%s decodes %d samples, want %d; it counts %d, and %d bytes", query, decoded, 24*want, looked, bytes)
			}
			result.Close()
		}
	}
	expect(`rate(m{i="1"}[5d])`, 5, 1)
	expect(`sum_over_time(m{i="5"}[5d])`, 5, 1)
	expect(`avg_over_time(m{i="5"}[5d])`, 0, 5)
	for _, name := range summarizedFunctions {
		expect(name+`(m{i="0"}[5d])`, 0, 1)
	}
	if budget.Held()[0].Bytes == 0 {
		t.Error("the summaries are not charged")
	}
}

// TestSummariesOfMergedSelections merges two sources as those of shards are. Only a series that
// one source has may be summarized there.
func TestSummariesOfMergedSelections(t *testing.T) {
	w := newLongWorld(t, 1, hour)
	var parts []merge.Part[exec.Selection]
	for tenant, which := range []string{"0|1", "1|2"} {
		q, err := Local(w.db, series.TenantID(tenant)).Columns(0, math.MaxInt64)
		w.must(nil, err)
		defer q.Close()
		set, err := q.Select(t.Context(), 0, math.MaxInt64, []*labels.Matcher{labels.MustNewMatcher(labels.MatchRegexp, "i", which)})
		w.must(nil, err)
		parts = append(parts, merge.Part[exec.Selection]{Selection: set})
	}
	reader := merge.Samples(parts).Reader().(exec.SummaryReader)
	defer reader.Close()
	for i := range 3 {
		summary, _, err := reader.Summarize(t.Context(), i, chunks.SummaryEnds)
		w.must(nil, err)
		c, err := reader.Read(t.Context(), i)
		w.must(nil, err)
		if (summary == nil) != (i == 1) || summary != nil && (summary.Count != c.Len() || summary.Last != c.Values[c.Len()-1]) {
			t.Errorf("series %d has the summary %+v", i, summary)
		}
	}
}
