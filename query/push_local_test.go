package query

import (
	"cmp"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/query/plan"
)

const podSteps = 10

// Pods returns a world of n pods in three namespaces on two nodes. Its gauges have few values, so they often tie.
// In a rough world series come and go, a pod changes its node, one has two owners, and some series have no pod.
func Pods(n int, rough bool) World {
	random := rand.New(rand.NewPCG(7, 8))
	var sets []labels.Labels
	for i := range n {
		add := func(name string, more ...string) {
			own := []string{"__name__", name, "namespace", strconv.Itoa(i % 3), "pod", strconv.Itoa(i / 2)}
			sets = append(sets, labels.FromStrings(append(own, more...)...))
		}
		for _, name := range []string{"memory", "requested", "cpu_total", "reads_total", "host"} {
			add(name, "container", "a")
			add(name, "container", strconv.Itoa(i%4))
		}
		add("pod_info", "node", strconv.Itoa(i%2))
		add("owner", "node", "0")
		add("latency")
		add("size_bucket", "le", "1")
		add("size_bucket", "le", "+Inf")
		if rough && i == 4 {
			add("pod_info", "node", "moved")
			add("owner", "node", "1")
		}
		if rough {
			sets = append(sets, labels.FromStrings("__name__", "host", "namespace", "0", "container", strconv.Itoa(i)))
		}
	}
	w := tableWorld(sets, podSteps, func(int, int) float64 { return float64(random.IntN(4)) })
	for _, s := range w.series {
		fillPodSeries(s, random, rough)
	}
	return World{w}
}

func fillPodSeries(s *worldSeries, random *rand.Rand, rough bool) {
	name, total, schema := s.labels.Get("__name__"), 0.0, random.Int32N(2)
	for step := range s.samples {
		total += float64(1 + random.IntN(1000))
		switch p := &s.samples[step]; {
		case name == "latency":
			p.float = &histogram.FloatHistogram{
				Schema: schema, Count: 6 * total, Sum: total / 7,
				PositiveSpans: []histogram.Span{{Offset: 1, Length: 3}}, PositiveBuckets: []float64{total, 2 * total, 3 * total},
			}
		case strings.HasSuffix(name, "_total"):
			p.value = total
		case s.labels.Get("le") == "+Inf":
			p.value += 3
		}
	}
	switch {
	case !rough || name == "owner":
	case s.labels.Get("node") == "moved":
		s.samples = s.samples[5:]
	case name == "pod_info" && s.labels.Get("pod") == "2", name != "latency" && random.IntN(6) == 0:
		s.samples = s.samples[:5]
		s.samples[4].value = math.Float64frombits(value.StaleNaN)
	case random.IntN(4) == 0:
		s.samples = s.samples[random.IntN(podSteps):]
	}
}

// PodRequests are everyday queries that shards compute almost completely if they are split by namespace and pod.
func PodRequests() (all []Request) {
	for _, text := range []string{
		`sum by (namespace) (max by (namespace, pod, container) (memory))`,
		`sum by (node) (rate(cpu_total[5m]) * on (namespace, pod) group_left (node) pod_info)`,
		`sum by (namespace) (rate(reads_total[5m]) + rate(cpu_total[5m]))`,
		`avg(max_over_time(label_replace(memory, "a", "$1", "pod", "(.*)")[3m:1m]))`,
		`max(histogram_quantile(0.5, size_bucket) and on (namespace, pod) topk by (namespace, pod) (1, pod_info))`,
		`histogram_quantile(0.9, sum(rate(latency[5m])))`, `avg by (namespace) (rate(latency[5m]))`, `memory > 5`,
	} {
		all = append(all, minutes(text, podSteps))
	}
	return all
}

