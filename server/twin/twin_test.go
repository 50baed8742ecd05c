//test:unraced
package twin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/seeds"
)

// The short form is three tours. On one node it takes each kind of step once, in a cluster with a second region
// those of clusterTour, and with two shards those of shardTour. Between them their seeds draw every feature of storage.
const singleTourSeed, clusterTourSeed, shardTourSeed = 1072, 1025, 1026

var shardTour = []string{"a target changes", "a sender of the pair fails", "query"}

var clusterTour = []string{"lose the leader", "lose a follower", "kill", "move a rule", "flush, seal or downsample", "query"}

// stepsInScript is the length of a script for one node. A cluster's is half as long.
const stepsInScript = 24

// childSeed is the variable by which a process is told to run one seed.
const childSeed = "VARVE_TWIN_CHILD"

// TestTwins runs each seed in a process of its own. Libraries keep channels in package variables,
// and a channel belongs to one bubble.
//
//test:slow
func TestTwins(t *testing.T) {
	if text := os.Getenv(childSeed); text != "" {
		runChild(t, text)
		return
	}
	list := chooseSeeds(t)
	for _, seed := range list {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			child := exec.Command(os.Args[0], "-test.run=^TestTwins$", "-test.v", "-test.timeout=20m")
			child.Env = append(os.Environ(), fmt.Sprint(childSeed, "=", seed), "GOMAXPROCS=1")
			output, err := child.CombinedOutput()
			if err != nil {
				t.Fatalf("%v; VARVE_SEED=%d repeats it\n%s", err, seed, output)
			}
			if len(list) == 1 {
				t.Logf("%s", output)
			}
		})
	}
}

func runChild(t *testing.T, seedText string) {
	seed, err := strconv.ParseUint(seedText, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	// The scrape manager looks up the machine's name. It gets no further than the hosts file.
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("this test asks no name server")
	}}
	// The first header starts a goroutine that never ends, which a bubble does not allow.
	new(fasthttp.ResponseHeader).Header()
	// Each node would set the collector's pace for the whole process, unless the collector is off.
	debug.SetGCPercent(-1)
	debug.SetMemoryLimit(300 << 20)
	dir := t.TempDir()
	t.Chdir(dir)
	seeds.SetGlobal(t, seed)
	bubble.Test(t, func(t *testing.T) { runSeed(t, seed, dir) })
}

func chooseSeeds(t *testing.T) (list []uint64) {
	first, count := uint64(1), seeds.Count(t, "VARVE_TWIN_SEEDS", 0, 300)
	given := os.Getenv("VARVE_SEED") != ""
	if !given && count == 0 {
		return []uint64{singleTourSeed, clusterTourSeed, shardTourSeed}
	}
	if given {
		first = seeds.Of(t)
	}
	for i := range uint64(max(count, 1)) {
		list = append(list, first+i)
	}
	return list
}

// twins are the two sides of one seed, and the world that they share.
type twins struct {
	t    *testing.T
	seed uint64
	// random draws the script, and noise the values of samples.
	random, noise *rand.Rand
	settings      drawn
	files         files
	plant         plant
	pair          pair
	script        []string

	varve        *varve
	prometheus   *prometheus
	alertmanager *alertmanager
	amended      *amendments

	groupsMade, requests int
	// began is the time of the oldest sample, and compared that of the last comparison of samples.
	began, compared time.Time
}

func runSeed(t *testing.T, seed uint64, dir string) {
	w := &twins{
		t: t, seed: seed, random: rand.New(rand.NewPCG(seed, 1)), noise: rand.New(rand.NewPCG(seed, 2)),
		settings: drawSettings(seed), files: files{dir: dir},
	}
	if seed == clusterTourSeed || seed == shardTourSeed {
		w.settings.nodes = 3
		w.settings.grows = seed == shardTourSeed
	}
	if slices.Contains([]uint64{singleTourSeed, clusterTourSeed, shardTourSeed}, seed) {
		w.settings.regions = seed == clusterTourSeed
	}
	defer func() { t.Logf("VARVE_SEED=%d: %s%s", seed, w.settings, strings.Join(w.script, "\n")) }()
	w.drawFiles()
	w.writeFiles()
	w.amended = newAmendments(w)
	w.varve, w.prometheus = w.newVarve(), &prometheus{w: w, outside: w.openOutside("prometheus")}
	w.alertmanager = w.newAlertmanager()
	w.prometheus.outside.forward = w.alertmanager.put
	defer w.close()

	w.began, w.compared = time.Now(), time.Now()
	w.note("start")
	w.detail(w.letDaysPass())
	w.pass(4)
	finishDeltas := func() {}
	for _, s := range w.drawScript() {
		if s.oneShard && w.varve.sharded() {
			continue
		}
		for s.ready != nil && !s.ready(w) {
			w.pass(1)
		}
		w.note(s.name)
		w.detail(s.do(w))
		w.pass(pick(w.random, 1, 1, 2, 3, 6))
		w.compare(w.compared.Add(-rewrittenMax))
		finishDeltas()
		finishDeltas = w.beginDeltas()
	}
	w.note("end")
	w.compare(w.began)
}

