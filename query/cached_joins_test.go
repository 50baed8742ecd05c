package query

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/series"
)

// closely is exactly, but a value may differ by a relative 1e-12.
func closely(text string, want, got *Result, wantErr, gotErr error) string {
	wanted, found := answerOf(text, want, wantErr), answerOf(text, got, gotErr)
	for i := range min(len(wanted.points), len(found.points)) {
		w, g := wanted.points[i].float, &found.points[i].float
		if !math.IsInf(w, 0) && math.Abs(*g-w) <= 1e-12*math.Abs(w) {
			*g = w
		}
	}
	return difference(wanted, found)
}

// scrapes are times from from on, and the share of series that has samples at them.
type scrapes struct {
	from, to time.Time
	every    time.Duration
	share    float64
}

// addPods adds the series of one host, whose three pods are replaced every 7, 27 and 47 minutes. A pod's name
// sorts anywhere, so the order of a query's groups depends on where its range begins.
func (k *kept) addPods(batch *series.Batch, host int, s scrapes) {
	for slot := range int64(3) {
		life := (7 + 20*slot) * time.Minute.Milliseconds()
		for born := s.from.UnixMilli() / life * life; born < s.to.UnixMilli(); born += life {
			for _, metric := range []string{"cpu_total", "memory", "owner"} {
				if k.Float64() > s.share {
					continue
				}
				pod := fmt.Sprintf("%03d-%d-%d", born/life*7919%1000, host, slot)
				batch.AddSeries(labels.FromStrings("__name__", metric, "h", fmt.Sprint("h", host), "pod", pod, "app", fmt.Sprint(born/life%3)))
				k.addLife(batch, metric, s, born, born+life)
			}
		}
	}
}

// addLife adds the samples that a series has between two times. All are positive, so that no sum cancels.
func (k *kept) addLife(batch *series.Batch, metric string, s scrapes, born, dies int64) {
	at := max(s.from.UnixMilli(), born) + k.Int64N(1000)
	for ; at < min(s.to.UnixMilli(), dies); at += s.every.Milliseconds() {
		v := 1.0
		switch metric {
		case "cpu_total":
			v = float64(at-born)/7 + k.Float64()
		case "memory":
			v = math.Exp(k.Float64() * 30)
		}
		batch.AddSample(at, 0, v)
	}
	if dies <= s.to.UnixMilli() && k.IntN(2) == 0 {
		batch.AddSample(dies+1000, 0, math.Float64frombits(value.StaleNaN))
	}
}

// ofEachPod returns a random expression with at most one series for each pod, and with its labels h and pod.
func (k *kept) ofEachPod(depth int) string {
	if depth == 0 {
		return pick(k.Rand, []string{`memory`, `rate(cpu_total[5m])`, `max_over_time(memory[3m])`, `memory offset 10m`, `memory{app!="1"}`})
	}
	form := pick(k.Rand, []string{
		`max by (h, pod) (A)`, `sum by (h, pod, app) (A)`, `avg without (app) (A)`, `(A or on (pod) B)`, `(A unless on (pod) owner{app="2"})`,
		`(A * on (h, pod) group_left (app) owner)`, `(owner * on (pod) group_right () A)`, `(A / on (h, pod) B)`,
		`label_replace(A, "app", "$1", "pod", "(.).*")`, `max_over_time((A)[4m:1m])`, `topk by (h) (2, A * on (pod) group_left () memory)`,
	})
	return strings.NewReplacer("A", k.ofEachPod(depth-1), "B", k.ofEachPod(k.IntN(depth))).Replace(form)
}

// newKeptPods returns a database of pods that come and go, and panels that sum over their groups and joins.
func newKeptPods(t *testing.T, seed uint64) *kept {
	k := newKept(t, seed)
	k.ofPods = true
	for i := range k.panels {
		outer := pick(k.Rand, []string{"sum", "sum by (app)", "sum by (h)", "avg", "avg by (app)", "max", "min by (h)"})
		k.panels[i].Query = fmt.Sprintf("%s (%s)", outer, k.ofEachPod(1+k.IntN(3)))
	}
	return k
}

// TestKeptSumsOverJoins is TestKeptResults for sums over groups, joins, or and label_replace, of series that come and
// go. With the cache, each answer has the same points as without, and values within 1e-12.
func TestKeptSumsOverJoins(t *testing.T) {
	first, hits, asked := seeds.Of(t), 0, 0
	for n := range uint64(seeds.Count(t, "VARVE_CACHE_SEEDS", 8, 400)) {
		k := newKeptPods(t, first+n)
		if wrong := k.run(300); wrong != "" {
			t.Fatalf("VARVE_SEED=%d: after\n  %s\n%s", first+n, strings.Join(k.did[max(0, len(k.did)-20):], "\n  "), wrong)
		}
		if refused := counterOf(k.cached.results.metrics.unsuited); refused > 0 {
			t.Errorf("VARVE_SEED=%d: the cache has refused %v queries", first+n, refused)
		}
		hits += k.hits
		asked += k.asked
	}
	t.Logf("%d of %d queries were answered from kept results", hits, asked)
	if hits < asked/8 {
		t.Error("hardly any query was answered from kept results")
	}
}

// TestKeptSumsSeeLateSamples hides late samples from the cache, which the tolerance must not hide from the test.
func TestKeptSumsSeeLateSamples(t *testing.T) {
	for seed := range uint64(20) {
		k := newKeptPods(t, seed)
		k.from = blind{k.from}
		if k.run(300) != "" {
			return
		}
	}
	t.Error("a cache that does not know of late samples passed")
}
