package plan

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/promql/parser/posrange"

	"github.com/varve-db/varve/internal/metricsql/native"
)

// ErrCorrupt says that an Encoded is no plan.
var ErrCorrupt = errors.New("corrupt plan")

// Encoded is a node and all below it in a form that survives JSON. It has all that the rules
// decided and the positions in the query, so the receiver parses and chooses nothing.
// It cannot hold fill values.
type Encoded struct {
	Kind Kind
	Grid Grid
	At   [2]posrange.Pos
	// Name is that of the operator or function.
	Name string `json:",omitempty"`
	// Flag is bool of a comparison, and without of an aggregation.
	Flag     bool             `json:",omitempty"`
	Grouping []string         `json:",omitempty"`
	Number   uint64           `json:",omitempty"` // the bits of a float
	Selector *EncodedSelector `json:",omitempty"`
	Text     []byte           `json:",omitempty"` // of a string
	Matching *EncodedMatching `json:",omitempty"`
	Subquery *EncodedSubquery `json:",omitempty"`
	Children []Encoded        `json:",omitempty"`
}

// EncodedMatching is the matching of an operation on two vectors.
type EncodedMatching struct {
	Cardinality     string
	Labels, Include []string `json:",omitempty"`
	On, Stepwise    bool     `json:",omitempty"`
}

// EncodedSubquery has the times of a subquery.
type EncodedSubquery struct {
	Range, Step, Offset time.Duration `json:",omitempty"`
	Timestamp           *int64        `json:",omitempty"`
}

// EncodedSelector is the selector of an Encoded.
type EncodedSelector struct {
	At            [2]posrange.Pos
	Matchers      []EncodedMatcher
	Range, Offset time.Duration `json:",omitempty"`
	Timestamp     *int64        `json:",omitempty"`
	Pieces        []Piece       `json:",omitempty"`

	Anchored, Smoothed, SkipBuckets bool `json:",omitempty"`
}

// EncodedMatcher has bytes, because a matcher need not be valid UTF-8.
type EncodedMatcher struct {
	Type        labels.MatchType
	Name, Value []byte
}

// Encode returns the form of n that is sent.
func (n *Node) Encode() Encoded {
	at := n.Expr.PositionRange()
	out := Encoded{Kind: n.Kind, Grid: n.Grid, At: [2]posrange.Pos{at.Start, at.End}}
	switch e := n.Expr.(type) {
	case *parser.NumberLiteral:
		out.Number = math.Float64bits(e.Val)
	case *parser.UnaryExpr:
		out.Name = e.Op.String()
	case *parser.BinaryExpr:
		out.Name = e.Op.String()
		out.Flag = e.ReturnBool
		if m := e.VectorMatching; m != nil {
			out.Matching = &EncodedMatching{m.Card.String(), m.MatchingLabels, m.Include, m.On, n.Stepwise}
		}
	case *parser.StringLiteral:
		out.Text = []byte(e.Val)
	case *parser.SubqueryExpr:
		out.Subquery = &EncodedSubquery{e.Range, e.Step, e.OriginalOffset, e.Timestamp}
	case *parser.AggregateExpr:
		out.Name = e.Op.String()
		out.Flag = e.Without
		out.Grouping = e.Grouping
	case *parser.Call:
		out.Name = e.Func.Name
	case *parser.VectorSelector:
		out.Selector = n.Selector.encode(0)
	case *parser.MatrixSelector:
		out.Selector = n.Selector.encode(e.Range)
	}
	for _, child := range n.Children {
		out.Children = append(out.Children, child.Encode())
	}
	return out
}

func (s *Selector) encode(span time.Duration) *EncodedSelector {
	vs := s.Vector
	out := &EncodedSelector{
		At: [2]posrange.Pos{vs.PosRange.Start, vs.PosRange.End}, Range: span, Offset: vs.OriginalOffset, Timestamp: vs.Timestamp,
		Pieces: s.Pieces, Anchored: vs.Anchored, Smoothed: vs.Smoothed, SkipBuckets: vs.SkipHistogramBuckets,
	}
	for _, m := range vs.LabelMatchers {
		out.Matchers = append(out.Matchers, EncodedMatcher{m.Type, []byte(m.Name), []byte(m.Value)})
	}
	return out
}

// Decode returns the node that e stands for.
func (e *Encoded) Decode() (*Node, error) {
	if e.Grid.Step <= 0 {
		return nil, fmt.Errorf("%w: step %d", ErrCorrupt, e.Grid.Step)
	}
	n := &Node{Kind: e.Kind, Grid: e.Grid, Executor: Columnar, Stepwise: e.Matching != nil && e.Matching.Stepwise}
	var args parser.Expressions
	for i := range e.Children {
		child, err := e.Children[i].Decode()
		if err != nil {
			return nil, err
		}
		n.Children = append(n.Children, child)
		args = append(args, child.Expr)
	}
	if e.Selector != nil && len(args) == 0 {
		return n, e.decodeSelector(n)
	}
	n.Expr = e.expression(args)
	if n.Expr == nil {
		return nil, fmt.Errorf("%w: no %s %q has %d operands", ErrCorrupt, e.Kind, e.Name, len(args))
	}
	return n, nil
}

