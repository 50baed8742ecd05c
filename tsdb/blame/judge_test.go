package blame

import (
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// testLimit holds about 35,000 series, and 3,500 new ones are enough for a blame.
const testLimit = 32 << 20

// testNode is a judge with an index and a clock. Its epochs end early unless it is roomy.
type testNode struct {
	*Judge
	Node
	t         *testing.T
	space     Space
	now       time.Time
	pairs     map[string]int
	next      int
	request   Request
	roomy     bool
	hasLimits bool
}

func newTestNode(t *testing.T) *testNode {
	n := &testNode{t: t, now: time.Unix(1_800_000_000, 0), pairs: map[string]int{}}
	n.Judge = New(slog.New(slog.DiscardHandler), func(series.TenantID) bool { return n.hasLimits })
	n.Node = Node{Limit: testLimit, Width: day, Space: func() Space { return n.space }}
	n.pass(0)
	return n
}

func (n *testNode) SeriesWith(pair series.Labels) int { return n.pairs[string(pair)] }

func (n *testNode) pass(d time.Duration) {
	n.now = n.now.Add(d)
	n.EndedEarly = n.now
	if n.roomy {
		n.EndedEarly = time.Time{}
	}
	n.request.Now = n.now
	n.Review(n.now, n.Node)
}

// shape makes the series of a load.
type shape func(i int) labels.Labels

// send offers new series in ten steps over a time, and returns how many were refused.
func (n *testNode) send(load shape, count int, over time.Duration) (refused int) {
	for range 10 {
		for range count / 10 {
			ls := series.AppendLabels(nil, load(n.next))
			n.next++
			if !n.Admit(n.request, ls, n, new(Culprit)) {
				refused++
				continue
			}
			n.Count(n.request, ls, n)
			for len(ls) > 0 {
				_, _, rest, _ := ls.CutPair()
				n.pairs[string(ls[:len(ls)-len(rest)])]++
				ls = rest
			}
		}
		n.pass(over / 10)
	}
	return refused
}

func (n *testNode) mustStore(load shape, count int, over time.Duration) {
	n.t.Helper()
	if refused := n.send(load, count, over); refused > 0 {
		n.t.Fatalf("%d of %d series like %s are refused; culprits: %v", refused, count, load(0), n.Culprits())
	}
}

func (n *testNode) mustRefuse(load shape) {
	n.t.Helper()
	if refused := n.send(load, 1000, 0); refused < 950 {
		n.t.Fatalf("%d of 1000 series like %s are refused; culprits: %v", refused, load(0), n.Culprits())
	}
}

func (n *testNode) mustBlame(want ...string) {
	n.t.Helper()
	var got []string
	for _, c := range n.Culprits() {
		got = append(got, c.String())
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		n.t.Fatalf("culprits are %q, want %q", got, want)
	}
}

func ofAPI(name string, more ...string) labels.Labels {
	return labels.FromStrings(append(more, "__name__", name, "job", "api", "instance", "api-1")...)
}

func pathsOf(name string) shape {
	return func(i int) labels.Labels { return ofAPI(name, "path", fmt.Sprintf("/users/%091d", i)) }
}

func inJob(load shape, job func(i int) string) shape {
	return func(i int) labels.Labels { return labels.NewBuilder(load(i)).Set("job", job(i)).Labels() }
}

var paths = pathsOf("requests_total")

const pathsCulprit = `label "path" of metric "requests_total" of job "api"`

func names(i int) labels.Labels { return ofAPI(fmt.Sprintf("app_user_%d_logins", 1_000_000+i)) }

func threeHistograms(i int) labels.Labels {
	name, path := []string{"in", "out", "time"}[i/14%3], strconv.Itoa(i/42)
	if part := i % 14; part < 2 {
		return ofAPI(name+familySuffixes[1+part], "path", path)
	}
	return ofAPI(name+"_bucket", "path", path, "le", strconv.Itoa(i%14))
}

// pods have 200 series each, of which one histogram has 160.
func pods(i int) labels.Labels {
	pod := strconv.Itoa(i / 200)
	target := []string{"job", "api", "instance", "10.0." + pod, "pod", "api-" + pod, "id", "/kubepods/" + pod}
	if i %= 200; i < 160 {
		return labels.FromStrings(append(target, "__name__", "time_bucket", "le", strconv.Itoa(i%16), "path", fmt.Sprint("/v", i/16))...)
	}
	return labels.FromStrings(append(target, "__name__", fmt.Sprint("go_", i))...)
}

var floods = map[string]struct {
	load shape
	want []string
}{
	"paths": {paths, []string{pathsCulprit}},
	"growing values": {func(i int) labels.Labels {
		return ofAPI("requests_total", "path", strings.Repeat("x", i/10)+strconv.Itoa(i))
	}, []string{pathsCulprit}},
	"names": {names, []string{`label "__name__" of metrics "app_user_*" of job "api"`}},
	"three histograms": {threeHistograms, []string{
		`label "path" of metric "in" of job "api"`, `label "path" of metric "out" of job "api"`, `label "path" of metric "time" of job "api"`,
	}},
	"ten metrics": {func(i int) labels.Labels {
		return ofAPI(fmt.Sprint("m", i%10), "user.id", strconv.Itoa(i/10))
	}, []string{`label "user.id" of job "api"`}},
	"label names": {func(i int) labels.Labels { return ofAPI("m", fmt.Sprint("l", i), "1") }, []string{`metric "m" of job "api"`}},
	"instances": {func(i int) labels.Labels {
		return labels.FromStrings("__name__", "m", "instance", strconv.Itoa(i))
	}, []string{`label "instance" of metric "m"`}},
	"five jobs": {inJob(paths, func(i int) string { return strconv.Itoa(i % 5) }), []string{`label "path" of metric "requests_total"`}},
}

func TestAFloodIsNamedRefusedAndForgiven(t *testing.T) {
	for name, flood := range floods {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t)
			n.mustStore(pods, 2000, time.Minute)
			n.mustStore(flood.load, 10_000, 5*time.Minute)
			n.mustBlame(flood.want...)

			n.Waited = waitedMax
			n.pass(time.Second)
			n.mustRefuse(flood.load)
			n.mustStore(pods, 2000, time.Minute)
			for i := range 42 {
				if kept(t, n.Culprits(), flood.load(100_000+i)) {
					t.Fatalf("the rules keep %s", flood.load(100_000+i))
				}
			}
			if !kept(t, n.Culprits(), pods(199)) {
				t.Errorf("the rules drop %s", pods(199))
			}

			n.pass(quietTime - 2*time.Minute)
			n.mustBlame(flood.want...)
			n.pass(time.Minute)
			n.mustStore(flood.load, 100, time.Minute)
			n.mustBlame()
		})
	}
}

