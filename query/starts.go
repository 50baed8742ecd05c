package query

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/metricsql/native"
	"github.com/varve-db/varve/series"
)

// Many panels of errors show zero all day, so the search for a cause is short.
const (
	offerSelectedMax  = 10_000 // series that the query has read
	offerSelectorsMax = 2
	offerSeriesMax    = 100 // of a selector
	offerPlainMax     = 4   // series of a selector that have no start timestamp
	offerBytesMax     = 1 << 20
	offerSpanMax      = 24 * time.Hour
)

// explainZeros adds an info to a result that is empty or zero, if rate or increase have read native deltas,
// or if its windows are too short for the samples. It also answers r.CheckDeltas.
func (e *Engine) explainZeros(ctx context.Context, from storage.Queryable, r Request, result *Result) {
	if r.CheckDeltas {
		if expr, err := e.parse(r.Query); err == nil {
			if all := gap.Selections(expr, r.Start, r.End, e.options.Lookback); len(all) > 0 && r.explainDeltas(ctx, from, all[0], result) {
				return
			}
		}
	}
	selected := result.Budget.Series()
	if !r.ExplainZeros || selected > offerSelectedMax || !onlyZeros(result.Value) {
		return
	}
	if selected == 0 && len(r.running.shards) == 0 && !r.running.reused {
		return
	}
	budget := NewBudget(offerBytesMax, offerSelectedMax)
	budget.memory = result.Budget.memory
	ctx = series.WithBudget(ctx, budget)
	for _, s := range e.counterSelections(r) {
		if startsLately(ctx, Limited(from, budget), s) && r.explainDeltas(ctx, from, s, result) {
			return
		}
	}
	if r.Origin.Rule != "" || r.running.work().Windows > 0 {
		return
	}
	for _, w := range e.narrowWindows(r) {
		if w.starved(ctx, Limited(from, budget)) {
			result.Warnings = annotations.New().Merge(result.Warnings)
			result.Warnings.Add(fmt.Errorf("%w: %s", annotations.PromQLInfo, w.advice()))
			return
		}
	}
}

func onlyZeros(value parser.Value) bool {
	switch v := value.(type) {
	case promql.Vector:
		return !slices.ContainsFunc(v, func(s promql.Sample) bool { return s.F != 0 || s.H != nil && s.H.Count != 0 })
	case promql.Matrix:
		return !slices.ContainsFunc(v, func(s promql.Series) bool {
			return slices.ContainsFunc(s.Floats, func(p promql.FPoint) bool { return p.F != 0 }) ||
				slices.ContainsFunc(s.Histograms, func(p promql.HPoint) bool { return p.H.Count != 0 })
		})
	}
	return false
}

// counterSelections returns what the first calls of rate and increase read, apart from subqueries.
// It returns nothing if the user has decided on start timestamps.
func (e *Engine) counterSelections(r Request) (all []gap.Selection) {
	decided := e.options.UseStartTimestamps || r.UseStartTimestamps != nil
	if decided || !strings.Contains(r.Query, "increase") && !strings.Contains(r.Query, "rate") {
		return nil
	}
	expr, err := e.parse(r.Query) // The evaluation has changed its own tree.
	if err != nil {
		return nil
	}
	var visit func(parser.Node)
	visit = func(node parser.Node) {
		switch n := node.(type) {
		case *parser.SubqueryExpr:
			return
		case *parser.Call:
			if name := native.Name(n); name == "increase" || name == "rate" {
				if window, ok := n.Args[0].(*parser.MatrixSelector); ok && window.RangeExpr == nil {
					if w := native.WindowOf(n); w != nil { // The margins count nothing.
						window.Range = time.Duration(w.Width) * time.Millisecond
						window.VectorSelector.(*parser.VectorSelector).OriginalOffset += time.Duration(w.Ahead) * time.Millisecond
					}
					all = append(all, gap.Selections(window, r.Start, r.End, 0)...)
				}
			}
		}
		for child := range parser.ChildrenIter(node) {
			visit(child)
		}
	}
	visit(expr)
	return all[:min(len(all), offerSelectorsMax)]
}

// startsLately reports whether a series began within s or shortly before, as deltas always do. An error only ends the search.
func startsLately(ctx context.Context, from storage.Queryable, s gap.Selection) bool {
	s.Min = max(s.Min, s.Max-offerSpanMax.Milliseconds())
	q, err := from.Querier(s.Min, s.Max)
	if err != nil {
		return false
	}
	defer func() { _ = q.Close() }() // It has only read.
	set := q.Select(ctx, false, &storage.SelectHints{Start: s.Min, End: s.Max, Limit: offerSeriesMax}, s.Matchers...)
	var it chunkenc.Iterator
	for seen, plain := 0, 0; seen < offerSeriesMax && plain < offerPlainMax && set.Next(); seen++ {
		it = set.At().Iterator(it)
		if it.Seek(s.Min) == chunkenc.ValNone {
			continue
		}
		if start := it.AtST(); start == 0 {
			plain++
		} else if start > s.Min-deltaMargin.Milliseconds() {
			return true
		}
	}
	return false
}
