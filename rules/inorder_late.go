package rules

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/rules/ledger"
)

// How a group with catch_up notices input that arrives after its round, at any age.
//
//  1. Before its queries, a round counts the samples of each selector into a ledger. So a query reads at least these.
//  2. The ledgers are stored before the round's results (inorder_rows.go).
//  3. The storage says how far back the tenant's writes have reached. A new evaluator assumes all times.
//  4. These times are counted again: the lookback in step 1, and older times by an audit between two rounds.
//  5. A count that has grown enters the ledger only after its lost gap is stored.

// auditShare is the part of an interval after which an audit begins no further read.
const auditShare = 20

// doubtShown is how long the rules of a group warn of deleted input.
const doubtShown = 24 * time.Hour

// Changes tells how far back the writes of a tenant have reached. Marks hold only for equal Changes.
type Changes interface {
	// Mark returns the present moment.
	Mark() uint64
	// Since returns the earliest sample time that may have changed after a mark.
	Since(mark uint64) int64
}

// watch follows the input of a group.
type watch struct {
	names []string // the group's metrics in order; nil until the trails are loaded
	// trails also has the selectors of earlier definitions. turn is the trail of the last audit.
	trails   []*trail
	turn     int
	obsolete [][]byte // the keys of rows that the next write deletes
	changes  Changes
	mark     uint64
	// doubts warn of the deletion of input that was found at doubted.
	doubts  []string
	doubted time.Time
}

// trail is what the rounds have seen of one selector.
type trail struct {
	ledger.Ledger
	selector []*labels.Matcher
	text     string
	// The other fields are of the current round. end is the last millisecond that it reads.
	used   bool
	end    int64
	adrift []labels.Labels
	err    error
}

// trailOf returns a selector's trail, which may be new.
func (w *watch) trailOf(selector []*labels.Matcher) *trail {
	text, _ := gap.Matchers(selector).MarshalText() // It cannot fail.
	if i := slices.IndexFunc(w.trails, func(t *trail) bool { return t.text == string(text) }); i >= 0 {
		return w.trails[i]
	}
	t := &trail{selector: selector, text: string(text)}
	w.trails = append(w.trails, t)
	return t
}

// follows reports whether a selector may read more than the group's own results.
func (w *watch) follows(selector []*labels.Matcher) bool {
	return len(selector) > 0 && !slices.ContainsFunc(selector, func(m *labels.Matcher) bool {
		return m.Name == model.MetricNameLabel && m.Type == labels.MatchEqual && slices.Contains(w.names, m.Value)
	})
}

// countInput takes steps 1 to 3 for the next round. A selector that cannot be read fails only its rules.
func (s *sequence) countInput(ctx context.Context) error {
	if err := s.loadTrails(ctx); err != nil {
		return err
	}
	s.aimTrails()
	if err := s.touchTrails(ctx); err != nil {
		return err
	}
	if err := s.rewindTrails(ctx); err != nil {
		return err
	}
	interval, lookback := s.group.interval.Milliseconds(), s.group.tenant.env.Gaps.Lookback.Milliseconds()
	for _, t := range s.watch.trails {
		start := t.end - interval
		if t.used {
			t.Extend(start, t.end)
		}
		if t.Age(interval, s.expiries(t.selector)); !t.used {
			continue
		}
		from := start - max(lookback, interval) // The last round's results have touched its span.
		count := t.Recount(from, t.end)
		t.adrift, t.err = s.readInput(ctx, gap.Selection{Min: from + 1, Max: t.end, Matchers: t.selector}, start, count)
		if t.err != nil {
			t.Abandon(count)
		} else if err := s.settle(ctx, t, count); err != nil {
			return err
		}
	}
	return s.storeTrails(ctx)
}

// aimTrails finds how far the next round reads each selector.
func (s *sequence) aimTrails() {
	w := &s.watch
	for _, t := range w.trails {
		t.used = false
		t.end = gap.Earliest
		t.adrift = nil
	}
	for i := range s.group.rules {
		parser.Inspect(s.group.link(i).expr, func(node parser.Node, path []parser.Node) error {
			if v, ok := node.(*parser.VectorSelector); ok && w.follows(v.LabelMatchers) {
				end := s.Next.Add(-v.OriginalOffset)
				for _, outer := range path {
					if subquery, ok := outer.(*parser.SubqueryExpr); ok {
						end = end.Add(-subquery.OriginalOffset)
					}
				}
				t := w.trailOf(v.LabelMatchers)
				t.used = true
				t.end = max(t.end, end.UnixMilli())
			}
			return nil
		})
	}
	w.dropOldTrails()
}

