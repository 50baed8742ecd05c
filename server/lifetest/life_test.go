//test:unraced
package lifetest

import (
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/wire/wiretest"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/server/offline"
)

// fixedSeeds take every kind of step between them.
var fixedSeeds = []uint64{1, 19, 490, 511}

const stepsPerLife = 30

//test:slow
func TestLife(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // the heap is small, and collecting it took a third of the time
	list, fixed := seedsToLive(t)
	seen := map[string]int{}
	for _, seed := range list {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inBubble(t, seed, func(t *testing.T) { newLife(t, seed, seen).live() })
		})
	}
	for _, what := range slices.Sorted(maps.Keys(seen)) {
		t.Logf("%8d %s", seen[what], what)
	}
	for _, s := range steps {
		if fixed && !t.Failed() && seen["step: "+s.name] == 0 {
			t.Errorf("no fixed seed takes the step %q", s.name)
		}
	}
}

func inBubble(t *testing.T, seed uint64, f func(*testing.T)) {
	// The first response starts a goroutine that never ends. It must not belong to a bubble.
	new(fasthttp.ResponseHeader).Header()
	// Two collections empty the pools, which hold timers and channels of the last bubble.
	runtime.GC()
	runtime.GC()
	seeds.SetGlobal(t, seed)
	bubble.Test(t, f)
}

// seedCount is 0 unless the environment asks for consecutive seeds.
func seedCount(t testing.TB) int { return seeds.Count(t, "VARVE_LIFE_SEEDS", 0, 1000) }

func seedsToLive(t *testing.T) (list []uint64, fixed bool) {
	first, count := uint64(1), seedCount(t)
	if os.Getenv("VARVE_SEED") == "" && count == 0 {
		return fixedSeeds, true
	}
	if os.Getenv("VARVE_SEED") != "" {
		first = seeds.Of(t)
	}
	for i := range uint64(max(count, 1)) {
		list = append(list, first+i)
	}
	return list, false
}

// life is one database, from its first start on.
type life struct {
	t      *testing.T
	seed   uint64
	dice   dice
	model  *model
	engine *promql.Engine
	story  []string       // the steps so far
	seen   map[string]int // what all lives did and compared

	tenants    []string
	lookback   int64
	mayCluster bool

	born      int64
	ahead     atomic.Int64 // what the wall clock has gained on the bubble's
	network   *wiretest.Network
	transport *http.Transport
	nodes     []*node
	log       logLines

	backups  []backedUp
	archives []archive
}

func newLife(t *testing.T, seed uint64, seen map[string]int) *life {
	d := dice{rand.New(rand.NewPCG(seed, 0))}
	l := &life{t: t, seed: seed, dice: d, seen: seen, network: wiretest.New(seed)}
	l.tenants = []string{"anonymous", "team"}[:1+d.IntN(2)]
	l.lookback = pick(d, 5*minute, 5*minute, 3*hour)
	l.mayCluster = d.chance(8)
	l.model = newModel(l.tenants, d.chance(30))
	l.model.grace = pick(d, day, day, day, 0, 3*hour, 5*day)
	l.model.doubted = d.chance(10)
	return l
}

// begin starts an empty node, and writes some days.
func (l *life) begin(draw func() settings) {
	time.Sleep(time.Until(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)))
	sleep(l.dice.Int64N(40 * day))
	l.born = l.now()
	l.connect()
	l.nodes = []*node{l.newNode(1, settings{})}
	first := l.valid(draw)
	l.nodes[0].settings, l.model.settings = first, first
	l.tell("start with grace %s, lookback %s, clock in doubt %t, %s", duration(l.model.grace), duration(l.lookback), l.model.doubted, first)
	l.start()
	l.model.age(l.now())
	if !l.model.doubted {
		l.vouchForClock()
	}
	l.writeHistory()
	l.model.age(l.now())
}

func (l *life) end() {
	l.stop(l.nodes...)
	time.Sleep(time.Hour) // fasthttp's workers end
}

func (l *life) live() {
	defer l.end()
	l.begin(func() settings { return l.dice.firstSettings(l.tenants) })
	for range stepsPerLife {
		s := l.nextStep()
		l.seen["step: "+s.name]++
		s.run(l)
		quiet()
		l.model.age(l.now())
		l.check()
	}
	l.stop(l.nodes...)
	var report strings.Builder
	if err := (offline.Inspection{Path: l.anyNode().folder, Out: &report, Progress: io.Discard}).Run(l.t.Context()); err != nil {
		l.fail("varve check: %v\n%s", err, &report)
	}
	if strings.Contains(l.log.String(), "month written") {
		l.seen["lives with month copies"]++
	}
	l.seen["days lived"] += int((l.now() - l.born) / day)
}

// lifeMax bounds the age of a database.
const lifeMax = 6 * 365 * day

// vouchForClock writes a sample into each coming year, as a tenant of its own. Retention
// distrusts a clock that is far ahead of the newest partition, as it is after each long stop.
func (l *life) vouchForClock() {
	var times []int64
	for t := l.born + 330*day; t < l.born+lifeMax+400*day; t += 330 * day {
		times = append(times, t)
	}
	witness := *l.model.series[0]
	witness.tenant = "witness"
	l.demand(l.nodes[0], writeRequest(&witness, times))
	l.admin(l.nodes[0], "tsdb/flush")
}

// check reads in every way, from any node.
func (l *life) check() {
	l.engine = newEngine(l.lookback) // the metrics of an old one would tick through each long stop
	for _, tenant := range l.tenants {
		l.checkQuery(l.census(tenant))
	}
	for range 6 {
		l.checkQuery(l.drawQuery())
	}
	l.checkExport(l.drawRead())
	l.checkRemoteRead(l.drawRead())
	l.checkListings(l.drawRead())
	l.checkFederation()
	l.checkBackfill()
	if line := l.log.firstError(); line != "" {
		l.fail("the log has an error: %s", line)
	}
}

// valid draws settings until the server takes them. It refuses policies that none can reach.
func (l *life) valid(draw func() settings) settings {
	for tries := 1; ; tries++ {
		s := draw()
		_, err := l.load(l.nodes[0], s)
		if err == nil {
			return s
		}
		if tries == 30 {
			l.fail("30 settings in a row were refused: %v", err)
		}
	}
}

func (l *life) clock() time.Time {
	return time.Now().Add(time.Duration(l.ahead.Load()) * time.Millisecond)
}

func (l *life) now() int64 { return l.clock().UnixMilli() }

func sleep(ms int64) { time.Sleep(time.Duration(ms) * time.Millisecond) }

// quiet returns when all jobs wait.
func quiet() { synctest.Wait() }

func (l *life) anyNode() *node { return pick(l.dice, l.nodes...) }

// tell adds to the story.
func (l *life) tell(format string, args ...any) {
	line := moment(l.now()) + "  " + strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", "; ")
	l.story = append(l.story, line)
	fmt.Fprintln(&l.log, "STEP", line)
}

func (l *life) must(err error) {
	if err != nil {
		l.fail("%v", err)
	}
}

// fail ends the life. With -v it shows the nodes' log too.
func (l *life) fail(format string, args ...any) {
	if testing.Verbose() && seedCount(l.t) == 0 {
		l.t.Log(l.log.String())
	}
	l.t.Fatalf("VARVE_SEED=%d\n%s\nfirst difference, at %s: %s", l.seed, strings.Join(l.story, "\n"), moment(l.now()), fmt.Sprintf(format, args...))
}
