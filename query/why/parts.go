package why

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

// scope says when a part of the query is evaluated.
type scope struct {
	// start and end bound its steps, in milliseconds. They mean nothing if computed is set.
	start, end int64
	computed   bool     // an offset or a range is an expression
	subqueries []string // the brackets of those around it with their modifiers, the innermost first
	// caller is the place of the innermost call around it. A window is an argument of that call.
	caller *parser.Expr
}

// timing is what moves the steps of a selector or a subquery.
type timing struct {
	at       *int64
	edge     parser.ItemType // of @ start() and @ end()
	offset   time.Duration
	computed bool
}

func (s *search) moved(c scope, t timing) scope {
	at := t.at
	switch t.edge {
	case parser.START:
		at = new(s.request.Start.UnixMilli())
	case parser.END:
		at = new(s.request.End.UnixMilli())
	}
	if at != nil {
		c.start = *at
		c.end = *at
	}
	c.start -= t.offset.Milliseconds()
	c.end -= t.offset.Milliseconds()
	c.computed = c.computed || t.computed
	return c
}

// lift turns a part into a query: function folds the steps of the subqueries around it.
func (c scope) lift(function, text string) string {
	for _, brackets := range c.subqueries {
		text = function + "((" + text + ")" + brackets + ")"
	}
	return text
}

// count probes how many series a part has at each step.
func (s *search) count(ctx context.Context, e parser.Expr, c scope) result {
	if s.ended(ctx) {
		return result{}
	}
	text := e.String()
	if e.Type() == parser.ValueTypeMatrix {
		text = "last_over_time(" + plainWindow(e) + ")"
	}
	return s.ask(ctx, s.over(c.lift("max_over_time", "count("+text+")")))
}

// plainWindow prints a window without anchored and smoothed, which the functions of probes refuse.
func plainWindow(window parser.Expr) string {
	switch n := window.(type) {
	case *parser.ParenExpr:
		return plainWindow(n.Expr)
	case *parser.MatrixSelector:
		plain := *n
		plain.VectorSelector = plainSelector(n)
		return plain.String()
	}
	return window.String()
}

func plainSelector(window *parser.MatrixSelector) *parser.VectorSelector {
	plain := *window.VectorSelector.(*parser.VectorSelector) // The parser allows nothing else.
	plain.Anchored = false
	plain.Smoothed = false
	return &plain
}

// descend explains those operands that are empty, and reports whether there was one.
func (s *search) descend(ctx context.Context, c scope, operands ...*parser.Expr) (found bool) {
	for _, place := range operands {
		kind := (*place).Type()
		if (kind == parser.ValueTypeVector || kind == parser.ValueTypeMatrix) && s.count(ctx, *place, c).empty() {
			s.explain(ctx, place, c)
			found = true
		}
	}
	return found
}

// explain adds the findings of a part that is empty.
func (s *search) explain(ctx context.Context, place *parser.Expr, c scope) {
	if s.ended(ctx) {
		return
	}
	switch n := (*place).(type) {
	case *parser.ParenExpr:
		s.explain(ctx, &n.Expr, c)
	case *parser.UnaryExpr:
		s.explain(ctx, &n.Expr, c)
	case *parser.VectorSelector:
		s.selector(ctx, n, c, place)
	case *parser.MatrixSelector:
		s.matrix(ctx, place, n, c)
	case *parser.SubqueryExpr:
		s.subquery(ctx, n, c)
	case *parser.AggregateExpr:
		if !s.descend(ctx, c, &n.Expr) {
			s.other(n, n.Op.String(), "")
		}
	case *parser.Call:
		c.caller = place
		s.call(ctx, n, c)
	case *parser.BinaryExpr:
		s.binary(ctx, n, c)
	}
}

func (s *search) other(e parser.Expr, operation, advice string) {
	s.add(Finding{Kind: KindOther, Expr: e.String(), Text: code(operation) + " gets series, and returns nothing for them." + advice})
}

func (s *search) matrix(ctx context.Context, place *parser.Expr, n *parser.MatrixSelector, c scope) {
	selector := n.VectorSelector.(*parser.VectorSelector) // The parser allows nothing else.
	if !s.count(ctx, plainSelector(n), c).empty() {
		s.window(ctx, place, c, "No window of "+code(n.String())+" holds a sample.")
		return
	}
	c.start -= n.Range.Milliseconds()
	s.selector(ctx, selector, c, nil)
}

