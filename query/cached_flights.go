package query

import (
	"context"
	"sync"

	"github.com/varve-db/varve/query/exec"
)

// In an incident, many people open one dashboard within seconds, and none of them finds its results in the cache
// yet. So a query waits while an equal one computes all its steps, and then takes them from the cache.

// flights are the evaluations that have missed the cache and are still running, at most one for each key.
type flights struct {
	mu      sync.Mutex
	running map[string]*flight
}

type flight struct {
	grid      exec.Grid
	done      chan struct{}
	abandoned bool // its caller has gone; set before done is closed
}

// begin announces an evaluation of all steps. end must be called once its result is kept, or will not be.
func (f *flights) begin(key string, grid exec.Grid) (end func(abandoned bool)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.running[key] != nil {
		return func(bool) {}
	}
	if f.running == nil {
		f.running = map[string]*flight{}
	}
	own := &flight{grid: grid, done: make(chan struct{})}
	f.running[key] = own
	return func(abandoned bool) {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.running, key)
		own.abandoned = abandoned
		close(own.done)
	}
}

// find returns the evaluation that computes most steps of a grid, and few others. So a query of an hour never waits for one of a day.
func (f *flights) find(key string, grid exec.Grid) *flight {
	f.mu.Lock()
	defer f.mu.Unlock()
	other := f.running[key]
	if other == nil {
		return nil
	}
	common := exec.Grid{Start: max(grid.Start, other.grid.Start), End: min(grid.Last(), other.grid.Last()), Step: grid.Step}
	if 4*common.Count() < 3*max(grid.Count(), other.grid.Count()) {
		return nil
	}
	return other
}

// awaitEqual waits for an equal query that is being computed, within the query's own timeout. It comes before the
// view opens, so the waiting query holds no samples, and no slot here or on a shard.
func (k *keptResult) awaitEqual(ctx context.Context) error {
	for k != nil {
		other := k.flights.find(k.key, k.grid)
		if other == nil {
			break
		}
		k.results.metrics.waits.Inc()
		err := withoutSlot(ctx, func() error {
			select {
			case <-other.done:
				return nil
			case <-ctx.Done():
				return atPhase(ctx.Err(), "the wait for an equal query")
			}
		})
		if err != nil {
			return err
		}
		k.mark = k.changes.Mark()
		// The next query would fail too, or not be kept either. But a closed tab only hands the work on.
		if !other.abandoned {
			break
		}
	}
	return nil
}
