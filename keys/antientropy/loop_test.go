package antientropy

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

// fleet runs sites with all their goroutines. A call takes 35 ms each way.
type fleet struct {
	t       testing.TB
	options Options
	// ahead is added to all clocks. writes counts the batches of all disks, and full has them refused at b.
	ahead, writes atomic.Int64
	full          atomic.Bool

	mu    sync.Mutex
	sites map[string]*process
	stops map[string]func()
	cut   map[string]bool // sites that no call reaches or leaves
	calls map[string]int  // by route
	// told is called with each request and answer.
	told func(body []byte)
}

func newFleet(t testing.TB, options Options) *fleet {
	f := &fleet{t: t, options: options, sites: map[string]*process{}, stops: map[string]func(){}, cut: map[string]bool{}, calls: map[string]int{}}
	f.told = func([]byte) {}
	t.Cleanup(f.stop)
	return f
}

func (f *fleet) stop() {
	for _, stop := range f.stops {
		stop()
	}
}

// boot starts sites that share thePart, and waits until they are level.
func (f *fleet) boot(names ...string) {
	for _, name := range names {
		f.start(name, nil, Held{Part: thePart, Peers: without(names, name)})
	}
	f.rest()
}

// start replaces a site by one on a disk, which is new if it is nil.
func (f *fleet) start(name string, disk kv.Store, held ...Held) *process {
	if stop := f.stops[name]; stop != nil {
		stop()
	}
	if disk == nil {
		disk = memkv.New(memkv.Options{Refuse: func() error {
			if f.writes.Add(1); name == "b" && f.full.Load() {
				return kv.ErrFull
			}
			return nil
		}})
	}
	options := f.options
	options.Name = name
	options.Now = func() time.Time { return time.Now().Add(time.Duration(f.ahead.Load())) }
	p := newProcess(disk, f.network(name), options)
	p.Hold(held)
	f.locked(func() { f.sites[name] = p })
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { p.Run(ctx) })
	p.await(ctx, time.Minute, func() bool { return p.period != 0 })
	f.stops[name] = func() {
		cancel()
		running.Wait()
	}
	return p
}

func (f *fleet) network(from string) callFunc {
	return func(ctx context.Context, peer string, id crdt.PartID, route string, body []byte) ([]byte, error) {
		if !sleep.For(ctx, 35*time.Millisecond) {
			return nil, ctx.Err()
		}
		var to *process
		f.locked(func() {
			f.calls[route]++
			f.told(body)
			if !f.cut[from] && !f.cut[peer] {
				to = f.sites[peer]
			}
		})
		if to == nil {
			return nil, errors.New("the link is cut")
		}
		answer, err := to.Serve(ctx, from, id, route, body)
		f.locked(func() { f.told(answer) })
		if !sleep.For(ctx, 35*time.Millisecond) {
			return nil, ctx.Err()
		}
		return answer, err
	}
}