func (s *search) subquery(ctx context.Context, n *parser.SubqueryExpr, c scope) {
	inner := s.moved(c, timing{n.Timestamp, n.StartOrEnd, n.OriginalOffset, n.OriginalOffsetExpr != nil || n.RangeExpr != nil})
	inner.start -= n.Range.Milliseconds()
	inner.subqueries = append([]string{strings.TrimPrefix(n.String(), n.Expr.String())}, c.subqueries...)
	if s.ask(ctx, s.over(inner.lift("max_over_time", "vector(1)"))).empty() {
		text := "No step of the subquery " + code(inner.subqueries[0]) + " falls into its range."
		s.add(Finding{Kind: KindWindow, Expr: n.String(), Text: text})
		return
	}
	s.explain(ctx, &n.Expr, inner)
}

var (
	needTwoSamples = []string{"rate", "irate", "increase", "delta", "idelta", "deriv", "predict_linear", "double_exponential_smoothing"}
	needBuckets    = []string{"histogram_quantile", "histogram_quantiles", "histogram_fraction"}
)

func (s *search) call(ctx context.Context, n *parser.Call, c scope) {
	name := n.Func.Name
	i := slices.IndexFunc(n.Args, func(e parser.Expr) bool {
		return e.Type() == parser.ValueTypeVector || e.Type() == parser.ValueTypeMatrix
	})
	if i < 0 {
		return
	}
	operand := &n.Args[i]
	function, input := code(name), code((*operand).String())
	switch {
	case name == "absent" || name == "absent_over_time":
		s.add(Finding{Kind: KindOther, Expr: n.String(), Text: function + " returns nothing because " + input + " has series."})
	case s.descend(ctx, c, operand):
	case slices.Contains(needTwoSamples, name) && s.fullest(ctx, *operand, c) == 1:
		s.window(ctx, operand, c, fmt.Sprintf("%s needs two samples, and no window of %s holds more than one.", function, input))
	case slices.Contains(needBuckets, name) && s.lacksBuckets(ctx, *operand, c):
		text := fmt.Sprintf("%s needs the label `le`, and the series of %s lack it.", function, input)
		s.add(Finding{Kind: KindBuckets, Expr: n.String(), Text: text, edits: s.bucketEdits(operand), oneOf: true})
	case strings.HasPrefix(name, "histogram_") && !slices.Contains(needBuckets, name):
		s.other(n, name, " It accepts only native histograms.")
	default:
		s.other(n, name, "")
	}
}

// fullest returns the most samples that a window holds, or 0 if that cannot be told: count_over_time
// fails for series that differ only in their names.
func (s *search) fullest(ctx context.Context, window parser.Expr, c scope) float64 {
	got, err := s.evaluate(ctx, s.over(c.lift("max_over_time", "max(count_over_time("+plainWindow(window)+"))")))
	if err != nil || got.empty() {
		return 0
	}
	return got.high
}

func (s *search) lacksBuckets(ctx context.Context, e parser.Expr, c scope) bool {
	q := s.over(c.lift("last_over_time", "count by (le) ("+e.String()+")"))
	q.labelSets = true
	return !slices.ContainsFunc(s.ask(ctx, q).sets, func(set labels.Labels) bool { return set.Has(model.BucketLabel) })
}

// bucketEdits has the aggregations of an operand keep le, and then also has its selectors read buckets.
func (s *search) bucketEdits(place *parser.Expr) (edits []edit) {
	changed, err := s.group.Parse((*place).String())
	if err != nil {
		return nil
	}
	var texts []string
	var selectors []*parser.VectorSelector
	parser.Inspect(changed, func(node parser.Node, _ []parser.Node) error {
		switch n := node.(type) {
		case *parser.VectorSelector:
			selectors = append(selectors, n)
		case *parser.AggregateExpr:
			i := slices.Index(n.Grouping, model.BucketLabel)
			if n.Without && i >= 0 {
				n.Grouping = slices.Delete(n.Grouping, i, i+1)
				texts = []string{"keep `le`"}
			} else if !n.Without && i < 0 {
				n.Grouping = append(n.Grouping, model.BucketLabel)
				texts = []string{"keep `le`"}
			}
		}
		return nil
	})
	if len(selectors) == 1 && selectors[0].Name != "" && !strings.HasSuffix(selectors[0].Name, "_bucket") {
		n := selectors[0]
		name := strings.TrimSuffix(strings.TrimSuffix(n.Name, "_count"), "_sum") + "_bucket"
		if texts != nil {
			edits = append(edits, edit{text: texts[0], query: with(s, place, changed)})
		}
		i := slices.IndexFunc(n.LabelMatchers, isName)
		*n = replaced(n, n.LabelMatchers[i], labels.MustNewMatcher(labels.MatchEqual, model.MetricNameLabel, name))
		texts = append(texts, "use "+code(name))
	}
	if texts == nil {
		return nil
	}
	return slices.Insert(edits, 0, edit{text: strings.Join(texts, ", and "), query: with(s, place, changed)})
}
