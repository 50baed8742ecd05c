package query

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/series"
)

// crowd runs queries on virtual time, whose storage does what a test says.
type crowd struct {
	t      *testing.T
	engine *Engine
	ctx    context.Context

	mu    sync.Mutex
	began []string // the queries that were let through, in order
}

// withCrowd runs a test. By default the engine has two turns. The queries that are left get cancelled.
func withCrowd(t *testing.T, o Options, memoryBytes int64, test func(c *crowd)) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) {
		if o.TurnsMax == 0 {
			o.TurnsMax = 2
		}
		if memoryBytes > 0 {
			o.Memory = memory.New(memoryBytes, memory.Options{})
		}
		ctx, cancel := context.WithCancel(t.Context())
		c := &crowd{t: t, engine: New(o), ctx: ctx}
		test(c)
		cancel()
		synctest.Wait()
		g := c.engine.gate
		if g.load() != (gateLoad{}) || len(g.queue)+len(g.holders)+g.regular+g.excess != 0 || g.outsideBytes != 0 {
			t.Errorf("left at the gate: %+v", g)
		}
	})
}

// pending is one query of a crowd.
type pending struct {
	finish chan struct{}
	ended  chan error
}

// scripted is storage whose Select calls a function, and returns no series.
type scripted struct {
	fakeQuerier
	read func(ctx context.Context) error
}

func (s scripted) Querier(int64, int64) (storage.Querier, error) { return s, nil }

func (s scripted) Select(ctx context.Context, _ bool, _ *storage.SelectHints, _ ...*labels.Matcher) storage.SeriesSet {
	if err := s.read(ctx); err != nil {
		return storage.ErrSeriesSet(err)
	}
	return storage.EmptySeriesSet()
}

// step is something that a selection does before it reads.
type step func(ctx context.Context) error

func selects(n int) step {
	return func(ctx context.Context) error { return series.BudgetFrom(ctx).ChargeSeries(n) }
}

func holds(bytes int64) step {
	return func(ctx context.Context) error { return series.BudgetFrom(ctx).(*selectorBudget).Hold(bytes) }
}

// start begins a query over a range. After its steps it computes until it is finished.
func (c *crowd) start(name, over string, steps ...step) *pending {
	a := &pending{finish: make(chan struct{}), ended: make(chan error, 1)}
	from := scripted{read: func(ctx context.Context) error {
		for _, step := range steps {
			if err := step(ctx); err != nil {
				return err
			}
		}
		c.mu.Lock()
		c.began = append(c.began, name)
		c.mu.Unlock()
		select {
		case <-a.finish:
		case <-ctx.Done():
		}
		return ctx.Err()
	}}
	go func() {
		result, err := c.engine.Run(c.ctx, from, instant("count_over_time(m["+over+"])"))
		if err == nil {
			result.Close()
		}
		a.ended <- err
	}()
	synctest.Wait()
	return a
}

// wide starts a query of 5,000 series.
func (c *crowd) wide(name, over string) *pending { return c.start(name, over, selects(5000)) }

func (c *crowd) finish(a *pending) {
	c.t.Helper()
	close(a.finish)
	if err := <-a.ended; err != nil {
		c.t.Fatal(err)
	}
	synctest.Wait()
}

// wantBegan checks which queries were let through since its last call.
func (c *crowd) wantBegan(names ...string) {
	c.t.Helper()
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Equal(c.began, names) {
		c.t.Fatalf("began: %q, want %q", c.began, names)
	}
	c.began = nil
}

func (c *crowd) wantLoad(running, waiting int) {
	c.t.Helper()
	if got := c.engine.gate.load(); got != (gateLoad{running: running, waiting: waiting}) {
		c.t.Fatalf("%+v, want %d and %d", got, running, waiting)
	}
}