// touchTrails takes step 3.
func (s *sequence) touchTrails(ctx context.Context) error {
	w, earliest := &s.watch, int64(math.MinInt64)
	if ask := s.group.tenant.env.Gaps.Changes; ask != nil {
		changes, err := ask(ctx, s.group.id.Tenant, s.Next)
		if err != nil {
			return fmt.Errorf("look for late input: %w", err)
		}
		mark := changes.Mark()
		if changes == w.changes {
			earliest = changes.Since(w.mark)
		}
		w.changes = changes
		w.mark = mark
	}
	for _, t := range w.trails {
		t.Touch(earliest)
	}
	return nil
}

// rewindTrails forgets the counts of an earlier attempt at the next round, unless that attempt has stored a value.
func (s *sequence) rewindTrails(ctx context.Context) error {
	w := &s.watch
	counted := func(t *trail) bool { return t.used && t.End() >= t.end }
	if !slices.ContainsFunc(w.trails, counted) {
		return nil
	}
	for _, name := range w.names {
		if taken, _, err := s.readRound(ctx, name, s.Next); err != nil || len(taken) > 0 {
			return err
		}
	}
	for _, t := range w.trails {
		if counted(t) {
			t.Rewind(t.end - s.group.interval.Milliseconds())
		}
	}
	return nil
}

// readInput adds the values of a selection to a count, which may be nil. It returns the series that are adrift:
// they have a value after start, and no anchor in the lookback before start.
func (s *sequence) readInput(ctx context.Context, read gap.Selection, start int64, count *ledger.Count,
) (adrift []labels.Labels, err error) {
	g := s.group
	t, reach := g.tenant, start-g.tenant.env.Gaps.Lookback.Milliseconds()
	err = t.eachSeries(ctx, read.Matchers, read.Min, read.Max, func(series labels.Labels, it chunkenc.Iterator) bool {
		_, own := slices.BinarySearch(s.watch.names, series.Get(model.MetricNameLabel))
		hash, first := labels.StableHash(series), reach
		for kind := it.Seek(read.Min); kind != chunkenc.ValNone; kind = it.Next() {
			at, bits := sampleBits(kind, it)
			if at > read.Max || bits == value.StaleNaN {
				continue
			}
			if first == reach {
				first = max(at, reach)
			}
			if !own {
				count.Add(hash, at, bits)
			}
		}
		if first > start {
			adrift = append(adrift, series.Copy())
		}
		return true
	})
	return adrift, err
}

// sampleBits returns the time and the value of a sample.
func sampleBits(kind chunkenc.ValueType, it chunkenc.Iterator) (at int64, bits uint64) {
	if kind != chunkenc.ValFloat {
		at, h := it.AtFloatHistogram(nil)
		return at, ledger.HistogramBits(h)
	}
	at, v := it.At()
	return at, math.Float64bits(v)
}

// settle takes step 5.
func (s *sequence) settle(ctx context.Context, t *trail, count *ledger.Count) error {
	if from, late := t.Late(count); late {
		if err := s.loseNow(ctx, time.UnixMilli(from), "input has arrived after its rounds"); err != nil {
			t.Abandon(count)
			return err
		}
	}
	if from, deleted := t.Deleted(count); deleted {
		s.watch.doubt(time.UnixMilli(from), s.group.tenant.env.Now())
	}
	t.Accept(count)
	return nil
}

// doubt notes that input was deleted from a time on. A deletion is no gap, since the results are mostly right.
func (w *watch) doubt(from, now time.Time) {
	w.doubted = now
	w.doubts = []string{"input of about " + from.UTC().Format(time.RFC3339) + " was deleted, and the results still count it; " +
		"if samples of the deleted times were written during the deletion or soon after it, the results lack them without a gap"}
}

// warnings returns the doubts that the group's rules show.
func (w *watch) warnings(now time.Time) []string {
	if now.Sub(w.doubted) > doubtShown {
		return nil
	}
	return w.doubts
}

// audit takes step 4 for old times. The selectors take turns, and the next round's audit goes on with the rest.
func (s *sequence) audit(ctx context.Context) {
	w, end := &s.watch, time.Now().Add(s.group.interval/auditShare)
	for idle := 0; idle < len(w.trails) && time.Now().Before(end); idle++ {
		w.turn = (w.turn + 1) % len(w.trails)
		t := w.trails[w.turn]
		count := t.Audit()
		if count == nil {
			continue
		}
		idle = -1
		from, to, last := count.Next()
		_, err := s.readInput(ctx, gap.Selection{Min: from + 1, Max: to, Matchers: t.selector}, to, count)
		if err != nil {
			t.Abandon(count)
		} else if last {
			err = s.settle(ctx, t, count)
		}
		if err = errors.Join(err, ctx.Err()); err != nil {
			s.group.problem = fmt.Errorf("look for late input: %w", err)
			return
		}
	}
}

// loseNow stores a lost gap from a time to the end of the next round.
func (s *sequence) loseNow(ctx context.Context, from time.Time, why string) error {
	_, err := s.storeLoss(ctx, from, s.Next.Add(s.group.interval), why)
	return err
}
