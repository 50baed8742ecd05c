//go:build e2e

package storm

import (
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/oldstore"
	"github.com/varve-db/varve/e2e/processtest"
)

// TestStorm runs each short fault once, or all faults for the time in VARVE_STORM. Then the cluster is one
// of two regions, and has a keyspace with copies.
func TestStorm(t *testing.T) {
	length, seed := lengthAndSeed(t)
	s := newStorm(t, seed)
	s.short = length == 0
	s.untimed = os.Getenv("VARVE_STORM_LIGHT") != ""
	open := append(slices.Clone(doors), redisHashDoor, mongoBankDoor, mongoStagesDoor, sitesDoor) // Older programs lack what they use.
	if length > 0 {
		s.addRegion()
		open = append(open, regionDoors...)
	}
	chosen := s.chooseFaults(length > 0)
	s.foundFromSingleNode(open)
	end := time.Now().Add(length)
	for round := 0; round == 0 || time.Now().Before(end); round++ {
		for _, i := range s.dice.Perm(len(chosen)) {
			if round == 0 || time.Now().Before(end) {
				s.suffer(chosen[i])
			}
		}
	}
	s.finish()
	if length > 0 {
		s.restoreCluster()
	}
}

// lengthAndSeed returns the length 0 for the short form.
func lengthAndSeed(t *testing.T) (length time.Duration, seed int) {
	text := os.Getenv("VARVE_STORM")
	if text == "" {
		return 0, 1
	}
	length, err := time.ParseDuration(text)
	if err != nil || length <= 0 {
		t.Fatalf("VARVE_STORM is %q, it must be a duration", text)
	}
	return length, 1 + rand.IntN(1<<30)
}

// chooseFaults returns the faults that are asked for, and names those that cannot run here.
func (s *storm) chooseFaults(long bool) []fault {
	return s.faultsMatching(os.Getenv("VARVE_STORM_FAULTS"), long)
}

func (s *storm) faultsMatching(pattern string, long bool) (chosen []fault) {
	asked, err := regexp.Compile(pattern)
	s.must(err)
	for _, f := range faults {
		if !asked.MatchString(f.name) || pattern == "" && !long && !f.short || f.shards > 0 && f.shards > 1 != s.sharded {
			continue
		}
		if f.far && len(s.far) == 0 {
			continue
		}
		if lack := f.lacks(); lack != "" {
			s.t.Logf("SKIPPED for lack of %s: %s", lack, f.name)
			continue
		}
		chosen = append(chosen, f)
	}
	if len(chosen) == 0 {
		s.t.Skip("no fault is left to run")
	}
	return chosen
}

// TestDamage flips bits in all kinds of files of one node. No answer may be wrong or
// incomplete, and the node has to mend everything by itself.
func TestDamage(t *testing.T) {
	bits := processtest.Number(t, "VARVE_STORM_BITS", 0)
	if bits == 0 {
		t.Skip("VARVE_STORM_BITS is not set")
	}
	s := newStorm(t, 1+rand.IntN(1<<30))
	s.found()
	victim := s.any()
	s.burst("history", 200)
	s.burst("keys", 1000)
	s.burst("documents", 500)
	s.burst("Redis", 500)
	s.restartCleanly(victim) // a start writes the rows into tables
	const tableBits, otherBits = 25, 3
	kinds := slices.DeleteFunc(s.fileKinds(victim), func(kind string) bool { return kind == tables })
	for round := 0; bits > 0 || round < 2*len(kinds); round++ {
		hit := damage{kind: tables, bits: tableBits, running: round%4 == 0}
		if round%2 == 1 {
			hit = damage{kind: kinds[round/2%len(kinds)], bits: otherBits}
		}
		if hit.kind == tables && bits <= 0 {
			continue
		}
		s.suffer(fault{name: "flip bits in " + hit.kind, victim: func(*storm) *node { return victim }, pause: pauseMax, run: func(s *storm, n *node) {
			bits -= s.spoil(n, hit)
		}})
	}
	if !regexp.MustCompile(`(?i)damage|corrupt`).Match(s.logOf(victim)) {
		s.failf("%s has logged no damage", victim)
	}
	s.finish()
}

