package exec

import (
	"context"
	"errors"
	"slices"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/query/plan"
)

// A cluster of shards evaluates parts of a query where their series are:
//
//  1. MarkPushed finds the chains: one selector, at most one range function, then functions of
//     one row and arithmetic with constants. Some aggregations go along with their chain.
//  2. Each evaluator runs the part over its own series (Serve, push_serve.go). It names each row
//     by its origin, the stored labels, because dropping the name can change the order.
//  3. The coordinator merges the rows by origin (push_gather.go). They then come in the order of one node.
//  4. Partial aggregations (push_partial.go, push_sum.go) are merged only where the result provably
//     equals one node's. Otherwise the coordinator asks again, for the chain's rows.
//
// Invariant: each series has one evaluator, and series that differ only in __name__, __type__ and
// __unit__ have the same one. So an evaluator finds all label sets that a chain makes equal.

// Pusher has parts of a plan evaluated elsewhere.
type Pusher interface {
	// Push starts Query.Serve for n at each evaluator.
	Push(ctx context.Context, n *plan.Node) (Replies, error)
}

// Replies are the frames of all evaluators of one part. They serve one goroutine.
type Replies interface {
	Evaluators() int
	// Next returns an evaluator's next frame, which is valid until its next one. It returns io.EOF after a complete reply.
	Next(evaluator int) ([]byte, error)
	// Discard stops the evaluators, and takes back what they charged to the query's limits.
	Discard()
}

// BuildPushed is FromPlan for series that lie with several evaluators.
func BuildPushed(q *Query, tree *plan.Tree, to Pusher) (Operator, error) {
	MarkPushed(tree)
	return fromPlan(q, tree, to)
}

// MarkPushed sets Node.Pushed of the largest parts that evaluators can compute.
func MarkPushed(tree *plan.Tree) {
	tree.Root.Walk(func(n *plan.Node) bool {
		if n.Executor != plan.Columnar {
			return false
		}
		if n.Kind != plan.KindParentheses {
			n.Pushed = pushable(n)
		}
		call, _ := n.Expr.(*parser.Call)
		return n.Pushed == "" && (call == nil || plan.OfTimestamps(call) == nil) // such a call reads its selector itself
	})
}

// pushable returns what evaluators would send of n, nothing if it is not theirs.
func pushable(n *plan.Node) plan.Pushed {
	e, ok := n.Expr.(*parser.AggregateExpr)
	switch {
	case !ok && isChain(n, 0):
		return plan.PushedRows
	case !ok || !isChain(n.Children[0], 0):
		return ""
	}
	switch e.Op {
	case parser.SUM, parser.COUNT, parser.GROUP, parser.MIN, parser.MAX:
		return plan.PushedGroups
	case parser.TOPK, parser.BOTTOMK:
		if isConstant(n.Children[1], 0) {
			return plan.PushedCandidates
		}
	}
	return ""
}

// chainDepthMax bounds the depth of a chain, and so the time that finding all of them takes.
const chainDepthMax = 32

func isChain(n *plan.Node, depth int) bool {
	if n.Executor != plan.Columnar || n.Grid.Count() == 0 || depth > chainDepthMax {
		return false
	}
	switch e := n.Expr.(type) {
	case *parser.VectorSelector:
		return !e.Smoothed
	case *parser.ParenExpr, *parser.UnaryExpr:
		return isChain(n.Children[0], depth+1)
	case *parser.BinaryExpr:
		left, right := n.Children[0], n.Children[1]
		if isConstant(left, depth+1) {
			left, right = right, left
		}
		return !trims(e) && isConstant(right, depth+1) && isChain(left, depth+1)
	case *parser.Call:
		return isChainCall(n, e, depth)
	}
	return false
}