func TestOrdinaryAndExemptLoadsAreNeverBlamed(t *testing.T) {
	for name, load := range map[string]shape{
		"pod by pod":       pods,
		"metric by metric": func(i int) labels.Labels { return pods(i%100*200 + i/100) },
		"shuffled":         func(i int) labels.Labels { return pods(i * 7919 % 20_000) },
		"kube-state-metrics": func(i int) labels.Labels {
			return ofAPI(fmt.Sprint("kube_pod_", i/800), "pod", strconv.Itoa(i%800), "uid", strconv.Itoa(i%800))
		},
		"alerts":  pathsOf("ALERTS_FOR_STATE"),
		"up":      pathsOf("up"),
		"scrapes": pathsOf("scrape_duration_seconds"),
		"varve":   inJob(paths, func(int) string { return "varve" }),
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t)
			n.Waited = time.Minute
			n.Weight = testLimit
			n.space.FreeKnown = true
			n.mustStore(load, 20_000, time.Minute)
			n.mustBlame()
		})
	}
}

func TestALargeMetricIsNotBlamedForItsSize(t *testing.T) {
	n := newTestNode(t)
	n.roomy = true
	n.mustStore(pathsOf("large"), 10_000, time.Minute)
	n.pass(2 * time.Minute)
	n.mustStore(paths, 5000, 10*time.Second)
	n.mustBlame()
	n.Weight = testLimit * 56 / 100
	n.Waited = waitedMax
	n.mustStore(pathsOf("large"), 300, 10*time.Second)
	n.pass(time.Minute)
	n.mustStore(pathsOf("large"), 100, 2*time.Minute)
	n.mustBlame(pathsCulprit)
}

func TestASmallFloodIsNotBlamed(t *testing.T) {
	n := newTestNode(t)
	n.Waited = time.Minute
	n.mustStore(paths, 6000, time.Hour)
	n.mustBlame()
}

