package query

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/metricsql/native"
)

// pairwise are the functions that need two samples.
var pairwise = []string{"rate", "irate", "increase", "delta", "idelta", "deriv", "predict_linear"}

// stepWindows are the windows of a selector. The first begins at Min. Lengths are milliseconds.
type stepWindows struct {
	gap.Selection
	selector    string
	function    string // that needs two samples, or ""
	width, step int64
	anchor      int64 // how far before a window the earlier sample may lie
	ahead       int64 // the part of width that follows the window as it was written
}

// narrowWindows returns those of the first selectors that sparse samples may leave without a value, apart from subqueries.
// Of equal selectors the widest counts, since a query often falls back on it.
func (e *Engine) narrowWindows(r Request) (all []stepWindows) {
	if r.Lookback <= 0 {
		r.Lookback = e.options.Lookback
	}
	if r.Step <= r.Lookback && !strings.Contains(r.Query, "[") {
		return nil
	}
	expr, err := e.parse(r.Query) // The evaluation has changed its own tree.
	if err != nil {
		return nil
	}
	parser.Inspect(expr, func(node parser.Node, path []parser.Node) error {
		if w, ok := windowsOf(node, path, r); ok {
			i := slices.IndexFunc(all, func(other stepWindows) bool { return other.selector == w.selector })
			if i < 0 && len(all) < offerSelectorsMax {
				all = append(all, w)
			} else if i >= 0 && w.width+w.anchor > all[i].width+all[i].anchor {
				all[i] = w
			}
		}
		return nil
	})
	return all
}

// windowsOf returns false unless the node is a selector that needs two samples, or that skips times between the steps.
func windowsOf(node parser.Node, path []parser.Node, r Request) (w stepWindows, ok bool) {
	v, ok := node.(*parser.VectorSelector)
	if !ok || v.Smoothed || v.OriginalOffsetExpr != nil {
		return w, false
	}
	width := r.Lookback
	var margins *native.Window
	for _, above := range path {
		switch n := above.(type) {
		case *parser.SubqueryExpr:
			return w, false
		case *parser.MatrixSelector:
			width = n.Range // 0 if it is computed
		case *parser.Call:
			margins = native.WindowOf(n)
			if name := native.Name(n); slices.Contains(pairwise, name) {
				w.function = name
			}
		}
	}
	if v.Anchored {
		w.anchor, v.Anchored = r.Lookback.Milliseconds(), false
	}
	w.Selection = gap.Selections(v, r.Start, r.End, width)[0]
	w.selector = (&parser.VectorSelector{Name: v.Name, LabelMatchers: v.LabelMatchers}).String()
	w.width, w.step = width.Milliseconds(), max(r.Step.Milliseconds(), 1)
	if margins != nil { // Its range includes them.
		w.anchor, w.ahead = margins.Before, margins.Ahead
		w.Min += w.anchor
		w.width -= w.anchor
		return w, w.function != ""
	}
	return w, w.width > 0 && (w.function != "" || w.step > w.width)
}

// serves reports whether a step gets a value from the sample at t and the one before it.
func (w stepWindows) serves(before, t int64) bool {
	opens := w.Min + max(t-w.Min-w.width+w.step, 0)/w.step*w.step // the first window that has not closed before t
	inWindow := opens <= t && opens+w.width-1 <= w.Max
	enoughSamples := w.function == "" || before >= opens-w.anchor
	return inWindow && enoughSamples
}

// starved reports whether the first series have samples, and none of them serves a step. An error only ends the search.
func (w stepWindows) starved(ctx context.Context, from storage.Queryable) (seen bool) {
	judged := max(w.Min, w.Max-max(offerSpanMax.Milliseconds(), 3*w.step))
	first := max(w.Min, judged-w.width) - w.anchor
	q, err := from.Querier(first, w.Max)
	if err != nil {
		return false
	}
	defer func() { _ = q.Close() }() // It has only read.
	set := q.Select(ctx, false, &storage.SelectHints{Start: first, End: w.Max, Limit: offerSeriesMax}, w.Matchers...)
	var it chunkenc.Iterator
	for n := 0; n < offerSeriesMax && set.Next(); n++ {
		it = set.At().Iterator(it)
		before := int64(math.MinInt64)
		for kind := it.Seek(first); kind != chunkenc.ValNone && it.AtT() <= w.Max; kind = it.Next() {
			if kind == chunkenc.ValFloat {
				if _, v := it.At(); value.IsStaleNaN(v) {
					continue
				}
			}
			if w.serves(before, it.AtT()) {
				return false
			}
			before = it.AtT()
		}
		if it.Err() != nil {
			return false
		}
		seen = seen || before >= judged
	}
	return seen && set.Err() == nil
}

func (w stepWindows) advice() string {
	width := model.Duration(time.Duration(w.width-w.ahead) * time.Millisecond)
	switch {
	case w.function == "":
		return fmt.Sprintf("%.200s has samples only between the steps, which look back %s: "+
			"use a window as long as the step, as in last_over_time(m[$__interval])", w.selector, width)
	case w.anchor > 0:
		return fmt.Sprintf("%s needs two samples, but %.200s has at most one in a window of %s and the lookback before it: "+
			"set query.lookback-delta or the parameter lookback_delta above the interval of its samples", w.function, w.selector, width)
	}
	return fmt.Sprintf("%s needs two samples, but %.200s has at most one in a window of %s: "+
		"use a window of at least twice the interval of its samples, such as Grafana's $__rate_interval "+
		"with that interval as the data source's scrape interval", w.function, w.selector, width)
}
