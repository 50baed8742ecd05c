package rules

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

// inputLookback is how long before an outage a series must have had a sample to count as input.
const inputLookback = 5 * time.Minute

// freshness says how much of a rule's input is known to be newer than the start.
type freshness int

const (
	// inputUnknown: a result may rest on samples from before the outage, or on their absence.
	inputUnknown freshness = iota
	// inputResumed: every series has a new sample, but ranges still span the outage.
	inputResumed
	// inputNew: the rule reads new samples only.
	inputNew
)

// freshness examines the input of a rule that was last evaluated at seen, before an outage.
// Whatever it cannot prove is inputUnknown, and the alerts then wait for their deadlines.
func (g *Group) freshness(ctx context.Context, r *rule, seen, at time.Time) freshness {
	// A rule writes new samples from old ones, so the age of its results proves nothing.
	derived := func(name string) bool {
		return name == alertsMetric || name == forStateMetric || g.tenant.definesName(name)
	}
	expr, err := parser.NewParser(parser.Options{EnableExperimentalFunctions: true}).ParseExpr(r.query)
	if err != nil || r.inputs.Unnamed || slices.ContainsFunc(r.inputs.Metrics, derived) {
		return inputUnknown
	}
	best := freshnessLimit(expr)
	for _, matchers := range parser.ExtractSelectors(expr) {
		if best == inputUnknown {
			break
		}
		if resumed, err := g.resumed(ctx, matchers, seen, at); err != nil || !resumed {
			return inputUnknown
		}
	}
	return best
}

// freshnessLimit returns the most that new samples can prove for an expression.
func freshnessLimit(expr parser.Expr) freshness {
	limit := inputNew
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		switch n := node.(type) {
		case *parser.MatrixSelector:
			limit = min(limit, inputResumed)
		case *parser.SubqueryExpr:
			limit = inputUnknown // its steps lag behind the newest sample
		case *parser.VectorSelector:
			if n.OriginalOffset != 0 || n.OriginalOffsetExpr != nil || n.Timestamp != nil {
				limit = inputUnknown
			}
		}
		return nil
	})
	return limit
}

// resumed reports whether a selector has samples since the start, in all series that were alive.
func (g *Group) resumed(ctx context.Context, matchers []*labels.Matcher, seen, at time.Time) (resumed bool, err error) {
	from, to := seen.Add(-g.offset-inputLookback), at.Add(-g.offset)
	q, err := g.tenant.env.backend.Queryable(g.id.Tenant).Querier(from.UnixMilli(), to.UnixMilli())
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, q.Close()) }()
	set := q.Select(ctx, false, &storage.SelectHints{Start: from.UnixMilli(), End: to.UnixMilli()}, matchers...)
	var it chunkenc.Iterator
	for set.Next() {
		it = set.At().Iterator(it)
		renewed, alive := hasSampleSince(it, g.tenant.started.UnixMilli())
		if it.Err() != nil || alive && !renewed {
			return false, it.Err()
		}
		resumed = resumed || renewed
	}
	return resumed, set.Err()
}

// hasSampleSince also reports whether the series was alive before that time.
func hasSampleSince(it chunkenc.Iterator, since int64) (found, alive bool) {
	for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
		if it.AtT() >= since {
			return true, alive
		}
		alive = true
		if kind == chunkenc.ValFloat {
			_, v := it.At()
			alive = !value.IsStaleNaN(v)
		}
	}
	return false, alive
}
