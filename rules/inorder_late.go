package rules

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

// Each round looks for samples that have arrived after their rounds: within the lookback, and in the silence of each
// series that returns.
//
// A series that is silent after an outage has ended, was not scraped, or has a backlog. Only its return tells which.

// watchMax is how long after an outage, or after a series' last sample, a group watches for such a return.
const watchMax = time.Hour

// watch follows the input of a group.
type watch struct {
	recovered time.Time         // the end of an outage; zero once all trails are done
	trails    map[string]*trail // by range selector
}

// trail is what the rounds have seen of one selector. Times are milliseconds.
type trail struct {
	end int64 // of the current round's range
	// earlier and current have each series' newest sample before and in the current round, by hash.
	earlier, current map[uint64]int64
	// done says that all series are back, or that watchMax has passed.
	done bool
	// followed says that a rule of the current round has the selector.
	followed bool
}

// endRound forgets the outage unless a selector of this round still needs it.
func (w *watch) endRound() {
	maps.DeleteFunc(w.trails, func(_ string, t *trail) bool { return !t.followed })
	done := true
	for _, t := range w.trails {
		done = done && t.done
		t.followed = false
	}
	if done {
		w.recovered = time.Time{}
	}
}

// followTrail stores a gap if earlier rounds have missed samples.
func (g *Group) followTrail(ctx context.Context, v *parser.VectorSelector) error {
	end := g.sequence.next.Add(-v.OriginalOffset)
	start := end.Add(-g.interval).UnixMilli()
	t, err := g.moveTrail(ctx, v, start, end.UnixMilli())
	if err != nil {
		return err
	}
	recovered := g.sequence.watch.recovered
	watched := end.Sub(recovered)
	t.followed = true
	t.done = watched > 0
	since := start - g.trailReach().Milliseconds()
	for series, last := range t.earlier {
		if _, back := t.current[series]; back || watched >= watchMax && !recovered.IsZero() {
			since = min(since, last)
		} else {
			t.done = false
		}
	}
	stored, err := g.newestSamples(ctx, v.LabelMatchers, since, start)
	maps.DeleteFunc(stored, func(series uint64, last int64) bool { return last <= t.earlier[series] })
	if err == nil && len(stored) > 0 {
		err = g.loseNow(ctx, time.UnixMilli(since).Add(v.OriginalOffset), "input has arrived after its rounds")
		maps.Copy(t.earlier, stored)
	}
	return err
}

// trailReach is how far back each round looks for late samples.
func (g *Group) trailReach() time.Duration { return max(g.tenant.env.Gaps.Lookback, g.interval) }

// moveTrail brings a selector's trail to a round. A new trail begins with the series that were written last.
func (g *Group) moveTrail(ctx context.Context, v *parser.VectorSelector, start, end int64) (t *trail, err error) {
	trails := g.sequence.watch.trails
	if t = trails[v.String()]; t == nil {
		s := survey{tenant: g.tenant, start: start}
		stopped, err := s.lastBeforeStart(ctx, v.LabelMatchers)
		if err != nil {
			return nil, err
		}
		t = &trail{}
		if t.earlier, err = g.newestSamples(ctx, v.LabelMatchers, stopped-g.trailReach().Milliseconds(), start); err != nil {
			return nil, err
		}
		trails[v.String()] = t
	}
	if end > t.end {
		maps.Copy(t.earlier, t.current)
		kept := watchMax + g.trailReach()
		if !g.sequence.watch.recovered.IsZero() {
			kept += owedMax
		}
		maps.DeleteFunc(t.earlier, func(_ uint64, last int64) bool { return start-last > kept.Milliseconds() })
	}
	t.end = end
	t.current, err = g.newestSamples(ctx, v.LabelMatchers, start, end)
	return t, err
}

// newestSamples returns the time of each series' newest value in a range that is open on the left.
func (g *Group) newestSamples(ctx context.Context, selector []*labels.Matcher, start, end int64) (map[uint64]int64, error) {
	s, newest := survey{tenant: g.tenant}, map[uint64]int64{}
	err := s.each(ctx, selector, start, end, func(series labels.Labels, it chunkenc.Iterator) bool {
		if last, _ := lastValue(it, start, end); last > start {
			newest[series.Hash()] = last
		}
		return true
	})
	return newest, err
}

// loseNow stores a lost gap from a time to the end of the next round.
func (g *Group) loseNow(ctx context.Context, from time.Time, why string) error {
	g.lose(g.outputs(), from, g.sequence.next.Add(g.interval), why)
	if keeper := g.tenant.env.Gaps.Keeper; keeper != nil {
		if err := keeper.Sync(ctx); err != nil {
			return fmt.Errorf("store the gap of lost rounds: %w", err)
		}
	}
	return nil
}