func TestAQueryThatWaitsForItsTurnHoldsNoSlot(t *testing.T) {
	withCrowd(t, Options{}, 1<<30, func(c *crowd) {
		for i := range 120 {
			c.wide(fmt.Sprint(i), "7d")
		}
		c.wantBegan("0", "1")
		c.wantLoad(2, 118)
		if held := c.engine.options.Memory.Bytes(); held > 2<<20 {
			t.Errorf("the queries hold %d bytes", held)
		}
		if list := c.engine.Active(); !list[1].Running || list[2].Running {
			t.Errorf("the list has %+v and %+v", list[1], list[2])
		}
		c.finish(c.start("small", "5m", selects(1)))
		c.wantBegan("small")
	})
}

func TestTheNextTurnGoesToTheLeastWork(t *testing.T) {
	withCrowd(t, Options{TurnsMax: 1}, 0, func(c *crowd) {
		hour := c.wide("hour", "1h")
		week, day, hours := c.wide("week", "7d"), c.wide("day", "1d"), c.wide("hours", "3h")
		for _, a := range []*pending{hour, hours, day, week} {
			c.finish(a)
		}
		c.wantBegan("hour", "hours", "day", "week")
	})
}

func TestLittleWorkPassesMuchWork(t *testing.T) {
	// The memory has two turns, and each query needs one.
	withCrowd(t, Options{}, 960<<20, func(c *crowd) {
		ask := func(name, over string) *pending { return c.start(name, over, selects(5000), holds(10<<20)) }
		week := ask("week 1", "7d")
		ask("week 2", "7d")
		ask("week 3", "7d")
		hour := ask("hour 1", "1h")
		second := ask("hour 2", "1h")
		third := ask("hour 3", "1h")
		c.wantBegan("week 1", "week 2", "hour 1", "hour 2")
		c.finish(hour)
		c.wantBegan("hour 3")
		c.finish(week)
		c.wantBegan() // The hours keep the cores busy.
		c.finish(second)
		c.finish(third)
		c.wantBegan("week 3")
	})
}

func TestEqualQueriesWithSeveralSelectorsDoNotPassEachOther(t *testing.T) {
	withCrowd(t, Options{}, 0, func(c *crowd) {
		for i := range 5 {
			c.start(fmt.Sprint(i), "1d", selects(5000), selects(50_000))
		}
		c.wantBegan("0", "1")
	})
}

func TestAQueryThatTurnsOutFarWiderQueuesAgain(t *testing.T) {
	withCrowd(t, Options{}, 0, func(c *crowd) {
		for i := range 5 {
			c.start(fmt.Sprint(i), "1d", selects(100), selects(50_000))
		}
		c.wantBegan("0", "1")
		c.wantLoad(2, 3)
	})
}

func TestAStreamOfLessWorkStarvesNobody(t *testing.T) {
	withCrowd(t, Options{TurnsMax: 1}, 0, func(c *crowd) {
		running := c.wide("hour", "1h")
		c.wide("week", "7d")
		c.wantBegan("hour")
		// The week is due 23 seconds after its arrival, and an hour after one second.
		next := func() {
			time.Sleep(time.Second)
			before := running
			running = c.wide("hour", "1h")
			c.finish(before)
		}
		for range 21 {
			next()
			c.wantBegan("hour")
		}
		for range 3 {
			next()
		}
		if !slices.Contains(c.began, "week") {
			t.Errorf("began: %q", c.began)
		}
	})
}

func TestThoseThatPassStarveNobody(t *testing.T) {
	withCrowd(t, Options{TurnsMax: 1}, 0, func(c *crowd) {
		first := c.wide("first", "7d")
		c.wide("week", "7d")
		running := c.wide("hour", "1h")
		c.finish(first)
		c.wantBegan("first", "hour")
		for range 25 {
			time.Sleep(time.Second)
			before := running
			running = c.wide("hour", "1h")
			c.finish(before)
		}
		if at := slices.Index(c.began, "week"); at < 20 {
			t.Errorf("began: %q", c.began)
		}
	})
}

