//test:unraced
package query

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// podsWorld has so many pods at a time. Each has ten samples a minute apart. With comeback, the
// pods of the first half of the time live again in the second half.
func podsWorld(atOnce, hours int, comeback bool) *world {
	const life = 10
	w := &world{interval: 60_000, from: 1_700_006_400_000, width: 24 * time.Hour, batches: []afterBatch{thenSeal}}
	w.to = w.from + int64(hours)*60*w.interval
	pods := atOnce * hours * 60 / life
	for i := range pods {
		name := i
		if comeback {
			name %= pods / 2
		}
		add := func(scale int, pairs ...string) {
			pod := fmt.Sprintf("%08x", uint32(name)*0x9e3779b1)
			s := &worldSeries{labels: labels.FromStrings(append(pairs, "pod", pod, "code", strconv.Itoa(name%4), "set", strconv.Itoa(name/3))...)}
			for k := range life {
				at := w.from + int64(i*life/atOnce+k)*w.interval
				s.samples = append(s.samples, worldSample{time: at, value: float64(scale * (1 + k) * (1 + i%97))})
			}
			w.series = append(w.series, s)
		}
		add(1, "__name__", "ch")
		add(4, "__name__", "lim")
		add(1, "__name__", "chinfo", "node", strconv.Itoa(i%7))
		add(1, "__name__", "b_bucket", "le", "1")
		add(2, "__name__", "b_bucket", "le", "+Inf")
	}
	return w
}

func (w *world) graph(query string) Request {
	return Request{Query: query, Start: time.UnixMilli(w.from), End: time.UnixMilli(w.to), Step: time.Minute}
}

// podQueries have each operator that holds rows or state.
var podQueries = []struct{ name, text string }{
	{"raw", `ch`},
	{"sum", `sum(ch)`},
	{"sum-rate", `sum(rate(ch[5m]))`},
	{"join", `sum by (node) (ch * on (pod, code) group_left (node) chinfo)`},
	{"topk", `topk(3, ch)`},
	{"ratio", `sum(ch / lim)`},
	{"chain", `ch / lim * (lim + 1) * (lim + 2) * (lim + 3)`},
	{"fill", `sum(ch + fill (0) (lim > 400))`},
	{"quantile", `quantile(0.9, ch)`},
	{"buckets", `max(histogram_quantile(0.4, rate(b_bucket[5m])))`},
	{"sum-by-pod", `max(sum by (pod, code) (ch))`},
	{"avg-by-set", `avg by (set) (ch)`},
	{"stddev-by-set", `stddev by (set) (ch)`},
	{"topk-by-set", `topk by (set) (1, ch)`},
	{"topk-by-pod", `topk by (pod) (1, max by (pod, node) (chinfo))`},
	{"limitk-by-set", `limitk by (set) (1, ch)`},
	{"values", `count_values by (set) ("v", ch)`},
	{"sets", `count((ch and lim > 100) or (lim unless ch > 50))`},
	{"shared", `max(rate(ch[5m])) / min(rate(ch[5m]))`},
	{"merged", `count(label_replace(chinfo, "node", "", "", ""))`},
	{"subquery", `max(max_over_time(rate(ch[5m])[10m:1m]))`},
}

// TestShortLivesFitTheLimitOfPrometheus sets the limit of samples to Prometheus's peak.
func TestShortLivesFitTheLimitOfPrometheus(t *testing.T) {
	for _, comeback := range []bool{false, true} {
		w := podsWorld(2, 12, comeback)
		from := w.local(t)
		for _, q := range podQueries {
			result, err := New(Options{FillModifiers: true, ReferenceOnly: true}).Run(t.Context(), from, w.graph(q.text))
			if err != nil {
				t.Fatal(err)
			}
			limit, want := result.Stats.Samples.PeakSamples, answerOf(q.text, result, nil)
			result, err = New(Options{FillModifiers: true, SamplesMax: limit}).Run(t.Context(), from, w.graph(q.text))
			if how := difference(want, answerOf(q.text, result, err)); how != "" {
				t.Errorf("%s, comeback %t: %s", q.text, comeback, how)
			} else if peak := result.Stats.Samples.PeakSamples; peak > 8*limit { // series times steps is 50 times the points
				t.Errorf("%s, comeback %t: holds %d points with its overhead, and Prometheus %d", q.text, comeback, peak, limit)
			}
		}
	}
}

func TestCountWithoutPartnersIsNotRead(t *testing.T) {
	w := podsWorld(2, 1, false)
	from := w.local(t)
	for text, reads := range map[string]int64{
		`count(ch == 0) / count(ch)`:          1,
		`count(ch == 1) / count(ch)`:          2,
		`count(ch == 0) / fill (0) count(ch)`: 2,
		`count(ch == 0) / quantile(2, ch)`:    2,
	} {
		want := ask(t.Context(), New(Options{FillModifiers: true, ReferenceOnly: true}), from, w.graph(text))
		result, err := New(Options{FillModifiers: true}).Run(t.Context(), from, w.graph(text))
		if how := difference(want, answerOf(text, result, err)); how != "" {
			t.Errorf("%s: %s", text, how)
		} else if got := result.Budget.Series(); got != 12*reads {
			t.Errorf("%s reads %d series, want %d", text, got, 12*reads)
		}
	}
}

// BenchmarkShortLivesCostTheirSamples reports by how much ten times the series and ten times the
// steps raise the CPU time. Both sizes take turns, so that a busy machine slows them alike.
func BenchmarkShortLivesCostTheirSamples(b *testing.B) {
	engine := New(Options{FillModifiers: true})
	open := func(hours int) func(b *testing.B, query string) float64 {
		w := podsWorld(100, hours, false)
		db := w.load(b)
		b.Cleanup(func() { db.Close() })
		w.series = nil
		return func(b *testing.B, query string) (millis float64) {
			before, runs := processorTime(b), 20/hours
			for range runs {
				result, err := engine.Run(b.Context(), Local(db, series.DefaultTenant), w.graph(query))
				if err != nil {
					b.Fatal(err)
				}
				result.Close()
			}
			return (processorTime(b) - before).Seconds() * 1e3 / float64(runs)
		}
	}
	short, long := open(2), open(20)
	for _, q := range podQueries {
		b.Run(q.name, func(b *testing.B) {
			short(b, q.text)
			long(b, q.text)
			var shortMillis, longMillis float64
			for b.Loop() {
				shortMillis += short(b, q.text)
				longMillis += long(b, q.text)
			}
			b.ReportMetric(longMillis/float64(b.N), "cpu-ms/20h")
			b.ReportMetric(longMillis/shortMillis, "20h/2h")
		})
	}
}
