package persist

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/cluster/sim"
	"github.com/varve-db/varve/internal/fault"
	"github.com/varve-db/varve/internal/seeds"
)

// transactLocked takes the next number, and records it in several keys of two databases.
func transactLocked(s *Set) int64 {
	n := execLocked(s, 0, "INCR count")
	number, _ := strconv.ParseInt(n, 10, 64)
	execLocked(s, 1, "RENAME "+historyKey(number-1)+" "+historyKey(number))
	execLocked(s, 1, "RPUSH "+historyKey(number)+" "+n)
	execLocked(s, 1, "LTRIM "+historyKey(number)+" -200 -1")
	execLocked(s, 0, "APPEND tally x")
	execLocked(s, 1, "HINCRBY sums all "+n)
	return number
}

func historyKey(n int64) string { return fmt.Sprint("history", n%3) }

// auditLocked returns the number of transactions, or an error if the keys show no whole prefix.
func auditLocked(s *Set) (int64, error) {
	n, _ := strconv.ParseInt(execLocked(s, 0, "GET count"), 10, 64)
	sum, _ := strconv.ParseInt(execLocked(s, 1, "HGET sums all"), 10, 64)
	var expected []string
	for i := max(n-199, 1); i <= n; i++ {
		expected = append(expected, fmt.Sprint(i))
	}
	history, tally := execLocked(s, 1, "LRANGE "+historyKey(n)+" 0 -1"), execLocked(s, 0, "STRLEN tally")
	if history != strings.Join(expected, " ") || tally != fmt.Sprint(n) || sum != n*(n+1)/2 {
		return n, fmt.Errorf("count %d, tally %s, sum %d, history %s", n, tally, sum, history)
	}
	return n, nil
}

func raise(greatest *atomic.Int64, n int64) {
	for old := greatest.Load(); n > old && !greatest.CompareAndSwap(old, n); {
		old = greatest.Load()
	}
}

// TestPowerCuts goes on from what each cut has left, with checkpoints all the time.
// VARVE_POWER_CUTS sets their number for each durability.
func TestPowerCuts(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.Of(t), 0))
	for _, durability := range []Durability{Always, EverySec} {
		files, promised := fault.NewCrashableFS(), int64(0)
		o := Options{Policies: []Policy{{Durability: durability}, {Durability: durability}}, SegmentBytes: 4 << 10, Counters: &Counters{}}
		o.largeElements = 1
		var tails [][]byte
		for round := range seeds.Count(t, "VARVE_POWER_CUTS", 6, 1000) + 1 {
			passed := t.Run(fmt.Sprint(durability, round), func(t *testing.T) {
				store, first, second := openPebble(t, files, "store"), &tailFile{}, &tailFile{}
				must(t, Recover(store, tails...))
				o.TailFiles = [2]io.WriterAt{first, second}
				s := openSet(t, store, o)
				s.Lock()
				kept, err := auditLocked(s)
				s.Unlock()
				if must(t, err); kept < promised || o.Counters.DamagedRows.Load() > 0 {
					t.Fatalf("%d of %d transactions are left; %d damaged rows", kept, promised, o.Counters.DamagedRows.Load())
				}
				var acknowledged atomic.Int64
				defer startWriters(s, &acknowledged)()
				for step := range 2 {
					until := max(acknowledged.Load(), kept) + r.Int64N(300)
					await(t, "writers have got on", func() bool { return acknowledged.Load() > until })
					if durability == Always || step == 0 {
						promised = acknowledged.Load()
					}
					if step == 0 {
						must(t, s.Save())
					}
				}
				cut := vfs.CrashCloneCfg{UnsyncedDataPercent: []int{0, 50, 100}[round%3], RNG: r}
				files = &fault.CrashableFS{MemFS: files.CrashClone(cut)}
				tails = [][]byte{first.torn(r), second.torn(r)}
			})
			if !passed {
				return
			}
		}
		t.Logf("%s: %d transactions, %d checkpoints", durability, promised, o.Counters.Checkpoints.Load())
	}
}

// tailFile is a file that is never synced.
type tailFile struct {
	mu      sync.Mutex
	content []byte
}

func (f *tailFile) WriteAt(p []byte, offset int64) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.content = append(f.content, make([]byte, max(int(offset)+len(p)-len(f.content), 0))...)
	return copy(f.content[offset:], p), nil
}

// torn returns nothing, or the content with a hole.
func (f *tailFile) torn(r *rand.Rand) []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	left := bytes.Clone(f.content[:len(f.content)*r.IntN(2)])
	copy(left[r.IntN(len(left)+1):], make([]byte, 100))
	return left
}

func startWriters(s *Set, acknowledged *atomic.Int64) (stop func()) {
	var stopped atomic.Bool
	var writers sync.WaitGroup
	for range 50 {
		writers.Go(func() {
			for !stopped.Load() {
				s.Lock()
				if n := transactLocked(s); s.Wait(s.Unlock()) == nil {
					raise(acknowledged, n)
				}
			}
		})
	}
	return func() {
		stopped.Store(true)
		writers.Wait()
	}
}

// idleNode is a single node in a simulation.
type idleNode struct{ *Set }

func (idleNode) Step(time.Time) error   { return nil }
func (idleNode) Receive(uint64, []byte) {}
func (n idleNode) Stop()                { _ = n.Close() } // its disk is gone

func TestEverySecLosesLessThanASecond(t *testing.T) {
	start := func(id sim.Identity) (sim.Node, error) {
		s, err := Open(id.Disk.Open(), Options{TailFiles: [2]io.WriterAt{&tailFile{}, &tailFile{}}})
		return idleNode{s}, err
	}
	sim.Run(t, seeds.Of(t), start, func(t *testing.T, w *sim.World) {
		w.Boot(1, sim.NewDisk())
		for range 10 {
			s, written := w.Node(1).(idleNode).Set, map[int64]time.Time{}
			for range 40 + w.Random.IntN(40) {
				time.Sleep(50 * time.Millisecond)
				s.Lock()
				written[transactLocked(s)] = time.Now()
				must(t, s.Wait(s.Unlock()))
			}
			synctest.Wait()
			w.PowerOff(1, 0)
			w.Step()
			s = w.Node(1).(idleNode).Set
			s.Lock()
			kept, err := auditLocked(s)
			s.Unlock()
			must(t, err)
			for n, at := range written {
				if n > kept && time.Since(at) > time.Second {
					t.Fatalf("a write of %s ago is lost", time.Since(at))
				}
			}
		}
	})
}