// podGrammar says what each capital letter stands for: an expression, a selector, labels, a matching, and operators.
var podGrammar = map[string][]string{
	"E": {
		`S`, `A G (E)`, `A G (E)`, `topk G (2, E)`, `bottomk G (1, E)`, `quantile G (0.5, E)`, `(E O E)`, `(E O M E)`, `(E U M E)`, `(E U E)`,
		`(E O M group_left (node) J)`, `(J O M group_right () E)`, `(E > 1)`, `-E`, `max_over_time((E)[3m:1m] offset 1m)`, `timestamp(E)`,
		`label_replace(E, "L", "x", "L", "[01a]")`, `label_join(E, "L", "", "L", "L")`, `histogram_quantile(0.5, B)`, `absent(E)`,
	},
	"S": {
		`memory`, `memory`, `requested`, `pod_info`, `host`, `memory{pod="1"}`, `requested offset 3m`, `memory @ end()`,
		`changes(memory[3m])`, `{__name__=~"memory|pod_info"}`, `size_bucket`,
	},
	"B": {`size_bucket`, `size_bucket or latency`, `sum by (le, namespace, pod) (size_bucket)`, `-size_bucket + 4`},
	"J": {`pod_info`, `pod_info`, `owner`, `topk by (namespace, pod) (1, owner)`, `max by (namespace, pod) (E)`},
	"G": {`by (namespace, pod)`, `by (namespace, pod, container)`, `without (container)`, `without (le)`, `by (L)`, `without (L)`, ``},
	"M": {`on (namespace, pod)`, `on (namespace, pod)`, `ignoring (container, node)`, `on (namespace)`, `on (pod)`, `ignoring (L)`},
	"L": {`namespace`, `pod`, `container`, `node`, `le`},
	"A": {`sum`, `min`, `max`, `count`, `group`, `stdvar`},
	"O": {`+`, `*`, `>=`, `== bool`},
	"U": {`and`, `or`, `unless`},
}

var capital = regexp.MustCompile(`[A-Z]`)

func expandPods(random *rand.Rand, text string, depth int) string {
	return capital.ReplaceAllStringFunc(text, func(letter string) string {
		if letter == "E" && depth <= 0 {
			letter = "S"
		}
		return expandPods(random, pick(random, podGrammar[letter]), depth-1)
	})
}

// ComparePods asks one node once and the shards twice. VARVE_SHARD_QUERIES says how many random queries.
func ComparePods(t *testing.T, w World, seed uint64, askShards Ask) {
	queries := seeds.Count(t, "VARVE_SHARD_QUERIES", 100, 20_000)
	random, whole, requests := rand.New(rand.NewPCG(seed, 9)), w.local(t), PodRequests()
	for range queries {
		// A range shows the order of its series only through what picks among them.
		text := pick(random, []string{`E`, `E`, `limitk(3, E)`, `topk(3, E)`, `avg G (E)`})
		r := minutes(expandPods(random, text, 1+random.IntN(3)), podSteps)
		if random.IntN(2) == 0 {
			r.Start, r.Step = r.End, 0
		}
		requests = append(requests, r)
	}
	engines := []*Engine{New(Options{}), New(Options{DelayedNameRemoval: true})}
	for i, r := range requests {
		e := engines[i%2]
		var got [2]answer
		for k := range got {
			result, err := askShards(e, r)
			if got[k] = answerOf(r.Query, result, err); err == nil {
				result.Close()
			}
		}
		if how := cmp.Or(difference(got[0], got[1]), differenceOverShards(r, ask(t.Context(), e, whole, r), got[0])); how != "" {
			t.Errorf("query %d by %s: %s: %s", i, r.Step, r.Query, how)
		}
	}
}

func podFleet(t *testing.T, w World, e *Engine) fleet {
	return fleet{Columnar: w.local(t), evaluator: e, by: []string{"namespace", "pod"}}.split(t, w.world, 4)
}

// whyNotPushed returns the reason that the plan of an executed query gives for its root.
func whyNotPushed(t *testing.T, e *Engine, f fleet, r Request) (plan.Pushed, string) {
	r.Measure = true
	x, err := e.Explain(t.Context(), f, r)
	if err != nil {
		t.Fatal(err)
	}
	return x.Plan.Root.Pushed, x.Plan.Root.NotPushed
}

