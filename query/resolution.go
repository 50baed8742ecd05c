package query

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/plan"
)

// open makes the view that the evaluation reads. Where storage keeps windows, steps
// may look back by two of them more.
func (v *evaluation) open(ctx context.Context) (err error) {
	mint, maxt := promql.FindMinMaxTime(v.statement)
	if v.view, err = v.columns(mint, maxt); err != nil {
		return err
	}
	windows, ok := v.view.(exec.Windowed)
	if !ok {
		return nil
	}
	coverage := windows.Coverage()
	if !slices.ContainsFunc(coverage, func(c plan.Coverage) bool { return !c.Raw || len(c.Widths) > 0 }) {
		return nil // there are samples and nothing else: nothing is to be chosen
	}
	v.windows, v.coverage = windows, coverage
	v.margin = 2 * widest(v.coverage)
	if v.margin == 0 || mint < math.MinInt64+v.margin {
		return nil
	}
	_ = v.view.Close() // it has read nothing
	if v.view, err = v.columns(mint-v.margin, maxt); err != nil {
		return err
	}
	v.windows = v.view.(exec.Windowed)
	v.coverage = v.windows.Coverage()
	if selective, ok := v.view.(selectiveWindows); ok {
		v.coverageOf = func(ms []*labels.Matcher) []plan.Coverage { return selective.CoverageOf(ctx, ms) }
	}
	return nil
}

// widest returns the width of the widest windows, milliseconds.
func widest(parts []plan.Coverage) (width int64) {
	for _, c := range parts {
		for _, w := range c.Widths {
			width = max(width, w)
		}
	}
	return width
}

// coarsest bounds the windows that r may read.
func (e *Engine) coarsest(r Request) plan.Coarsest {
	switch {
	case r.Coarsest != 0:
		return r.Coarsest
	case e.options.Coarsest != 0:
		return e.options.Coarsest
	}
	return plan.Auto
}

// plan returns the plan of the whole statement. whole says why all of it is left to
// Prometheus's engine, if it is.
func (v *evaluation) plan(q *exec.Query, whole string) *plan.Tree {
	if whole == "" {
		return exec.Plan(q, v.statement.Expr, v.grid, v.engine.options.Claims)
	}
	return plan.Build(v.statement.Expr, v.grid, plan.Options{
		Lookback: q.Lookback, SubqueryStep: q.SubqueryStep, Coverage: q.Windows.Coverage, Coarsest: q.Windows.Coarsest, Whole: whole,
		CoverageOf: q.Windows.CoverageOf,
	})
}

// annotateResolutions adds what a plan says of resolutions.
func annotateResolutions(notes *annotations.Annotations, tree *plan.Tree) {
	for _, text := range tree.Infos {
		notes.Add(fmt.Errorf("%w: %s", annotations.PromQLInfo, text))
	}
	for _, text := range tree.Warnings {
		notes.Add(fmt.Errorf("%w: %s", annotations.PromQLWarning, text))
	}
}

// annotateReference adds to an answer of Prometheus's engine what it lacks: the
// engine reads samples alone.
func (e *Engine) annotateReference(ctx context.Context, columns Columnar, r Request, query promql.Query, budget *Budget) (
	notes annotations.Annotations, _ error,
) {
	statement, ok := query.Statement().(*parser.EvalStmt)
	if !ok {
		return nil, nil
	}
	v := &evaluation{engine: e, from: columns, request: r, statement: statement, budget: budget, grid: gridOf(statement)}
	if err := v.open(ctx); err != nil {
		return nil, err
	}
	defer v.view.Close()
	if len(v.coverage) > 0 {
		annotateResolutions(&notes, v.plan(v.unwatched(), "it reads samples"))
	}
	return notes, nil
}

// resolutions names what the selectors of a plan read, in their order: the windows,
// and the parts of time of which they are there. Between the ends of windows these
// answer otherwise than samples, so that new ones change steps of which no sample has.
func resolutions(tree *plan.Tree) string {
	var b strings.Builder
	tree.Root.Walk(func(n *plan.Node) bool {
		if n.Selector != nil {
			b.WriteString(string(n.Selector.Resolution))
			b.WriteByte(' ')
			for _, p := range n.Selector.Pieces {
				fmt.Fprintf(&b, "%d%v ", p.Width, p.From)
			}
		}
		return true
	})
	return b.String()
}

// watchedWindows is watched for windows.
type watchedWindows struct {
	exec.Windowed
	watched *watched
}

// SelectWindows implements exec.Windowed.
func (w watchedWindows) SelectWindows(ctx context.Context, read exec.WindowRead, ms []*labels.Matcher) (exec.WindowSelection, error) {
	s, err := w.Windowed.SelectWindows(ctx, read, ms)
	if err == nil {
		w.watched.look(s)
	}
	return s, err
}