func (f *fleet) locked(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

func (f *fleet) setCut(name string, cut bool) { f.locked(func() { f.cut[name] = cut }) }

func (f *fleet) count(route string) (n int) {
	f.locked(func() { n = f.calls[route] })
	return n
}

// rest waits until all sites have all of each other.
func (f *fleet) rest() {
	f.t.Helper()
	within(f.t, 30*time.Second, "all sites are level", func() bool {
		sums := map[crdt.PartID]uint64{}
		for _, p := range f.sites {
			all := p.Status(context.Background())
			for _, s := range all {
				if sum, ok := sums[s.Part]; s.Err != nil || s.Filling || ok && sum != s.Checksum {
					return false
				}
				sums[s.Part] = s.Checksum
				for _, peer := range s.Peers {
					if peer.State != OK || peer.Unsent > 0 || !peer.Confirmed || peer.Phase != "" {
						return false
					}
				}
			}
			if len(all) == 0 {
				return false
			}
		}
		return true
	})
}

func (f *fleet) do(name, line string) string {
	f.t.Helper()
	reply, err := f.sites[name].command(thePart.Space, line)
	noError(f.t, err)
	return reply
}

func (f *fleet) want(name, line, want string) {
	f.t.Helper()
	if got := f.do(name, line); got != want {
		f.t.Fatalf("%s at %s: %q, want %q", line, name, got, want)
	}
}

func (f *fleet) status(name string) PartStatus { return f.sites[name].Status(context.Background())[0] }

func (f *fleet) state(name string) (state crdt.State) {
	noError(f.t, f.sites[name].inspect(func(p *crdt.Part) error {
		state = p.State
		return nil
	}))
	return state
}

// rows counts the rows of thePart that are of some kinds.
func (f *fleet) rows(name, kinds string) (count int) {
	for _, kind := range []byte(kinds) {
		noError(f.t, kv.Walk(f.sites[name].disk, rowKey(kind, ""), rowKey(kind+1, ""), nil, func(_, _ []byte) bool {
			count++
			return true
		}))
	}
	return count
}

// fill writes the keys from first on at a site.
func (p *process) fill(first, count int) error {
	return p.store.Update(context.Background(), thePart.Space, func(tx *crdt.Tx) error {
		part, err := tx.Part(thePart.Prefix)
		for i := first; i < first+count && err == nil; i++ {
			var k *crdt.Key
			if k, err = part.Key([]byte("key" + strconv.Itoa(i))); err == nil {
				k.Set([]byte("a value of thirty-two characters"), "")
			}
		}
		return err
	})
}

func inBubble(t *testing.T, options Options, test func(*testing.T, *fleet)) {
	bubble.Test(t, func(t *testing.T) { test(t, newFleet(t, options)) })
}

func TestIdlePartsWriteNothingAndWakeAtOnce(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, f *fleet) {
		const parts = 40
		for name, peer := range map[string]string{"a": "b", "b": "a"} {
			var held []Held
			for i := range parts {
				held = append(held, Held{Part: crdt.PartID{Space: fmt.Sprint("s", i)}, Peers: []string{peer}})
			}
			f.start(name, nil, held...)
		}
		f.rest()
		time.Sleep(5 * time.Second)
		writes := f.writes.Load()
		calls := f.count(RoutePage) + f.count(RouteWait)
		time.Sleep(time.Minute)
		if calls = f.count(RoutePage) + f.count(RouteWait) - calls; f.writes.Load() != writes || calls > 2*(60+2*parts) {
			t.Fatalf("an idle minute took %d writes and %d calls", f.writes.Load()-writes, calls)
		}
		for i := range 10 {
			space := fmt.Sprint("s", i%7)
			if lag := f.status("b").Peers[0].Lag; lag > 300*time.Millisecond {
				t.Fatalf("an idle part lags by %v", lag)
			}
			_, err := f.sites["a"].command(space, fmt.Sprint("SET k ", i))
			noError(t, err)
			within(t, 400*time.Millisecond, "the write arrives", func() bool {
				reply, _ := f.sites["b"].command(space, "GET k")
				return reply == fmt.Sprint("$1 ", i)
			})
			time.Sleep(time.Duration(i) * 130 * time.Millisecond)
		}
	})
}

func TestCutShowsInStatusAndMetrics(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, f *fleet) {
		f.boot("a", "b")
		f.do("a", "SET before 1")
		f.rest()
		f.setCut("b", true)
		time.Sleep(2 * time.Second)
		f.do("a", "INCRBY n 2")
		f.do("a", "DEL before")
		f.do("b", "INCRBY n 3")
		time.Sleep(time.Minute)
		if peer := f.status("a").Peers[0]; peer.State != Unreachable || peer.Err == nil || peer.Unsent != 2 || peer.Lag < time.Minute {
			t.Fatalf("during a cut: %+v", peer)
		}
		noError(t, testutil.CollectAndCompare(f.sites["a"].Site, strings.NewReader(`
			# HELP varve_crdt_unsent_keys Changes of replicated keys that a peer has not pulled.
			# TYPE varve_crdt_unsent_keys gauge
			varve_crdt_unsent_keys{keyspace="s",peer="b"} 2
		`), "varve_crdt_unsent_keys"))
		// A restart during the cut takes a new life, and costs no scan.
		life := f.state("a").Life
		scans := f.count(RouteBegin)
		f.start("a", f.sites["a"].disk, Held{Part: thePart, Peers: []string{"b"}})
		f.do("a", "INCRBY n 4")
		if peer := f.status("a").Peers[0]; f.state("a").Life == life || peer.Unsent != 3 || peer.Confirmed {
			t.Fatalf("after a restart: %+v", peer)
		}
		f.setCut("b", false)
		f.rest()
		f.want("b", "MGET n before", "*2 $1 9 $-1")
		// With all peers in reach within a second it keeps its life.
		life = f.state("a").Life
		f.setCut("b", true)
		f.start("a", f.sites["a"].disk, Held{Part: thePart, Peers: []string{"b"}})
		time.Sleep(askMax / 2)
		f.setCut("b", false)
		f.rest()
		if f.state("a").Life != life || f.count(RouteBegin) != scans {
			t.Fatalf("restarts took a life, or %d scans", f.count(RouteBegin)-scans)
		}
	})
}

