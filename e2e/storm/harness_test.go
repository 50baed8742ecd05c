//go:build e2e

package storm

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

// patience is how long the storm waits for what a busy machine may do slowly.
const patience = 90 * time.Second

// storm is a cluster, its load, and the record of what has happened.
type storm struct {
	t      *testing.T
	seed   int
	dice   *rand.Rand // of the test's goroutine
	began  time.Time
	folder string // logs and settings; kept after a failure
	host   string // the address at which nodes reach the test
	nodes  []*node
	far    []*node // the single node of the other region, if there is one
	load   *load
	stalls *stalls
	// suffered counts the faults by name; pauses has the longest pause of each time.
	suffered map[string]int
	founded  time.Time // when a single node had become the cluster
	pauses   map[string][]time.Duration
	excused  int // pauses and failures that a stall of the machine explains
	// refusing says that ready nodes may refuse requests, as all disks are full or another shard is away.
	refusing atomic.Bool
	// shardAlerts counts the notifications that a shard has no majority.
	shardAlerts atomic.Int64
	// crashLoop says that the storm has killed one node so often that this has to page.
	crashLoop atomic.Bool
	// sharded says that there are nodes for a second shard, and aimsAtSecond that it gets the faults.
	sharded, aimsAtSecond bool
	short                 bool         // the form that CI runs on any machine: only a hang is too slow
	untimed               bool         // the load is light, and pauses are not judged
	fired                 atomic.Int64 // alerts that were notified
	backups               string       // the folder to which all shards back up

	mu       sync.Mutex
	timeline []string
	failures map[string]int // by format
}

// newStorm prepares nodes that are not started yet.
func newStorm(t *testing.T, seed int) *storm {
	seed = processtest.Number(t, "VARVE_SEED", seed)
	s := &storm{
		t: t, seed: seed, dice: rand.New(rand.NewPCG(uint64(seed), 0)), began: time.Now(), host: "127.0.0.1",
		suffered: map[string]int{}, pauses: map[string][]time.Duration{}, failures: map[string]int{},
	}
	var err error
	s.folder, err = os.MkdirTemp("", "varve-storm-")
	s.must(err)
	t.Logf("VARVE_SEED=%d, logs in %s", seed, s.folder)
	t.Cleanup(s.report)
	s.stalls = watchStalls(t)
	many := processtest.Number(t, "VARVE_STORM_NODES", 3)
	if many < 3 {
		t.Fatal("a storm needs three nodes or more")
	}
	if isolated {
		s.makeSwitch()
	}
	for _, n := range processtest.NewCluster(t, many).Nodes {
		s.addNode(n)
	}
	return s
}

func (s *storm) addNode(server *processtest.Node) *node {
	n := s.newNode(server)
	n.index = len(s.nodes)
	if isolated {
		s.plugIn(n)
	}
	s.nodes = append(s.nodes, n)
	return n
}

func (s *storm) save(name, text string) {
	s.must(os.WriteFile(filepath.Join(s.folder, name), []byte(text), 0o600))
}

// notef adds a line to the timeline. Its time has the notation of the nodes' logs.
func (s *storm) notef(format string, args ...any) {
	line := fmt.Sprintf("%s %6.1fs  %s", clock(time.Now()), time.Since(s.began).Seconds(), fmt.Sprintf(format, args...))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.timeline = append(s.timeline, line)
	if testing.Verbose() {
		s.t.Log(line)
	}
}

func clock(at time.Time) string { return at.UTC().Format("15:04:05.000") }

// failf fails the test and lets the storm go on. Any goroutine may call it.
func (s *storm) failf(format string, args ...any) {
	const shownMax = 20
	s.t.Fail()
	s.mu.Lock()
	s.failures[format]++
	shown := s.failures[format] <= shownMax
	s.mu.Unlock()
	if shown {
		s.notef("FAILED: "+format, args...)
	}
}

func (s *storm) fatalf(format string, args ...any) {
	s.notef("FAILED: "+format, args...)
	s.t.FailNow()
}

func (s *storm) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// try repeats an attempt until it succeeds, or until the limit has passed on a machine that
// did not stall. It returns the last error.
func (s *storm) try(limit time.Duration, attempt func() error) error {
	began := time.Now()
	for wait := 20 * time.Millisecond; ; wait = min(wait*3/2, 250*time.Millisecond) {
		s.supervise()
		asked := time.Now()
		err := attempt()
		if err == nil || isWrong(err) || asked.Sub(began)-s.stalls.total(began, asked) > limit || asked.Sub(began) > limit+patience {
			return err
		}
		time.Sleep(wait)
	}
}

// expect fails the test unless an attempt succeeds within the limit.
func (s *storm) expect(what string, limit time.Duration, attempt func() error) {
	if s.short {
		limit = max(limit, patience)
	}
	if err := s.try(limit, attempt); err != nil {
		s.failf("expected within %v that %s: %v", limit, what, err)
	}
}

// await ends the test unless an attempt succeeds in the end.
func (s *storm) await(what string, attempt func() error) {
	if err := s.try(patience, attempt); err != nil {
		s.fatalf("waited in vain until %s: %v", what, err)
	}
}

// report prints the figures of the run. After a failure it prints the timeline and keeps the logs.
func (s *storm) report() {
	var names []string
	for name := range s.suffered {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		line := fmt.Sprintf("%3d times: %s", s.suffered[name], name)
		if p := slices.Sorted(slices.Values(s.pauses[name])); len(p) > 0 {
			line += fmt.Sprintf("; pause: median %v, longest %v", rounded(p[len(p)/2]), rounded(p[len(p)-1]))
		}
		s.t.Log(line)
	}
	s.t.Logf("the machine stalled for %v of %v, which excused %d pauses or failed requests",
		rounded(s.stalls.total(s.began, time.Now())), rounded(time.Since(s.began)), s.excused)
	if !s.t.Failed() && os.Getenv("VARVE_STORM_KEEP") == "" {
		s.must(os.RemoveAll(s.folder))
		return
	}
	timeline := strings.Join(s.timeline, "\n") + "\n"
	s.save("timeline", timeline)
	if !testing.Verbose() {
		s.t.Log("\n" + timeline)
	}
	s.t.Logf("VARVE_SEED=%d repeats the faults; the timeline and the nodes' logs are in %s", s.seed, s.folder)
}

func rounded(d time.Duration) time.Duration { return d.Round(10 * time.Millisecond) }