func TestHarms(t *testing.T) {
	const gb = 1e9 // The flood takes 1.2 a day.
	for name, c := range map[string]struct {
		space  Space
		waited time.Duration
		want   Harm
	}{
		"short waits":           {waited: 9 * time.Second},
		"long waits":            {waited: 10 * time.Second, want: HarmWaits},
		"large disk":            {space: Space{Free: 2 * gb, FreeKnown: true}},
		"small disk":            {space: Space{Free: gb / 2, FreeKnown: true}, want: HarmDisk},
		"far below the size":    {space: Space{SizeMax: 4 * gb, Size: 2 * gb}},
		"near the size":         {space: Space{SizeMax: 4 * gb, Size: 3.5 * gb}, want: HarmRetention},
		"little of a full size": {space: Space{SizeMax: 100 * gb, Size: 100 * gb}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t)
			n.space = c.space
			n.Waited = c.waited
			refused := n.send(paths, 12_000, 4*time.Minute)
			n.mustBlame(pathsCulprit)
			if got := n.Culprits()[0]; got.Harm != c.want || got.Refused() != (c.want != "") || got.Refusals != uint64(refused) {
				t.Fatalf("%d refused, and the culprit is %#v; want the harm %q", refused, got, c.want)
			}
		})
	}
	for perSecond, want := range map[float64]Harm{49_000: "", 50_000: HarmNumbers} {
		if got := (pace{series: perSecond}).harm(Space{}, day, day); got != want {
			t.Errorf("%v series a second do the harm %q, want %q", perSecond, got, want)
		}
	}
}

func TestABurstIsNoPaceOfADay(t *testing.T) {
	n := newTestNode(t)
	n.space = Space{Free: 1e8, FreeKnown: true, SizeMax: 1e9, Size: 1e9}
	n.mustStore(paths, 10_000, 30*time.Second)
	n.mustStore(paths, 100, 5*time.Minute)
}

func TestALastingFloodMayNotFillTheDiskOfALargeNode(t *testing.T) {
	n := newTestNode(t)
	n.roomy = true
	n.space = Space{Free: 1e8, FreeKnown: true}
	n.mustStore(paths, 4000, 3*time.Minute)
	n.mustBlame()
	n.send(paths, 6000, 5*time.Minute)
	n.Weight = testLimit
	n.pass(0)
	n.mustRefuse(paths)

	n.space.Free = 1e11
	n.pass(time.Second)
	n.mustStore(paths, 1000, time.Minute)
}

func refusingNode(t *testing.T, load shape) *testNode {
	n := newTestNode(t)
	n.mustStore(load, 10_000, time.Minute)
	n.Waited = waitedMax
	n.pass(time.Second)
	n.mustRefuse(load)
	return n
}

func TestAllowance(t *testing.T) {
	n := refusingNode(t, paths)
	n.Waited = 0
	n.pass(time.Minute)
	want := testLimit / 100 / examine(series.AppendLabels(nil, paths(-1)), n).weight
	for range 3 {
		if got := 5000 - n.send(paths, 5000, quietTime); got < want-5 || got > want+5 {
			t.Fatalf("%d series came in ten minutes, want %d", got, want)
		}
	}
	n.Weight = testLimit * 56 / 100
	n.pass(time.Second)
	if got := 1000 - n.send(paths, 1000, quietTime); got > 0 {
		t.Fatalf("%d series came while memory was short", got)
	}
}

func TestOnlyTheCulpritIsRefused(t *testing.T) {
	n := refusingNode(t, paths)
	n.mustStore(inJob(paths, func(int) string { return "shop" }), 100, 0)
	n.mustStore(pathsOf("other"), 100, 0)
	n.request.Tenant = 7
	n.mustStore(paths, 100, 0)
	n.request.Tenant = 0
	n.mustRefuse(paths)

	n.hasLimits = true
	n.pass(time.Second)
	n.mustStore(paths, 5000, time.Minute)
	n.mustBlame()
}

func TestARefusedCulpritHidesNoOther(t *testing.T) {
	n := refusingNode(t, names)
	n.request.Tenant = 7
	n.send(paths, 4000, 10*time.Second)
	n.mustRefuse(paths)
	if got := n.Culprits(); len(got) != 2 || got[1].Tenant != 7 {
		t.Fatalf("culprits are %#v", got)
	}
}

func TestARuleIsRefusedOnlyIfItExplodes(t *testing.T) {
	n := refusingNode(t, names)
	n.request.OfRule = true
	n.mustStore(names, 100, 0)
	n.send(pathsOf("path:requests:rate5m"), 5000, 10*time.Second)
	n.mustRefuse(pathsOf("path:requests:rate5m"))
}

func TestARefusalAllocatesNothing(t *testing.T) {
	load := pathsOf(strings.Repeat("long_", 10))
	n := refusingNode(t, load)
	ls := series.AppendLabels(nil, load(-1))
	var c Culprit
	if got := testing.AllocsPerRun(100, func() { n.Admit(n.request, ls, n, &c) }); got > 0 || !c.Refused() {
		t.Fatalf("%v allocations for %#v", got, c)
	}
}
