package shardtest

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/cluster/wire/wiretest"
)

// TestAccounts draws a history, a fault and any recipe of the manual, right or wrong for that fault. Each acknowledged
// sample and key must then be there once, and nothing deleted, unless the command has named that loss.
//
// Its parts are in the files accounts*_test.go: the ledger, the steps and faults, the recipes, and the checks.
// VARVE_ACCOUNTS_SEEDS is a count, or a range such as 7-7. A seed fixes the script, but not the order of goroutines.
func TestAccounts(t *testing.T) {
	seeds := accountSeeds(t)
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			if len(seeds) == 1 || os.Getenv(accountSeedsVariable) == "" {
				playSeed(t, seed)
				return
			}
			t.Parallel() // A process runs one cluster at a time.
			verbose := fmt.Sprint("-test.v=", testing.Verbose())
			child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestAccounts$", "-test.timeout=10m", verbose)
			child.Env = append(os.Environ(), "GOMAXPROCS="+fmt.Sprint(1+seed%2), fmt.Sprintf("%s=%d-%d", accountSeedsVariable, seed, seed))
			out, err := child.CombinedOutput()
			if t.Logf("%.20000s", out); err != nil {
				t.Error(err)
			}
		})
	}
}

const accountSeedsVariable = "VARVE_ACCOUNTS_SEEDS"

func accountSeeds(t *testing.T) (seeds []uint64) {
	text := os.Getenv(accountSeedsVariable)
	if text == "" {
		// A shard is given up, a folder is older, shard 1 is restored, two resets meet a cut, a backup lacks a shard, a follower deletes.
		return []uint64{12, 20, 36, 84, 117, 238, 282}
	}
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		from, to = "1", text
	}
	first, errFirst := strconv.ParseUint(from, 10, 32)
	last, errLast := strconv.ParseUint(to, 10, 32)
	if errFirst != nil || errLast != nil || first > last {
		t.Fatalf("%s is %q: write a count such as 300, or a range such as 7-9", accountSeedsVariable, text)
	}
	for seed := first; seed <= last; seed++ {
		seeds = append(seeds, seed)
	}
	return seeds
}

// story is the run of one seed.
type story struct {
	*fleet
	random *rand.Rand
	books  books
	script []string
	// known is the newest map that any node has had.
	known *placement.Map

	place    backup.Location
	backedUp time.Time
	// inBackup are the nodes that were members then.
	inBackup []int
	// older has copies of the nodes' folders.
	older map[int]olderFolder

	// victim is the shard that the fault has hit, and hit are those of its nodes. All had its writes up to struck.
	victim placement.Number
	hit    []int
	struck time.Time
	// severed has the links that are cut, in both directions.
	severed map[[2]int]bool
	// mend undoes the fault and the recipe's preparations, as far as the recipe has left them.
	mend []func()
	// successor is set once a recipe has tried to replace a shard.
	successor *successor
	// kept are folders that a command has given up.
	kept []string
}

// storyMove is a step, a fault or a recipe. It is drawn by its weight.
type storyMove struct {
	name   string
	weight int
	do     func(s *story)
}

func playSeed(t *testing.T, seed uint64) {
	random := rand.New(rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, seed))))
	l, place := backedUp(t, 0, oneOf(random, 1, 1, 1, 1, 3))
	l.reference = false
	drawn := []string{"--cluster.detour-after=" + oneOf(random, "0", "10s"), "--cluster.copy-rate=" + oneOf(random, "1KiB", "50MiB")}
	l.flags = append(l.flags, drawn...)
	inBubble(t, func(t *testing.T) {
		// Each node would lower GOGC further, and the collector would take most of the time.
		debug.SetGCPercent(-1)
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(400 << 20))
		f := newFleet(t, l, wiretest.New(seed))
		defer time.Sleep(time.Hour) // fasthttp's workers end
		defer f.stopAll()
		f.begin()
		s := &story{fleet: f, random: random, place: place, known: f.current(), severed: map[[2]int]bool{}}
		defer func() {
			if s.reap(); f.t.Failed() || testing.Verbose() {
				f.t.Logf("%s=%d-%d has this script:\n%s", accountSeedsVariable, seed, seed, strings.Join(s.script, "\n"))
			}
		}()
		s.note("shard 1 has %d nodes, with %s", l.shards[0], drawn)
		s.play()
	})
}

