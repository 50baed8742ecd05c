package query

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/series/writers"
)

// replicasWorld has two hours of a counter and a histogram for each job. A job's function names the process of sample k.
func replicasWorld(t *testing.T, jobs map[string]func(k int64) int64) *longWorld {
	w := &longWorld{Rand: rand.New(rand.NewPCG(1, 2)), t: t, store: &flawedStore{Store: memkv.New(memkv.Options{})}}
	w.open()
	var batch series.Batch
	for job, processOf := range jobs {
		starts := map[int64]int64{}
		for k := range int64(480) {
			pid, at := processOf(k), thinnedFrom+day+k*15_000
			if starts[pid] == 0 {
				starts[pid] = at - 1000
			}
			v := uint64(100_000/(pid+1) + k)
			batch.AddSeries(labels.FromStrings("__name__", "orders_total", "job", job))
			batch.AddSample(at, starts[pid], float64(v))
			batch.AddSeries(labels.FromStrings("__name__", "latency", "job", job))
			batch.AddHistogram(series.Histogram{Timestamp: at, Start: starts[pid], Int: &histogram.Histogram{Count: v, ZeroCount: v}})
		}
	}
	w.must(w.db.Append(t.Context(), 0, &batch))
	return w
}

func TestSeveralWritersWarnOnEachPath(t *testing.T) {
	jobs := map[string]func(int64) int64{
		"two":      func(k int64) int64 { return k % 2 },
		"three":    func(k int64) int64 { return k % 3 },
		"restarts": func(k int64) int64 { return k / 3 },
		"rolling":  func(k int64) int64 { return (k + k%2*2) / 8 },
	}
	w, engine := replicasWorld(t, jobs), New(Options{CacheBytes: 32 << 20, CacheCostMin: -1})
	start := time.UnixMilli(thinnedFrom + day + hour)
	check := func(job, form string, r Request) {
		r.Query = fmt.Sprintf(form, `{job=~"restarts|`+job+`"}`)
		w.must(nil, engine.Translate(&r, "metricsql", 0, r.End))
		for range 2 { // The second answer uses kept steps and summaries.
			result, err := engine.Run(t.Context(), Local(w.db, 0), r)
			w.must(nil, err)
			got, want := fmt.Sprint(result.Warnings.AsErrors()), job == "two" || job == "three"
			for _, text := range []string{"service.instance.id", "several senders write"} {
				if strings.Contains(got, text) != want {
					t.Errorf("%s, step %v: %q in %s", r.Query, r.Step, text, got)
				}
			}
			result.Close()
		}
	}
	for range 2 {
		for job := range jobs {
			for _, form := range []string{
				"sum(rate(orders_total%s[5m]))", "irate(orders_total%s[5m])", "histogram_count(sum(rate(latency%s[5m])))", "irate(latency%s[5m])",
			} {
				check(job, form, Request{Start: start})
				check(job, form, Request{Start: start, End: start.Add(30 * time.Minute), Step: time.Minute})
			}
			check(job, "increase(orders_total%s[4d])", Request{Start: start.Add(48 * time.Hour)})
		}
		w.must(w.db.Seal(t.Context()))
	}
}

func TestTheFindingOfSeveralWritersIsBoundedAndEnds(t *testing.T) {
	var f FalseResets
	now := time.UnixMilli(thinnedFrom)
	for i := range 100 {
		f.NoteWriters("a", writers.Sighting{Metric: "m", Job: fmt.Sprint(i), At: now.UnixMilli()})
	}
	if all := f.Findings(now); len(all) != 1 || all[0].Tenant != "a" || len(all[0].Details) != sharedJobsMax {
		t.Errorf("got %+v", all)
	}
	if all := f.Findings(now.Add(falseResetAgeMax + time.Second)); len(all)+len(f.shared) > 0 {
		t.Errorf("later: %+v", all)
	}
}
