package rules

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

// resume finds the owed rounds in the stored results. A group without any begins with the round that was due at its start.
func (s *sequence) resume(ctx context.Context) error {
	g := s.group
	starts := map[string]time.Time{}
	s.seam = time.Time{}
	for _, name := range g.outputs() {
		newest, err := s.newestResult(ctx, name)
		switch {
		case err != nil:
			return err
		case newest.IsZero():
		case newest.Equal(g.roundUntil(newest)):
			starts[name] = newest
		default: // The range of the very next round would count some samples again.
			starts[name] = g.roundUntil(newest).Add(2 * g.interval)
			if s.seam.IsZero() || newest.Before(s.seam) {
				s.seam = newest
			}
		}
	}
	s.starts = starts
	s.continues = len(starts) > 0
	s.punctual = false
	s.Next = g.roundUntil(cmp.Or(s.Next, s.began.Add(-g.offset)))
	if s.continues {
		s.Next = slices.MinFunc(slices.Collect(maps.Values(starts)), time.Time.Compare)
	}
	return nil
}

// newestResult returns the time of a metric's last round, or zero.
func (s *sequence) newestResult(ctx context.Context, name string) (newest time.Time, err error) {
	to := s.group.tenant.env.Now().Add(s.group.interval) // The last evaluator's clock may be ahead.
	for width := 3*s.group.interval + s.group.offset; err == nil && newest.IsZero() && to.Unix() > 0; width *= 2 {
		err = s.eachResult(ctx, name, to.Add(-width), to, func(_ labels.Labels, round time.Time, _ bool) {
			newest = later(newest, round)
		})
		to = to.Add(-width)
	}
	return newest, err
}

// readRound returns the hashes of a metric's series that have a value in a round, and the other series that have not ended.
func (s *sequence) readRound(ctx context.Context, name string, at time.Time) (taken map[uint64]bool, open []labels.Labels, err error) {
	taken = map[uint64]bool{}
	from := at.Add(-max(s.group.tenant.env.Gaps.Lookback, s.group.interval))
	err = s.eachResult(ctx, name, from, at, func(series labels.Labels, last time.Time, stale bool) {
		switch {
		case stale:
		case last.Equal(at):
			taken[series.Hash()] = true
		default:
			open = append(open, series.Copy())
		}
	})
	return taken, open, err
}

// eachResult visits the last sample of each series of a metric in a span of time, and says whether it is a stale marker.
// It passes over the markers between two rounds, such as those of a removed rule.
func (s *sequence) eachResult(ctx context.Context, name string, from, to time.Time, visit func(labels.Labels, time.Time, bool)) error {
	t := s.group.tenant
	selector := []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, model.MetricNameLabel, name)}
	err := t.eachSeries(ctx, selector, from.UnixMilli(), to.UnixMilli(), func(series labels.Labels, it chunkenc.Iterator) bool {
		var last time.Time
		var ended bool
		for kind := it.Seek(from.UnixMilli()); kind != chunkenc.ValNone && it.AtT() <= to.UnixMilli(); kind = it.Next() {
			if stale := isStale(kind, it); !stale || it.AtT()%s.group.interval.Milliseconds() == 0 {
				last = time.UnixMilli(it.AtT()).UTC()
				ended = stale
			}
		}
		if !last.IsZero() {
			visit(series, last, ended)
		}
		return true
	})
	if err != nil {
		return fmt.Errorf("read the results of %s: %w", name, err)
	}
	return nil
}