func TestLocalPartsFallBack(t *testing.T) {
	e := New(Options{})
	f := podFleet(t, Pods(12, true), e)
	for _, c := range []struct {
		text, why string
		repeated  int
	}{
		{`max by (namespace, pod) (host)`, "lacks a label", 4},
		{`1 - avg without (container) (host)`, "names no label", 0},
		{`1 - sum without (container) (memory{pod!=""})`, "", 0},
		{`sum(memory)`, "", 0},
		{`sum(memory and on (pod) pod_info)`, "its operands", 0},
		{`host + host`, "", 0},
		{`host unless on (namespace, pod) pod_info`, "", 0},
		{`label_replace(memory, "pod", "x$1", "pod", "(.*)")`, "do not keep the label pod", 0},
		{`memory and on (namespace) pod_info`, "do not keep the label pod", 0},
		{`memory * on (namespace, pod) group_left (node) pod_info`, "", 4},
		{`limitk(9, memory * on (namespace, pod) group_left (node) pod_info)`, "limitk", 4},
		{`(memory > 9) * on (namespace, pod) group_left () owner`, "duplicates", 8},
	} {
		r := minutes(c.text, podSteps)
		did := expectSame(t, e, f, r)
		if _, why := whyNotPushed(t, e, f, r); did.Discarded != c.repeated || !strings.Contains(why, c.why) || c.why == "" && why != "" {
			t.Errorf("%s: %d repeated plans, not pushed because %q", c.text, did.Discarded, why)
		}
	}
	for container := range 4 { // The shard of the two owners has no series of the left side in some of these.
		text := `memory{container="` + strconv.Itoa(container) + `"} * on (namespace, pod) group_left () owner`
		expectSame(t, e, f, minutes(text, podSteps))
	}
	for pod := range 6 { // Both sides have the same info, but only some shards have the right side.
		expectSame(t, e, f, minutes(`rate(memory[5m]) + rate(memory{pod="`+strconv.Itoa(pod)+`"}[4m])`, podSteps))
	}
	for _, limit := range []int{2, 3, 23, 24} { // Each selector has the limit for itself.
		expectSame(t, New(Options{SeriesMax: int64(limit)}), f, minutes(`sum(memory + requested)`, podSteps))
		expectSame(t, New(Options{SeriesMax: int64(limit)}), f, minutes(`memory{container="1"} or memory{container="2"}`, podSteps))
	}
}

func TestHistogramsThatDependOnTheOrderFallBack(t *testing.T) {
	e := New(Options{})
	for name, change := range map[string]func(*worldSample){
		"a float":        func(s *worldSample) { s.float = nil },
		"a zero bucket":  func(s *worldSample) { s.float.ZeroThreshold = 1.5 },
		"a negative sum": func(s *worldSample) { s.float.Sum = -1e9 },
		"custom bounds": func(s *worldSample) {
			s.float.Schema, s.float.CustomValues = histogram.CustomBucketsSchema, []float64{1, 2, 3, 4}
		},
	} {
		w := Pods(12, false)
		w.series = slices.DeleteFunc(w.series, func(s *worldSeries) bool { return s.samples[0].float == nil })
		for i := range podSteps {
			change(&w.series[5].samples[i])
		}
		if did := expectSame(t, e, podFleet(t, w, e), minutes(`avg(latency)`, podSteps)); did.Discarded != 4 {
			t.Errorf("with %s: %+v", name, did)
		}
	}
}

func TestBucketsInsideTheZeroBucketOverShards(t *testing.T) {
	e, w := New(Options{}), Pods(24, false)
	w.series = slices.DeleteFunc(w.series, func(s *worldSeries) bool { return s.samples[0].float == nil })
	for _, s := range w.series {
		for _, sample := range s.samples {
			sample.float.ZeroThreshold = 1.5
		}
	}
	f := podFleet(t, w, e)
	expectSame(t, e, f, minutes(`sum(latency)`, podSteps))
	expectSame(t, e, f, minutes(`sum(rate(latency[5m]))`, podSteps))
}