// TestUpgrade replaces an older program by the present one, node by node. Each version leads
// each mixed cluster.
func TestUpgrade(t *testing.T) {
	older := os.Getenv("VARVE_OLDER")
	if older == "" {
		t.Skip("VARVE_OLDER names no program")
	}
	s := newStorm(t, 1+rand.IntN(1<<30))
	for _, n := range s.nodes {
		n.Binary = older
	}
	s.found()
	for i, place := range s.dice.Perm(len(s.nodes)) {
		s.suffer(upgrade(s.nodes[place]))
		if i < len(s.nodes)-1 {
			s.letLead(program)
			s.letLead(older)
		}
	}
	s.suffer(faultNamed("stop the leader"))
	s.suffer(faultNamed("replace the leader"))
	s.finish()
}

func upgrade(n *node) fault {
	victim := func(*storm) *node { return n }
	return fault{name: "upgrade", victim: victim, far: n.region == farRegion, pause: pauseMax, gentle: true, run: func(s *storm, n *node) {
		s.stop(n)
		s.awaitService(s.others(n)...)
		n.Binary = program
		s.start(n)
	}}
}

// letLead lets nodes with this program lead and work.
func (s *storm) letLead(wanted string) {
	s.makeLead(wanted)
	time.Sleep(3 * time.Second)
	s.seal()
	s.settle()
	s.verify(s.nodes...)
}

// makeLead disturbs leaders until nodes with this program lead all logs of the shard that gets the faults.
func (s *storm) makeLead(wanted string) {
	const attemptsMax = 10
	for attempt := 0; ; attempt++ {
		leaders := s.leaders()
		i := slices.IndexFunc(leaders, func(n *node) bool { return n.Binary != wanted })
		if i < 0 {
			break
		}
		if attempt == attemptsMax {
			s.fatalf("%s does not lead after %d attempts", wanted, attempt)
		}
		f := faultNamed("stop the leader")
		f.victim = func(*storm) *node { return leaders[i] }
		if attempt > 0 { // a leader that stops may always choose the same heir
			f = fault{name: "force an election", victim: f.victim, run: func(s *storm, _ *node) { s.elect(wanted) }}
		}
		s.suffer(f)
	}
	s.notef("%s leads", wanted)
}

// elect lets the nodes with another program lag or be away, so that none of them can win.
func (s *storm) elect(wanted string) {
	shard := s.shard(s.aimsAtSecond)
	rivals := slices.DeleteFunc(slices.Clone(shard), func(n *node) bool { return n.Binary == wanted })
	minority := min(len(rivals), (len(shard)-1)/2)
	lagging, away := rivals[:minority], rivals[minority:]
	s.kill(lagging...)
	s.awaitService(s.others(lagging...)...)
	s.kill(away...)
	s.start(lagging...)
	s.awaitService(s.others(away...)...)
	s.start(away...)
}

// TestFirstRelease founds a cluster with a folder that the first release has written.
func TestFirstRelease(t *testing.T) {
	if os.Getenv("VARVE_STORM") == "" {
		t.Skip("VARVE_STORM is not set")
	}
	s := newStorm(t, 1)
	recorded := oldstore.Unpack(t, "../../keys/persist/testdata/release-b9fae1b.tar.zst")
	if err := os.CopyFS(s.nodes[0].Folder, os.DirFS(recorded)); err != nil {
		t.Fatal(err)
	}
	for _, n := range s.nodes {
		n.Flags = []string{"--retention.time=100y"}
	}
	s.foundFromSingleNode([]func(*storm) *door{samplesDoor, keysDoor})
	for _, n := range s.nodes {
		s.await(n.Name+" has the recorded series", func() error {
			return n.says("/api/v1/query?query=count(last_over_time(load_ratio[1h]))&time=2026-12-17T04:00:00Z", `"6"]`)
		})
	}
	s.finish()
}