func isChainCall(n *plan.Node, e *parser.Call, depth int) bool {
	if e.Func.Name == "absent_over_time" || e.Func.Name == "start_timestamp" || len(n.Children) == 0 {
		return false
	}
	operand := slices.IndexFunc(n.Children, func(arg *plan.Node) bool { return arg.Unwrap().Kind == plan.KindRange })
	if operand < 0 {
		if mappings[e.Func.Name] == nil || !isChain(n.Children[0], depth+1) {
			return false
		}
		operand = 0
	}
	for i, arg := range n.Children {
		if i != operand && !isConstant(arg, depth+1) {
			return false
		}
	}
	return true
}

// trims reports whether e is an operation of which the annotations depend on the last row.
func trims(e *parser.BinaryExpr) bool { return e.Op == parser.TRIM_LOWER || e.Op == parser.TRIM_UPPER }

// isConstant reports whether n is a scalar that reads no series.
func isConstant(n *plan.Node, depth int) bool {
	if n.Executor != plan.Columnar || depth > chainDepthMax {
		return false
	}
	switch e := n.Expr.(type) {
	case *parser.NumberLiteral, *parser.ParenExpr, *parser.StepInvariantExpr, *parser.UnaryExpr:
	case *parser.BinaryExpr:
		if trims(e) {
			return false
		}
	case *parser.Call:
		return e.Func.Name == "time" || e.Func.Name == "pi"
	default:
		return false
	}
	return !slices.ContainsFunc(n.Children, func(child *plan.Node) bool { return !isConstant(child, depth+1) })
}

// pushed returns the coordinator's operator for a marked node.
func (b *builder) pushed(n *plan.Node) (Operator, error) {
	parts := &gathered{query: b.query, pusher: b.pusher, node: n, layout: plainLayout(n.Grid.Count())}
	if n.Pushed == plan.PushedRows {
		return parts, nil
	}
	parts.tentative = true
	merged, err := b.intake(n, parts)
	if err != nil {
		return nil, err
	}
	again, err := b.intake(n, &gathered{query: b.query, pusher: b.pusher, node: n.Children[0], layout: plainLayout(n.Grid.Count())})
	if err != nil {
		return nil, err
	}
	p := &pushedAggregate{parts: parts, again: again}
	if n.Pushed == plan.PushedCandidates {
		top := newTopK(merged)
		p.Operator = top
		p.release = top.release
		return p, nil
	}
	a := &aggregate{intake: merged}
	a.fold = newMergingFold(&a.intake)
	parts.layout = partialLayout(&a.intake)
	p.Operator = a
	p.release = a.release
	return p, nil
}

// intake returns that of the aggregation n over child.
func (b *builder) intake(n *plan.Node, child Operator) (in intake, err error) {
	in = intake{query: b.query, expr: n.Expr.(*parser.AggregateExpr), grid: n.Grid, child: child, steps: n.Grid.Count()}
	if in.expr.Param != nil {
		in.param, err = b.build(n.Children[1])
	}
	return in, err
}

// errNeedsRows says that partial results may not give what one node would.
var errNeedsRows = errors.New("the aggregation needs the rows of all series")

// needsRows reports whether an aggregation over rows may succeed where partial results met err. Candidates may be many.
func needsRows(err error) bool {
	_, large := errors.AsType[promql.ErrTooManySamples](err)
	return large || errors.Is(err, errNeedsRows)
}

// pushedAggregate merges partial results. If that is not provably right, it aggregates the chain's rows.
type pushedAggregate struct {
	Operator
	parts   *gathered
	release func() // gives back what the merge holds
	again   intake
}

func (p *pushedAggregate) Series(ctx context.Context) (series []Series, err error) {
	q := p.parts.query
	notes, err := q.aside(func() error {
		series, err = p.Operator.Series(ctx)
		return err
	})
	if !needsRows(err) {
		q.note(notes)
		p.parts.count()
		return series, err
	}
	p.release()
	p.parts.discard()
	p.Operator = newAggregate(q, p.again.expr, p.again.grid, p.again.child, p.again.param)
	return p.Operator.Series(ctx)
}