func TestNewPartServesOnceItHasHeardOfItsPeers(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, f *fleet) {
		a := f.start("a", nil, Held{Part: thePart, Peers: []string{"b"}})
		for _, line := range []string{"SET k v", "GET k"} {
			if _, err := a.command("s", line); !errors.Is(err, crdt.ErrUnavailable) {
				t.Fatalf("%s while the peer is away: %v", line, err)
			}
		}
		b := f.start("b", nil)
		within(t, 5*time.Second, "the peer lacks the part", func() bool { return f.status("a").Peers[0].State == Lacks })
		f.do("a", "SET k v")
		b.Hold([]Held{{Part: thePart, Peers: []string{"a"}}})
		f.want("b", "GET k", "$1 v")
		f.rest()
		// A site that drops the part deletes nothing at its peer, also when it comes back empty.
		b.Hold(nil)
		noError(t, b.store.Update(t.Context(), "s", func(tx *crdt.Tx) error {
			tx.Drop("")
			return nil
		}))
		within(t, time.Minute, "the peer lacks the part", func() bool { return f.status("a").Peers[0].State == Lacks })
		if left := f.rows("b", "rsug"); left != 0 {
			t.Fatalf("a dropped part has %d rows", left)
		}
		b.Hold([]Held{{Part: thePart, Peers: []string{"a"}}})
		f.rest()
		f.want("a", "GET k", "$1 v")
		f.stops["a"]()
		if _, err := a.command("s", "SET k w"); !errors.Is(err, crdt.ErrUnavailable) {
			t.Fatalf("a write without a confirmed life: %v", err)
		}
	})
}

func TestNoKeyGoesToOrFromABarredPeer(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, f *fleet) {
		f.boot("a", "b")
		a := f.sites["a"]
		a.Hold([]Held{{Part: thePart, Peers: []string{"b"}, Barred: []string{"b"}}})
		f.locked(func() {
			f.told = func(body []byte) {
				if strings.Contains(string(body), "canary") {
					t.Errorf("the link has carried %q", body)
				}
			}
		})
		f.do("a", "SET canary1 v")
		f.do("b", "SET canary2 v")
		time.Sleep(10 * time.Second)
		_, asks := a.Exchange(t.Context(), thePart, "b", Exchange{Keys: [][]byte{[]byte("canary1")}})
		_, pulls := f.sites["b"].Compare(t.Context(), thePart, "a")
		_, stranger := a.Serve(t.Context(), "c", thePart, RoutePage, encode(nil, &pageRequest{}))
		if state := f.status("a").Peers[0].State; asks == nil || pulls == nil || stranger == nil || state != Unreachable {
			t.Fatal(asks, pulls, stranger, state)
		}
		f.locked(func() { f.told = func([]byte) {} })
		a.Hold([]Held{{Part: thePart, Peers: []string{"b"}}})
		f.rest()
		f.want("b", "DBSIZE", ":2")
	})
}

func TestSweepWaitsForAllPeersAndLeavesNoRow(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, f *fleet) {
		f.boot("a", "b")
		for _, line := range []string{"SET gone v EX 10", "SET prolonged v EX 10", "INCR n", "SET lost v EX 10"} {
			f.do("a", line)
		}
		f.rest()
		f.setCut("b", true)
		time.Sleep(2 * time.Second)
		f.do("b", "PERSIST prolonged")
		f.do("b", "DEL n")
		time.Sleep(2 * time.Minute)
		if rows := f.rows("a", "r"); rows != 4 {
			t.Fatalf("%d rows during the cut", rows)
		}
		f.setCut("b", false)
		f.rest()
		f.want("a", "GET prolonged", "$1 v")
		f.do("a", "DEL prolonged")
		f.ahead.Add(int64(28 * time.Hour))
		within(t, 2*time.Minute, "no row is left", func() bool { return f.rows("a", "rxe")+f.rows("b", "rxe") == 0 })
		f.ahead.Add(int64(28 * time.Hour))
		within(t, time.Minute, "the log has only its head", func() bool { return f.rows("a", "g") == 1 })
	})
}