func TestAnybodyPassesAQueryThatTakesLong(t *testing.T) {
	withCrowd(t, Options{TurnsMax: 1, ConcurrentMax: 4}, 0, func(c *crowd) {
		c.wide("stuck", "1h")
		for i := range 5 {
			c.wide(fmt.Sprint(i), "7d")
		}
		c.wantBegan("stuck")
		long := c.engine.gate.turnLong()
		time.Sleep(long)
		c.wantBegan("0")
		time.Sleep(2 * long)
		c.wantBegan() // The other places are left to less work.
		c.finish(c.start("small", "5m", selects(1)))
	})
}

func TestAQueryThatWaitsForMemoryHoldsNoSlot(t *testing.T) {
	withCrowd(t, Options{}, 256<<20, func(c *crowd) {
		var all []*pending
		for i := range 65 {
			all = append(all, c.start(fmt.Sprint(i), "5m", holds(1<<20), holds(10<<20)))
		}
		c.wantBegan("0")
		c.wantLoad(1, 64)
		c.finish(c.start("small", "5m", selects(1)))
		c.wantBegan("small")

		// The waiters have a quarter of the memory. Those beyond it keep others from beginning.
		for i := range 40 {
			all = append(all, c.start(fmt.Sprint(65+i), "5m", holds(1<<20), holds(10<<20)))
		}
		if held := c.engine.options.Memory.Bytes(); held != (11+64+19)<<20 {
			t.Errorf("the queries hold %d MiB", held>>20)
		}
		for _, a := range all {
			c.finish(a)
		}
	})
}

func TestAHolderOfMemoryWaitsForNoTurn(t *testing.T) {
	withCrowd(t, Options{TurnsMax: 1}, 256<<20, func(c *crowd) {
		grow := make(chan struct{})
		first := c.start("has memory", "1d", holds(10<<20), func(context.Context) error { <-grow; return nil }, selects(5000))
		c.start("has the turn", "1d", selects(5000), holds(10<<20))
		close(grow)
		c.wantBegan("has memory")
		c.finish(first)
		c.wantBegan("has the turn")
	})
}

func TestARefusalNamesItsCause(t *testing.T) {
	withCrowd(t, Options{ConcurrentMax: 2, QueueMax: 1, QueueWait: time.Second}, 0, func(c *crowd) {
		c.wide("runs", "1d")
		if found := c.engine.Findings(); found != nil {
			t.Errorf("before any refusal: %+v", found)
		}
		waiting := c.wide("waits", "1d")
		c.wide("waits", "1d")
		c.wide("waits", "1d")
		if err := <-c.wide("finds no room", "1d").ended; !errors.Is(err, ErrQueueFull) || !strings.Contains(err.Error(), "too many wide queries") {
			t.Errorf("beyond the queue: %v", err)
		}
		c.finish(c.start("small", "5m", selects(1)))
		const ahead = "other wide queries were ahead of this one for 2s"
		if err := <-waiting.ended; !errors.Is(err, ErrQueueFull) || !strings.Contains(err.Error(), ahead) {
			t.Errorf("after the wait: %v", err)
		}
		synctest.Wait()
		found := c.engine.Findings()
		if len(found) != 1 || !strings.Contains(found[0].Details[0].Text, "Refused: 4.") || !strings.Contains(found[0].Details[0].Text, ahead) {
			t.Errorf("the status: %+v", found)
		}
		time.Sleep(refusalAgeMax + time.Second) // The first query times out meanwhile, by its own fault.
		if found := c.engine.Findings(); found != nil {
			t.Errorf("after a quiet time: %+v", found)
		}
	})
}

func TestATimeoutNamesTheQueueForWideQueries(t *testing.T) {
	withCrowd(t, Options{TurnsMax: 1}, 0, func(c *crowd) {
		c.start("runs", "1d", selects(100))
		w := tableWorld(hosts(100, "m"), 1, func(int, int) float64 { return 1 })
		r := instant("count_over_time(m[1d])")
		r.Timeout = time.Second
		if _, err := c.engine.Run(c.ctx, w.local(c.t), r); !errors.Is(err, promql.ErrQueryTimeout(phaseWideQueue)) {
			t.Error(err)
		}
	})
}

