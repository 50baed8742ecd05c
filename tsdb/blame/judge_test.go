//test:unraced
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
	t           *testing.T
	space       int64
	now         time.Time
	pairs       map[string]int
	next        int
	request     Request
	roomy       bool
	hasLimits   bool
	seriesBytes int64 // what a stored series really takes on disk
}

func newTestNode(t *testing.T) *testNode {
	n := &testNode{t: t, now: time.Unix(1_800_000_000, 0), pairs: map[string]int{}}
	n.Judge = New(slog.New(slog.DiscardHandler), func(series.TenantID) bool { return n.hasLimits })
	n.Node = Node{Limit: testLimit, Free: func() int64 { return n.space }}
	n.pass(0)
	return n
}

func (n *testNode) SeriesWith(pair series.Labels) int { return n.pairs[string(pair)] }

func (n *testNode) pass(d time.Duration) {
	n.now = n.now.Add(d)
	n.Short = !n.roomy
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
			n.space -= n.seriesBytes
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

// outweigh makes the suspects as heavy as the memory, which would take 70,000 series each.
func (n *testNode) outweigh() {
	for _, s := range n.suspects {
		s.stored.weight += testLimit
	}
	n.pass(time.Second)
}

// sweep empties the index, and has the next load begin with its first series again.
func (n *testNode) sweep() {
	clear(n.pairs)
	n.next = 0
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
			n.mustStore(flood.load, 15_000, 5*time.Minute)
			n.mustBlame(flood.want...)

			n.Waited = waitedMax
			n.outweigh()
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

			n.Waited = 0
			n.send(flood.load, 3000, refusalTime) // Its sender does not give up.
			n.mustStore(flood.load, 3000, time.Minute)
			n.mustBlame(flood.want...)
			n.Waited = waitedMax
			n.pass(time.Second)
			n.mustRefuse(flood.load)

			n.send(flood.load, 0, quietTime+2*time.Minute)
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
			n.space, n.seriesBytes = 2e6, 100
			n.mustStore(load, 20_000, time.Minute)
			n.mustBlame()
		})
	}
}

func TestALargeMetricIsNotBlamedForItsSize(t *testing.T) {
	n := newTestNode(t)
	n.roomy = true
	n.mustStore(pathsOf("large"), 10_000, time.Minute)
	n.send(paths, 0, 3*time.Minute)
	n.mustStore(paths, 5000, 10*time.Second)
	n.mustBlame()
	n.roomy = false
	n.Waited = waitedMax
	n.mustStore(pathsOf("large"), 30, 10*time.Second)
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
	for name, c := range map[string]struct {
		series      int
		seriesBytes int64
		space       int64
		waited      time.Duration
		want        Harm
	}{
		"short waits":               {series: 80_000, waited: 9 * time.Second},
		"long waits":                {series: 80_000, waited: 10 * time.Second, want: HarmWaits},
		"waits of a first load":     {series: 50_000, waited: time.Minute},
		"a quarter of the disk":     {20_000, 100, 8e6, 0, ""},
		"half of the disk":          {20_000, 100, 4e6, 0, HarmDisk},
		"labels that compress well": {20_000, 10, 1e6, 0, ""},
		"others fill the disk":      {20_000, 10_000, 2.1e8, 0, ""},
		"the disk is full anyway":   {20_000, 100, 0, 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t)
			n.space, n.seriesBytes, n.Waited = c.space, c.seriesBytes, c.waited
			refused := n.send(paths, c.series, 4*time.Minute)
			n.mustBlame(pathsCulprit)
			if got := n.Culprits()[0]; got.Harm != c.want || got.Refused() != (c.want != "") || got.Refusals != uint64(refused) {
				t.Fatalf("%d refused, and the culprit is %#v; want the harm %q", refused, got, c.want)
			}
		})
	}
	for count, want := range map[float64]Harm{2.1e9: "", 2.2e9: HarmNumbers} {
		if got := (account{stored: amount{series: count}}).harm(Node{}); got != want {
			t.Errorf("%v series do the harm %q, want %q", count, got, want)
		}
	}
}

func TestABurstIsNoPaceOfADay(t *testing.T) {
	n := newTestNode(t)
	n.space, n.seriesBytes = 1e7, 100
	n.mustStore(paths, 10_000, 30*time.Second)
	n.mustStore(paths, 100, 5*time.Minute)
}

func TestALastingFloodMayNotFillTheDiskOfALargeNode(t *testing.T) {
	n := newTestNode(t)
	n.Limit, n.roomy = 64<<30, true
	n.space, n.seriesBytes = 2e7, 100
	n.pass(0)
	n.mustStore(paths, 85_000, time.Minute)
	n.mustBlame(pathsCulprit)
	if got := n.Growth(); got < 4e4 || got > 15e4 {
		t.Errorf("the flood takes %.0f bytes a second", got)
	}
	n.send(paths, 30_000, time.Minute)
	n.mustRefuse(paths)

	n.space = 1e11
	n.pass(refusalTime)
	n.mustStore(paths, 1000, time.Minute)
}

func TestAFixedSetIsChargedOnce(t *testing.T) {
	for _, pause := range []time.Duration{0, time.Hour, 24 * time.Hour} {
		n := newTestNode(t)
		n.space, n.seriesBytes = 5.1e6, 100
		for range 5 { // They fill the disk.
			n.sweep()
			n.mustStore(paths, 10_000, 15*time.Minute)
			n.pass(pause)
		}
		n.mustBlame()
	}
}

func TestImportedSeriesAreNotNewWhenTheyGoLive(t *testing.T) {
	n := newTestNode(t)
	n.space, n.seriesBytes = 2.1e6, 100
	for _, n.request.History = range []bool{true, false} {
		n.sweep()
		n.mustStore(paths, 10_000, time.Minute)
		n.mustBlame()
	}
}

func TestAFixedSetThatHasDoneHarmIsSoonStoredWhole(t *testing.T) {
	n := newTestNode(t)
	n.space, n.seriesBytes = 1.2e6, 100
	for cycle, refused := range []bool{true, true, false, false} {
		n.sweep()
		if got := n.send(paths, 10_000, 15*time.Minute); got > 0 != refused {
			t.Errorf("%d series are refused in cycle %d", got, cycle)
		}
	}
}

func TestOnlyBytesThatDoHarmCountBeyondADay(t *testing.T) {
	for spare, refused := range map[int64]bool{1.2e6: true, 8e6: false} {
		n := newTestNode(t)
		n.space, n.seriesBytes = spare, 100
		n.send(paths, 10_000, time.Minute)
		for day := range 3 {
			n.suspects[0].from = n.now.Add(-accountTime)
			if got := n.send(paths, 10_000, 10*time.Minute); refused && got < 10_000 || !refused && got > 0 {
				t.Errorf("with %d bytes to spare, %d series are refused on day %d", spare, got, day)
			}
		}
	}
}

func refusingNode(t *testing.T, load shape) *testNode {
	n := newTestNode(t)
	n.mustStore(load, 10_000, time.Minute)
	n.Waited = waitedMax
	n.outweigh()
	n.mustRefuse(load)
	return n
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
	n.outweigh()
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
	n.outweigh()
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