func TestSweepRemovesTheEntriesOfLostRows(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, f *fleet) {
		f.boot("a")
		f.do("a", "SET lost v EX 1")
		noError(t, loseRows(f.sites["a"].disk, "lost"))
		var b kv.Batch
		b.Set(rowKey('e', "lost"), nil)
		noError(t, f.sites["a"].disk.Apply(&b, kv.Sync))
		within(t, 2*time.Minute, "no entry is left", func() bool { return f.rows("a", "xe") == 0 })
	})
}

func TestDamagedRowIsNoDeletion(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, f *fleet) {
		f.boot("a", "b")
		f.do("a", "SET k v")
		f.rest()
		f.full.Store(true)
		f.do("a", "SET k w")
		within(t, 5*time.Second, "a full disk stops the pages", func() bool { return f.status("b").Peers[0].State == Failing })
		var b kv.Batch
		b.Set(rowKey('r', "k"), []byte("damage"))
		noError(t, f.sites["a"].disk.Apply(&b, kv.Sync))
		time.Sleep(2 * time.Second)
		f.full.Store(false)
		time.Sleep(5 * time.Second)
		_, err := f.sites["b"].Compare(t.Context(), thePart, "a")
		if paged := f.status("b").Peers[0].Err; !errors.Is(err, kv.ErrCorrupt) || !errors.Is(paged, kv.ErrCorrupt) {
			t.Fatalf("a full sync: %v; pages: %v", err, paged)
		}
		f.want("b", "GET k", "$1 v")
	})
}

// A machine that is resumed from a memory image does not start, and finds out by a page.
func TestSiteThatHearsOfItsOwnFutureTakesANewLife(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, f *fleet) {
		f.boot("a", "b")
		a := f.sites["a"]
		life := f.state("a").Life
		image := copyOf(a.disk)
		f.do("a", "SET k v")
		f.rest()
		var b kv.Batch
		b.DeleteRange([]byte{0}, []byte{0xff})
		noError(t, kv.Walk(image, nil, nil, nil, func(key, value []byte) bool {
			b.Set([]byte(string(key)), []byte(string(value)))
			return true
		}))
		noError(t, a.disk.Apply(&b, kv.Sync))
		within(t, time.Minute, "a new life", func() bool { return f.state("a").Life != life })
		f.rest()
		f.want("a", "GET k", "$1 v")
	})
}

func TestStoreThatIsNotWhatItWasFills(t *testing.T) {
	for name, change := range map[string]func(*fleet, *kv.Batch){
		"another id": func(f *fleet, _ *kv.Batch) { f.options.ID = "other" },
		"no state": func(_ *fleet, b *kv.Batch) {
			b.Delete(rowKey('s', ""))
			b.Delete(rowKey('r', "k"))
		},
		"no log": func(_ *fleet, b *kv.Batch) {
			b.DeleteRange(rowKey('g', ""), rowKey('h', ""))
			b.Delete(rowKey('r', "k"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Options{}, func(t *testing.T, f *fleet) {
				f.boot("a", "b")
				f.do("a", "MSET k v other w")
				f.rest()
				life := f.state("a").Life
				f.stops["a"]()
				var b kv.Batch
				change(f, &b)
				noError(t, f.sites["a"].disk.Apply(&b, kv.Sync))
				a := f.start("a", f.sites["a"].disk, Held{Part: thePart, Peers: []string{"b"}})
				_, err := a.started(t.Context(), thePart)
				noError(t, err)
				if state := f.state("a"); state.Life == life || !state.Filling {
					t.Fatalf("it starts as %+v", state)
				}
				f.rest()
				f.want("a", "DBSIZE", ":2")
				f.want("b", "MGET k other", "*2 $1 v $1 w")
			})
		})
	}
}

// deposed is the Network of a node that cannot confirm that it is current.
type deposed struct{ Network }

func (deposed) Barrier(context.Context) error { return kv.ErrNotLeader }

func TestNoAnswerWithoutABarrierAndAState(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, f *fleet) {
		f.boot("a", "b")
		f.do("a", "SET k v")
		f.rest()
		stale := newProcess(f.sites["a"].disk, deposed{}, Options{Name: "a"})
		for _, route := range without(Routes(), RouteWait) {
			if _, err := stale.Serve(t.Context(), "b", thePart, route, nil); !errors.Is(err, kv.ErrNotLeader) {
				t.Errorf("%s without a barrier: %v", route, err)
			}
		}
		noError(t, f.sites["a"].store.Update(t.Context(), "s", func(tx *crdt.Tx) error {
			tx.Drop("")
			return nil
		}))
		if _, err := f.sites["b"].Compare(t.Context(), thePart, "a"); !errors.Is(err, crdt.ErrNoPart) {
			t.Errorf("a full sync with a part that is gone: %v", err)
		}
		time.Sleep(idleMax)
		f.want("b", "GET k", "$1 v")
	})
}

