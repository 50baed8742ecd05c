package rules

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/gap"
)

// narrowMax bounds the values of one label in the search for anchors.
const narrowMax = 1000

// watchInput returns the lookback with which a rule's next round finds all its anchors, or 0 for the usual one.
func (s *sequence) watchInput(ctx context.Context, rule int) (lookback time.Duration, err error) {
	if s == nil { // The group has no catch_up.
		return 0, nil
	}
	g := s.group
	onlyAnchors := g.tenant.env.Gaps.Gather != nil // A longer lookback must change nothing else.
	parser.Inspect(g.link(rule).expr, func(node parser.Node, path []parser.Node) error {
		switch n := node.(type) {
		case *parser.Call:
			onlyAnchors = onlyAnchors && n.Func.Name != "info"
		case *parser.VectorSelector:
			ranged := slices.ContainsFunc(path, func(p parser.Node) bool { _, is := p.(*parser.MatrixSelector); return is })
			onlyAnchors = onlyAnchors && ranged && !n.Smoothed
			if s.watch.follows(n.LabelMatchers) {
				err = errors.Join(err, s.watch.trailOf(n.LabelMatchers).err)
			}
		case *parser.MatrixSelector:
			if v, ok := n.VectorSelector.(*parser.VectorSelector); ok && v.Anchored {
				end := s.Next.Add(-v.OriginalOffset)
				needed, failure := s.findAnchors(ctx, v.LabelMatchers, end.Add(-cmp.Or(n.Range, g.interval)).UnixMilli(), end.UnixMilli())
				lookback = max(lookback, needed)
				err = errors.Join(err, failure)
			}
		}
		return nil
	})
	if err == nil && lookback > 0 && !onlyAnchors {
		return 0, s.loseNow(ctx, s.Next.Add(-lookback), "a rule that also reads instant values cannot look back over a silence")
	}
	return lookback, err
}

// findAnchors is watchInput for one range. A series that returns after a stale marker is a gap: it may have been
// counted under other labels meanwhile.
func (s *sequence) findAnchors(ctx context.Context, selector []*labels.Matcher, start, end int64) (lookback time.Duration, err error) {
	t, reach := s.group.tenant, start-s.group.tenant.env.Gaps.Lookback.Milliseconds()
	adrift, err := s.findAdrift(ctx, gap.Selection{Min: reach + 1, Max: end, Matchers: selector}, start)
	if err != nil || len(adrift) == 0 {
		return 0, err
	}
	wanted := map[uint64]bool{}
	for _, series := range adrift {
		wanted[series.Hash()] = true
	}
	oldest, ended := reach-owedMax.Milliseconds(), start
	narrowed := slices.Concat(selector, narrowTo(adrift))
	err = t.eachSeries(ctx, narrowed, oldest, start, func(series labels.Labels, it chunkenc.Iterator) bool {
		switch at, stale := lastValue(it, oldest, start); {
		case at == oldest || !wanted[series.Hash()]:
		case stale:
			ended = min(ended, at)
		default:
			lookback = max(lookback, time.Duration(start-at+1)*time.Millisecond)
		}
		return true
	})
	if err == nil && ended < start {
		from := s.Next.Add(-max(lookback+s.group.interval, time.Duration(end-ended)*time.Millisecond))
		return 0, s.loseNow(ctx, from, "a series has returned after its stale marker")
	}
	return lookback, err
}

// findAdrift is readInput without a count. It reads nothing if countInput has read the same range.
func (s *sequence) findAdrift(ctx context.Context, read gap.Selection, start int64) ([]labels.Labels, error) {
	if w := &s.watch; w.follows(read.Matchers) {
		if t := w.trailOf(read.Matchers); t.end == read.Max && t.end-start == s.group.interval.Milliseconds() {
			return t.adrift, nil
		}
	}
	return s.readInput(ctx, read, start, nil)
}

// lastValue returns the time of the newest value in a range, or its start, and whether a stale marker follows.
func lastValue(it chunkenc.Iterator, start, end int64) (at int64, stale bool) {
	at = start
	for kind := it.Seek(start); kind != chunkenc.ValNone && it.AtT() <= end; kind = it.Next() {
		if stale = isStale(kind, it); !stale {
			at = it.AtT()
		}
	}
	return at, stale
}

// narrowTo returns matchers for some series and few others. So a new pod does not make a round read a day of all pods.
func narrowTo(list []labels.Labels) (matchers []*labels.Matcher) {
	list[0].Range(func(l labels.Label) {
		values := map[string]bool{}
		for _, series := range list {
			if values[regexp.QuoteMeta(series.Get(l.Name))] = true; len(values) > narrowMax {
				return
			}
		}
		if m, err := labels.NewMatcher(labels.MatchRegexp, l.Name, strings.Join(slices.Sorted(maps.Keys(values)), "|")); err == nil {
			matchers = append(matchers, m)
		}
	})
	return matchers
}