func (s *story) play() {
	fault, recipe := s.draw(storyFaults), s.draw(storyRecipes)
	history := []func(*story){(*story).growByOne, (*story).placeKeyspace}
	for range s.random.IntN(2) {
		history = append(history, s.draw(storySteps).do)
	}
	history = append(history, (*story).backUpAll)
	if fault.name == olderFault {
		history = append(history, (*story).copyFolders)
	}
	for range 1 + s.random.IntN(3) {
		history = append(history, s.draw(storySteps).do)
	}
	s.writeAt(1)
	for _, step := range history {
		step(s)
		if s.random.IntN(3) > 0 {
			s.rest()
		}
		s.writeAt(oneOf(s.random, s.serving()...))
	}
	s.keepTwoShards()
	s.audit("before the fault")

	s.aim()
	if s.random.IntN(4) == 0 { // The fault meets a move.
		oneOf(s.random, (*story).drainOne, (*story).placeKeyspace)(s)
		time.Sleep(time.Duration(s.random.IntN(1000)) * time.Millisecond)
		s.follow()
	}
	s.note("FAULT: %s, at shard %d", fault.name, s.victim)
	fault.do(s)
	s.pass(oneOf(s.random, time.Second, 15*time.Second))
	if s.random.IntN(4) == 0 {
		s.deleteSeries()
	}
	s.writeAt(s.serving()...)

	s.note("RECIPE: %s", recipe.name)
	recipe.do(s)
	s.glance()
	s.writeAt(s.serving()...)

	s.note("all links and machines return")
	s.heal()
	s.audit("after the repair")
	s.writeAt(s.serving()...)
	s.rest()
	s.audit("in the end")
	s.checkKept()
}

func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func (s *story) draw(moves []storyMove) storyMove {
	var urn []storyMove
	for _, m := range moves {
		urn = append(urn, slices.Repeat([]storyMove{m}, m.weight)...)
	}
	return oneOf(s.random, urn...)
}

const storyClock = "04:05.0"

// note adds a line to the script.
func (s *story) note(format string, args ...any) {
	s.script = append(s.script, fmt.Sprintf("%s %.700s", time.Now().Format(storyClock), strings.TrimSpace(fmt.Sprintf(format, args...))))
}

// within reports whether a condition comes true in time. The ledger follows the map meanwhile.
func (s *story) within(limit time.Duration, done func() bool) bool {
	for until := time.Now().Add(limit); ; time.Sleep(500 * time.Millisecond) {
		if s.follow(); done() {
			return true
		}
		if time.Now().After(until) {
			return false
		}
	}
}

func (s *story) pass(d time.Duration) { s.within(d, func() bool { return false }) }

// follow notes what has happened without the story: nodes that have ended, a shard's successor, and a newer map.
func (s *story) follow() {
	s.reap()
	for _, i := range s.serving() {
		m := s.mapAt(i)
		s.noteSuccessor(m)
		if m.Revision > s.known.Revision {
			s.known = m
			s.books.follow(m)
		}
	}
}

// mapAt returns a node's newest map, or else the story's.
func (s *story) mapAt(i int) *placement.Map {
	if m := s.member(i); m != nil {
		return m.Shards().Newest()
	}
	return s.known
}

// reap takes the errors of the nodes that have ended by themselves.
func (s *story) reap() {
	for i, n := range s.nodes {
		select {
		case <-n.ended:
			if n.end != nil {
				s.note("%s has ended: %v", n.name, s.failure(i))
			}
		default:
		}
	}
}

// serving returns the nodes that run as members.
func (s *story) serving() (nodes []int) {
	for i := range s.nodes {
		if s.member(i) != nil {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

// nodesOf returns the nodes that the map lists for a shard.
func (s *story) nodesOf(shard placement.Number) (nodes []int) {
	for i, n := range s.nodes {
		if of := s.known.ShardOf(n.name); of != nil && of.Number == shard {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

// command sends a request and notes the response.
func (s *story) command(i int, method, path, body string) response {
	r := s.ask(i, method, path, body)
	s.note("%s %s at n%d: %v", strings.TrimPrefix(path, commands), body, i, r)
	return r
}