func TestDeletionOnAFullDiskArrivesByAFullSync(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, f *fleet) {
		var refusals atomic.Int64
		disk := memkv.New(memkv.Options{Refuse: func() error {
			if refusals.Add(-1) >= 0 {
				return kv.ErrFull
			}
			return nil
		}})
		f.start("a", disk, Held{Part: thePart, Peers: []string{"b"}})
		f.start("b", nil, Held{Part: thePart, Peers: []string{"a"}})
		f.do("a", "MSET k v other w")
		f.rest()
		time.Sleep(time.Second)
		refusals.Store(1)
		f.do("a", "DEL k")
		f.rest()
		f.want("b", "MGET k other", "*2 $-1 $1 w")
		if report := f.status("b").Peers[0].Compared; report.Changed != 1 || report.Received != 0 {
			t.Fatalf("the full sync: %+v", report)
		}
	})
}

func TestDailyComparisonKeepsToItsRate(t *testing.T) {
	inBubble(t, Options{ScrubRate: 16 << 10}, func(t *testing.T, f *fleet) {
		f.boot("a", "b")
		noError(t, f.sites["a"].fill(0, 2000))
		f.rest()
		noError(t, loseRows(f.sites["b"].disk, "key7"))
		f.ahead.Add(int64(24 * time.Hour))
		f.start("b", f.sites["b"].disk, Held{Part: thePart, Peers: []string{"a"}})
		within(t, 2*time.Minute, "the comparison begins", func() bool {
			peers := f.status("b").Peers
			return len(peers) > 0 && peers[0].Phase == Scanning && peers[0].Progress > 0
		})
		time.Sleep(time.Second)
		if peer := f.status("b").Peers[0]; peer.Phase != Scanning || peer.Progress == 1 {
			t.Fatalf("after a second: %+v", peer)
		}
		within(t, time.Minute, "the row is back", func() bool { return f.do("b", "EXISTS key7") == ":1" })
		f.rest()
		f.want("a", "DBSIZE", ":2000")
	})
}

func TestVanishedRowsReturnAndFewAreSent(t *testing.T) {
	rows := seeds.Count(t, "VARVE_ROWS", 3000, 1_000_000)
	inBubble(t, Options{}, func(t *testing.T, f *fleet) {
		f.boot("a", "b", "c")
		var lost []string
		for first := 0; first < rows; first += 1000 {
			noError(t, f.sites["a"].fill(first, 1000))
			lost = append(lost, fmt.Sprint("key", first+7))
			time.Sleep(30 * time.Millisecond)
		}
		f.rest()
		received := func() (sum float64) {
			for name, p := range f.sites {
				for _, peer := range without(siteNames, name) {
					for _, way := range []string{byPage, bySync} {
						sum += testutil.ToFloat64(p.metrics.rows.WithLabelValues("s", peer, way))
					}
				}
			}
			return sum
		}
		before := received()
		noError(t, loseRows(f.sites["c"].disk, lost...))
		report, err := f.sites["c"].Compare(t.Context(), thePart, "a")
		noError(t, err)
		if !report.Lost || report.Changed != uint64(len(lost)) || report.Rows != uint64(rows) {
			t.Fatalf("the report: %+v", report)
		}
		time.Sleep(idleMax)
		f.rest()
		for name := range f.sites {
			if got := f.rows(name, "r"); got != rows || f.state(name).Keys != uint64(rows) {
				t.Fatalf("%s has %d rows", name, got)
			}
		}
		sent := received() - before
		if t.Logf("%d of %d rows vanished, and all sites sent %v", len(lost), rows, sent); sent >= 0.02*float64(rows) {
			t.Fail()
		}
	})
}

func TestRowsDoNotReturnToTheirSender(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, f *fleet) {
		f.boot("a", "b")
		f.rest()
		received := func(name string) float64 {
			return testutil.ToFloat64(f.sites[name].metrics.rows.WithLabelValues(thePart.Space, map[string]string{"a": "b", "b": "a"}[name], byPage))
		}
		atA, atB := received("a"), received("b")
		noError(t, f.sites["a"].fill(0, 100))
		f.rest()
		if atA, atB = received("a")-atA, received("b")-atB; atA != 0 || atB != 100 {
			t.Fatalf("a has received %g rows, and b %g", atA, atB)
		}
	})
}