func (w *twins) drawScript() (script []step) {
	kinds := slices.DeleteFunc(slices.Clone(steps), func(s step) bool { return s.cluster && w.settings.nodes == 1 })
	switch w.seed {
	case singleTourSeed:
		script = kinds
	case clusterTourSeed:
		script = slices.DeleteFunc(kinds, func(s step) bool { return !slices.Contains(clusterTour, s.name) })
	case shardTourSeed:
		script = slices.DeleteFunc(kinds, func(s step) bool { return !slices.Contains(shardTour, s.name) })
	default:
		var weighted []step
		for _, s := range kinds {
			// A seed leaves out some kinds, so that the others meet more often.
			if w.random.IntN(4) > 0 {
				weighted = append(weighted, slices.Repeat([]step{s}, s.weight)...)
			}
		}
		for range stepsInScript / min(w.settings.nodes, 2) {
			script = append(script, pick(w.random, weighted...))
		}
	}
	w.random.Shuffle(len(script), func(i, j int) { script[i], script[j] = script[j], script[i] })
	if w.settings.bursts {
		script = slices.Insert(script, len(script)/2, step{name: "a burst of new series", do: (*twins).burst})
	}
	if w.settings.grows {
		script = slices.Insert(script, len(script)-len(script)/6, step{name: "drain", do: (*twins).drain, ready: noRemoval})
		script = slices.Insert(script, len(script)/6, step{name: "grow", do: (*twins).grow, ready: noRemoval})
	}
	return script
}

// note adds a line to the script.
func (w *twins) note(text string) { w.script = append(w.script, stamp(time.Now())+" > "+text) }

// detail completes the last line of the script.
func (w *twins) detail(text string) {
	if text != "" {
		w.script[len(w.script)-1] += ": " + text
	}
}

func (w *twins) must(err error) {
	if err != nil {
		w.t.Helper()
		w.t.Fatal(err)
	}
}

func (w *twins) logger(name string) *slog.Logger {
	if os.Getenv("VARVE_TWIN_LOG") == "" {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(os.Stderr, nil)).With("side", name)
}

// start starts both sides in this beat.
func (w *twins) start() {
	sleepUntil(startsAt)
	w.varve.outlastRound()
	w.varve.start(slices.Concat(w.varve.nodes, w.varve.far)...)
	w.startReference()
	w.varve.noteMissedRounds()
}

// startReference starts Prometheus and its Alertmanager once a node of Varve evaluates rules.
func (w *twins) startReference() {
	w.varve.roles()
	w.alertmanager.resume()
	w.prometheus.start()
}

func (w *twins) stopReference() {
	w.prometheus.stop()
	w.alertmanager.suspend()
}

// reload has both sides read the files, and compares their answers.
func (w *twins) reload() {
	w.writeFiles()
	want := w.prometheus.reload()
	for _, n := range w.varve.running() {
		status, answer := w.varve.request(n, "POST", "/-/reload", nil)
		if want == nil && status != 200 || want != nil && (status != 500 || len(answer) == 0) {
			w.t.Fatalf("reload: %s answers %d %q, and Prometheus's error is %v", n.name, status, answer, want)
		}
	}
}

func (w *twins) close() {
	w.stopReference()
	w.varve.stop(w.varve.everywhere()...)
	w.varve.outside.server.Close()
	w.prometheus.outside.server.Close()
	sleep(10 * time.Minute) // goroutines of libraries end when they wake
}
