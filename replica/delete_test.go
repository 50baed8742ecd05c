package replica

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/cluster/sim"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// TestDeletionsInStorm deletes a series again and again while nodes lose power: on all of them
// goes what was acknowledged before, and what came after stays. Odd seeds number the deletions,
// and log each again after later writes.
func TestDeletionsInStorm(t *testing.T) {
	for seed := range uint64(seeds.Count(t, "VARVE_SIM_SEEDS", 2, 200)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			sim.Run(t, seed, startNode, func(t *testing.T, w *sim.World) { deletions(t, w, seed%2 == 1) })
		})
	}
}

func deletions(t *testing.T, w *sim.World, numbered bool) {
	for id := range uint64(3) {
		w.Boot(id+1, sim.NewDisk())
	}
	w.Weather = sim.Storm
	gone := labels.FromStrings("__name__", "m", "kept", "no")
	// anywhere asks one node after the other until one has done it.
	anywhere := func(ask func(ctx context.Context, n *simNode) error) {
		for {
			n, ok := w.Node(1 + uint64(w.Random.IntN(3))).(*simNode)
			if !ok || n == nil {
				w.Step()
				continue
			}
			done := make(chan error, 1)
			go func() {
				ctx, cancel := w.Timeout(3 * time.Second)
				defer cancel()
				done <- ask(ctx, n)
			}()
			synctest.Wait()
			for waits := true; waits; {
				select {
				case err := <-done:
					if err == nil {
						return
					}
					waits = false
				default:
				}
				w.Step()
			}
		}
	}
	var last int64
	const rounds = 6
	for round := range uint64(rounds) {
		for range 5 {
			last = time.Now().UnixMilli()
			anywhere(func(ctx context.Context, n *simNode) error {
				b := new(series.Batch)
				b.AddSeries(gone)
				b.AddSample(last, 0, 1)
				_, err := n.db.Append(ctx, 0, b)
				return err
			})
		}
		from := last
		wanted := tsdb.Deletion{Max: from, Selectors: [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "kept", "no")}}}
		remove := func(ctx context.Context, n *simNode) error {
			if !numbered {
				_, err := n.replica.Delete(ctx, wanted)
				return err
			}
			d := NewDeletion(wanted)
			d.Number = round + 1
			if err := n.replica.LogDeletion(ctx, d); !errors.Is(err, ErrOutOfOrder) {
				return err
			}
			return nil
		}
		anywhere(remove)
		last = time.Now().UnixMilli()
		anywhere(func(ctx context.Context, n *simNode) error {
			b := new(series.Batch)
			b.AddSeries(gone)
			b.AddSample(from, 0, 2) // a time that was deleted
			b.AddSample(last, 0, 3)
			_, err := n.db.Append(ctx, 0, b)
			return err
		})
		if numbered {
			anywhere(remove)
		}
		last = from
	}
	w.Heal()
	for range 3000 { // deletions go on after their requests
		w.Step()
	}
	for _, id := range w.Nodes() {
		n := w.Node(id).(*simNode)
		if got := len(samplesOf(t, n.db)[gone.String()]); got != 2 {
			t.Errorf("node %d has %d samples of the series, want the 2 that came after its last deletion", id, got)
		}
		if got := n.replica.Deletions(); numbered && got != (Numbers{Logged: rounds, Done: rounds}) {
			t.Errorf("node %d has the numbers %+v", id, got)
		}
		if row, err := n.store.Get(keptKey(1)); numbered && (CheckDeletion(keptKey(1), row) != nil || CheckDeletion(keptKey(2), row) == nil) {
			t.Errorf("node %d: the check misjudges the row %q: %v", id, row, err)
		}
		if s := n.replica.Log().Status(); s.Err != nil && !errors.Is(s.Err, context.Canceled) {
			t.Errorf("node %d: %v", id, s.Err)
		}
	}
}