// expression returns nil if the kind, the name and the operands do not go together.
func (e *Encoded) expression(args parser.Expressions) parser.Expr {
	at := posrange.PositionRange{Start: e.At[0], End: e.At[1]}
	op := operators[e.Name]
	switch {
	case e.Kind == KindNumber && len(args) == 0:
		return &parser.NumberLiteral{Val: math.Float64frombits(e.Number), PosRange: at}
	case e.Kind == KindParentheses && len(args) == 1:
		return &parser.ParenExpr{Expr: args[0], PosRange: at}
	case e.Kind == KindOnce && len(args) == 1:
		return &parser.StepInvariantExpr{Expr: args[0]}
	case e.Kind == KindUnary && len(args) == 1 && op.IsOperator():
		return &parser.UnaryExpr{Op: op, Expr: args[0], StartPos: at.Start}
	case e.Kind == KindBinary && len(args) == 2 && op.IsOperator():
		return e.Matching.addTo(&parser.BinaryExpr{Op: op, LHS: args[0], RHS: args[1], ReturnBool: e.Flag})
	case e.Kind == KindString && len(args) == 0:
		return &parser.StringLiteral{Val: string(e.Text), PosRange: at}
	case e.Kind == KindSubquery && len(args) == 1 && e.Subquery != nil:
		s := e.Subquery
		return &parser.SubqueryExpr{
			Expr: args[0], Range: s.Range, Step: s.Step, OriginalOffset: s.Offset, Timestamp: s.Timestamp, EndPos: at.End,
		}
	case e.Kind == KindAggregate && len(args) == 1 && op.IsAggregator() && !op.IsAggregatorWithParam():
		return &parser.AggregateExpr{Op: op, Expr: args[0], Grouping: e.Grouping, Without: e.Flag, PosRange: at}
	case e.Kind == KindAggregate && len(args) == 2 && op.IsAggregatorWithParam():
		return &parser.AggregateExpr{Op: op, Expr: args[0], Param: args[1], Grouping: e.Grouping, Without: e.Flag, PosRange: at}
	case e.Kind == KindCall && native.Signature(e.Name) != nil:
		return &parser.Call{Func: native.Signature(e.Name), Args: args, PosRange: at}
	}
	return nil
}

// addTo returns e with the matching, if there is one. It returns nil for an unknown cardinality.
func (m *EncodedMatching) addTo(e *parser.BinaryExpr) parser.Expr {
	if m == nil {
		return e
	}
	for card := parser.CardOneToOne; card <= parser.CardManyToMany; card++ {
		if card.String() == m.Cardinality {
			e.VectorMatching = &parser.VectorMatching{Card: card, MatchingLabels: m.Labels, Include: m.Include, On: m.On}
			return e
		}
	}
	return nil
}

// operators go by their names: the parser's numbers change between its releases.
var operators = func() map[string]parser.ItemType {
	byName := map[string]parser.ItemType{}
	for op, name := range parser.ItemTypeStr {
		if op.IsOperator() || op.IsAggregator() {
			byName[name] = op
		}
	}
	return byName
}()

func (e *Encoded) decodeSelector(n *Node) error {
	s := e.Selector
	vs := &parser.VectorSelector{
		OriginalOffset: s.Offset, Timestamp: s.Timestamp, Anchored: s.Anchored, Smoothed: s.Smoothed, SkipHistogramBuckets: s.SkipBuckets,
		PosRange: posrange.PositionRange{Start: s.At[0], End: s.At[1]},
	}
	for _, m := range s.Matchers {
		if m.Type < labels.MatchEqual || m.Type > labels.MatchNotRegexp {
			return fmt.Errorf("%w: matcher of type %d", ErrCorrupt, int(m.Type))
		}
		matcher, err := labels.NewMatcher(m.Type, string(m.Name), string(m.Value))
		if err != nil {
			return fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
		vs.LabelMatchers = append(vs.LabelMatchers, matcher)
	}
	n.Selector = &Selector{Vector: vs, Pieces: s.Pieces}
	switch e.Kind {
	case KindSelector:
		n.Expr = vs
	case KindRange:
		n.Expr = &parser.MatrixSelector{VectorSelector: vs, Range: s.Range, EndPos: e.At[1]}
	default:
		return fmt.Errorf("%w: a %s has a selector", ErrCorrupt, e.Kind)
	}
	return nil
}