func TestAFineSubqueryMakesAQueryWide(t *testing.T) {
	withCrowd(t, Options{}, 0, func(c *crowd) {
		from := tableWorld(hosts(200, "m"), 1, func(int, int) float64 { return 1 }).local(c.t)
		for _, step := range []string{"1m", "1s"} {
			result, err := c.engine.Run(c.ctx, from, instant("max_over_time(m[1h:"+step+"])"))
			if err != nil {
				t.Fatal(err)
			}
			result.Close()
			if wide := c.engine.WideWithin(time.Minute); wide != (step == "1s") {
				t.Errorf("with steps of %s, wide is %t", step, wide)
			}
		}
	})
}

func TestAWaitIsNoCostOfAQuery(t *testing.T) {
	withCrowd(t, Options{TurnsMax: 1}, 0, func(c *crowd) {
		first := c.wide("runs", "1d")
		time.AfterFunc(3*time.Second, func() { close(first.finish) })
		result, err := c.engine.Run(c.ctx, scripted{read: selects(5000)}, instant("count_over_time(m[1d])"))
		if err != nil || result.Work.Busy != 0 {
			t.Fatalf("%+v, %v", result, err)
		}
		result.Close()
	})
}

func TestAnEngineWithoutTurnsLetsWideQueriesRun(t *testing.T) {
	withCrowd(t, Options{TurnsMax: -1}, 0, func(c *crowd) {
		for range 5 {
			c.wide("rule", "7d")
		}
		c.wantLoad(5, 0)
	})
}

func TestAQueryThatWaitsForAnotherHoldsNothing(t *testing.T) {
	withCrowd(t, Options{ConcurrentMax: 1}, 0, func(c *crowd) {
		kept := make(chan struct{})
		c.start("follows", "1d", selects(5000), func(ctx context.Context) error {
			return withoutSlot(ctx, func() error { <-kept; return nil })
		})
		leader := c.wide("leads", "1d")
		close(kept)
		c.wantBegan("leads")
		c.finish(leader)
		c.wantBegan("follows")
	})
}

// TestRandomCrowdsEnd mixes sizes, several workers and cancellations. Nobody else fails, and no slot is given twice.
func TestRandomCrowdsEnd(t *testing.T) {
	base := seeds.Of(t)
	for seed := range uint64(seeds.Count(t, "VARVE_CROWD_SEEDS", 10, 300)) {
		random := rand.New(rand.NewPCG(base, seed))
		slots := 1 + random.IntN(8)
		withCrowd(t, Options{ConcurrentMax: slots, TurnsMax: 1 + random.IntN(3)}, 1<<30, func(c *crowd) {
			var all sync.WaitGroup
			for range 150 {
				count, bytes := 1<<random.IntN(14), int64(1)<<(10+random.IntN(15))
				worker := func(ctx context.Context) error {
					err := errors.Join(holds(bytes)(ctx), selects(count)(ctx), holds(bytes)(ctx))
					if running := c.engine.gate.load().running; running > slots {
						t.Errorf("seed %d: %d of %d slots", seed, running, slots)
					}
					time.Sleep(20 * time.Millisecond)
					return err
				}
				from := scripted{read: func(ctx context.Context) error {
					other := make(chan error)
					go func() { other <- worker(ctx) }()
					return errors.Join(worker(ctx), <-other)
				}}
				r := instant(fmt.Sprintf("count_over_time(m[%dh])", 1<<random.IntN(8)))
				if random.IntN(5) == 0 {
					r.Timeout = time.Duration(1+random.IntN(200)) * time.Millisecond
				}
				all.Go(func() {
					result, err := c.engine.Run(c.ctx, from, r)
					if err == nil {
						result.Close()
					} else if r.Timeout == 0 {
						t.Errorf("seed %d: %v", seed, err)
					}
				})
				time.Sleep(time.Duration(random.IntN(3)) * time.Millisecond)
			}
			all.Wait()
		})
	}
}
