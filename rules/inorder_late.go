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

// A series that is silent after an outage has ended, was not scraped, or has a backlog. Only its return tells which.

// watchMax is how long after an outage a group watches for such a return.
const watchMax = time.Hour

// watch follows the input of a group after an outage.
type watch struct {
	recovered time.Time
	trails    map[string]*trail // by range selector
}

// trail is what the rounds have seen of one selector. Times are milliseconds.
type trail struct {
	end int64 // of the current round's range
	// earlier and current have each series' newest sample before and in the current round, by hash.
	earlier, current map[uint64]int64
	// done says that all series are back, or that watchMax has passed.
	done bool
}

// begin starts the watch, or prolongs it.
func (w *watch) begin(recovered time.Time) {
	w.recovered = recovered
	if w.trails == nil {
		w.trails = map[string]*trail{}
	}
}

// endRound ends the watch unless a selector of this round still needs it.
func (w *watch) endRound() {
	done := true
	for _, t := range w.trails {
		done = done && t.done
		t.done = true
	}
	if done {
		w.trails = nil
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
	watched := end.Sub(g.sequence.watch.recovered)
	t.done = watched > 0
	since := start
	for series, last := range t.earlier {
		if _, back := t.current[series]; back || watched >= watchMax {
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
		if t.earlier, err = g.newestSamples(ctx, v.LabelMatchers, stopped-g.tenant.env.Gaps.Lookback.Milliseconds(), start); err != nil {
			return nil, err
		}
		trails[v.String()] = t
	}
	if end > t.end {
		maps.Copy(t.earlier, t.current)
		maps.DeleteFunc(t.earlier, func(_ uint64, last int64) bool { return start-last > (owedMax + watchMax).Milliseconds() })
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
