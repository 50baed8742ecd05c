package transfer

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sort"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// A copy has its samples between the rounds. So a result ends where queries begin to see its copy, and returns
// where they cease to. A sum then counts one of the two at any time.

// storedPoints returns the samples of a rule's stored series, with their stale markers, in the order of time.
func (b *backfill) storedPoints(ctx context.Context, r recording, times reach) (map[string][]point, error) {
	name := []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, series.MetricName, r.name)}
	r.labels.Range(func(l labels.Label) { name = append(name, labels.MustNewMatcher(labels.MatchEqual, l.Name, l.Value)) })
	from := &remoteRead{url: b.server.route("read?stored=1"), http: b.server.HTTP, filter: Filter{Selectors: [][]*labels.Matcher{name}}}
	points := map[string][]point{}
	var builder labels.ScratchBuilder
	err := rowFilter(func(ls series.Labels) (series.Labels, func(point) bool, error) {
		decoded, err := ls.Decode(&builder)
		key := decoded.String()
		return ls, func(p point) bool {
			points[key] = append(points[key], p)
			return false
		}, err
	}).read(ctx, from, Part{from: times.min, to: times.max}, nil)
	if err != nil && !errors.Is(err, ErrIncomplete) { // A gap in the results is the reason for many a backfill.
		return nil, err
	}
	for _, list := range points {
		slices.SortFunc(list, func(a, b point) int { return cmp.Compare(a.t, b.t) })
	}
	return points, nil
}

// appendVisible adds the times at which queries see each sample of a series.
func appendVisible(to []reach, points []point, lookback int64) []reach {
	for i, p := range points {
		end := p.t + lookback
		if i+1 < len(points) {
			end = min(end, points[i+1].t)
		}
		if !p.stale {
			to = append(to, reach{p.t, end - 1})
		}
	}
	return to
}

// fitSeams fits the rounds of a result to the times of its copies, in which none of them lies. Own is what the server has of the result.
func (b *backfill) fitSeams(part Part, rounds []recordedPoint, copied []reach, own []point) {
	step := b.rules[part.index].step
	slices.SortFunc(copied, func(a, b reach) int { return cmp.Compare(a.min, b.min) })
	returns := part.from - step
	for i := range rounds {
		p := &rounds[i]
		at := int64(p.Timestamp)
		for ; len(copied) > 0 && copied[0].min <= at; copied = copied[1:] {
			returns = max(returns, copied[0].max+1)
		}
		betweenRounds := at-step < returns && returns < at
		if betweenRounds && returns >= part.from && step <= b.lookback {
			p.early = at - returns
		}
		visibleFor := step
		if at == part.to {
			visibleFor = b.lookback
		}
		if len(copied) == 0 || copied[0].min > at+visibleFor {
			continue
		}
		p.yields = true
		// A stored series that goes on, or has its marker, stays as it is.
		next := sort.Search(len(own), func(i int) bool { return own[i].t > at })
		if next == len(own) || own[next].t > max(copied[0].min, at+step) {
			p.lasts = copied[0].min - at
		}
	}
}
