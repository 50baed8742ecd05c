package exec

import (
	"context"
	"errors"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/query/plan"
)

// A cluster of shards evaluates parts of a query where their series are:
//
//  1. MarkPushed finds the local parts, whose series meet only series of their own slot (push_local.go).
//     Some aggregations go along with the local part below them.
//  2. Each evaluator runs the part over its own series (Serve, push_serve.go). It names each row
//     by its origin, the stored labels that give the row its place in the order (push_origins.go).
//  3. The coordinator merges the rows by origin (push_gather.go). They then come in the order of one node.
//  4. Partial aggregations (push_partial.go, push_sum.go, push_totals.go) are merged only where the result
//     equals one node's, sums and means within sumTolerance. Otherwise the coordinator asks again, for smaller parts.
//
// Invariant: each slot has one evaluator. Each series that a local part reads or makes is at the
// evaluator of the slot of its labels. So an evaluator finds all label sets that become equal.

// Pusher has parts of a plan evaluated elsewhere.
type Pusher interface {
	// Push starts Query.Serve for n at each evaluator.
	Push(ctx context.Context, n *plan.Node, part Part) (Replies, error)
}

// Part says how evaluators compute a node. It travels as JSON.
type Part struct {
	Sends plan.Pushed
	// Combines says that the local part may be more than a chain. Evaluators then finish it before they
	// answer, and list only series with points.
	Combines bool `json:",omitempty"`
	// By is Shards.By.
	By []string `json:",omitempty"`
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
func BuildPushed(q *Query, tree *plan.Tree, to Pusher, shards Shards) (Operator, error) {
	shards = shards.of(tree)
	shards.mark(tree.Root)
	b := builder{query: q, pusher: to, shards: shards, result: tree.Root.Unwrap()}
	return b.tree(tree)
}

// pushed returns the coordinator's operator for a marked node.
func (b *builder) pushed(n *plan.Node) (Operator, error) {
	parts := &gathered{query: b.query, pusher: b.pusher, node: n, layout: plainLayout(n.Grid.Count())}
	e, ok := n.Expr.(*parser.BinaryExpr)
	alerts := ok && n == b.result && e.Op.IsComparisonOperator() // Few of its series have points.
	parts.part = Part{Sends: n.Pushed, Combines: alerts || !isChain(rowsBelow(n, n.Pushed)), By: b.shards.By}
	p := &attempt{Operator: parts, parts: parts, shards: b.shards, release: func() {}}
	if n.Pushed == plan.PushedRows {
		return p, nil
	}
	parts.tentative = true
	merged, err := b.intake(n, parts)
	if err != nil {
		return nil, err
	}
	if n.Pushed == plan.PushedCandidates {
		top := newTopK(merged)
		p.Operator = top
		p.release = top.release
		return p, nil
	}
	a := &aggregate{intake: merged, merges: true}
	a.fold = newMergingFold(&a.intake)
	parts.layout = partialLayout(&a.intake)
	p.Operator = a
	p.release = a.release
	return p, nil
}

// rowsBelow returns the node of the part n whose rows an evaluator computes completely.
func rowsBelow(n *plan.Node, sends plan.Pushed) *plan.Node {
	if sends == plan.PushedRows {
		return n
	}
	return n.Children[0]
}

// intake returns that of the aggregation n over child.
func (b *builder) intake(n *plan.Node, child Operator) (in intake, err error) {
	in = intake{query: b.query, expr: n.Expr.(*parser.AggregateExpr), grid: n.Grid, child: child, steps: n.Grid.Count()}
	if in.expr.Param != nil {
		in.param, err = b.build(n.Children[1])
	}
	return in, err
}

// These errors end an attempt, and never a query. Plans show their texts.
var (
	errNeedsRows  = errors.New("the partial results were too large, or their merge depends on the order of the series")
	errLacksLabel = errors.New("a series lacks a label of the tenant's layout")
	// ErrNotCombined says that only the coordinator can tell the outcome of a Part that combines series.
	ErrNotCombined = errors.New("a shard met duplicates, an error, a limit or an annotation that depends on the other shards")
)

// stepwiseError says that a join goes step by step at one evaluator. One node would then do so for all series,
// which gives them another order. The value is the join's position in joinsOf.
type stepwiseError uint64

func (stepwiseError) Error() string { return "a join has to go step by step at all shards" }

// joinsOf returns the binary operations of a part, parents first.
func joinsOf(part *plan.Node) (joins []*plan.Node) {
	part.Walk(func(n *plan.Node) bool {
		if n.Kind == plan.KindBinary {
			joins = append(joins, n)
		}
		return true
	})
	return joins
}

// needsRows reports whether an aggregation over rows may succeed where partial results met err. Candidates may be many.
func needsRows(err error) bool {
	_, large := errors.AsType[promql.ErrTooManySamples](err)
	return large || errors.Is(err, errNeedsRows)
}

// attempt is a pushed part. If its result may not be one node's, another plan takes its place.
// Evaluators say so before they list their series, so no row has been handed on by then.
type attempt struct {
	Operator
	parts   *gathered
	shards  Shards
	release func() // gives back what the merge holds
}

func (p *attempt) Series(ctx context.Context) (series []Series, err error) {
	q := p.parts.query
	notes, err := q.aside(func() error {
		series, err = p.Operator.Series(ctx)
		return err
	})
	if !p.replan(err) {
		q.note(notes)
		if p.parts.tentative {
			p.parts.count()
		}
		return series, err
	}
	p.release()
	p.parts.discard()
	b := builder{query: q, groups: map[int]*sharedRows{}, pusher: p.parts.pusher, shards: p.shards}
	next, err := b.operation(p.parts.node, p.Grid())
	if err != nil {
		return nil, err
	}
	p.Operator = next
	return next.Series(ctx)
}

// replan marks the part anew if err asks for that. No change can be made twice, so the attempts end.
func (p *attempt) replan(err error) bool {
	n := p.parts.node
	if at, ok := errors.AsType[stepwiseError](err); ok {
		joins := joinsOf(n)
		if at >= stepwiseError(len(joins)) || joins[at].Stepwise {
			return false
		}
		joins[at].Stepwise = true
		return true
	}
	switch {
	case errors.Is(err, errLacksLabel) && len(p.shards.By) > 0:
		p.shards.By = nil
	case errors.Is(err, ErrNotCombined) && p.parts.part.Combines:
		p.shards.onlyChains = true
	case needsRows(err) && n.Pushed != plan.PushedRows:
		n.Pushed, n.NotPushed = "", errNeedsRows.Error()
		p.shards.mark(n.Children[0])
		return true
	default:
		return false
	}
	p.shards.setback = err.Error()
	p.shards.mark(n)
	return true
}
