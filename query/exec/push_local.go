package exec

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/query/plan"
)

// Shards is what the planner knows of the evaluators.
type Shards struct {
	// By are the labels of the tenant's layout. Series that have them all, with equal values, share an evaluator.
	By []string

	named      bool // the query names a label of By
	onlyChains bool
	setback    string // why an attempt has given up By, or all but chains
}

// MarkPushed sets Node.Pushed of the largest parts that evaluators can compute, and Node.NotPushed of what ends them.
func MarkPushed(tree *plan.Tree, shards Shards) { shards.of(tree).mark(tree.Root) }

// of returns s for one query.
func (s Shards) of(tree *plan.Tree) Shards {
	inLayout := func(name string) bool { return slices.Contains(s.By, name) }
	tree.Root.Walk(func(n *plan.Node) bool {
		switch e := n.Expr.(type) {
		case *parser.AggregateExpr:
			s.named = s.named || slices.ContainsFunc(e.Grouping, inLayout)
		case *parser.BinaryExpr:
			s.named = s.named || e.VectorMatching != nil && slices.ContainsFunc(e.VectorMatching.MatchingLabels, inLayout)
		}
		if n.Selector != nil {
			for _, m := range n.Selector.Vector.LabelMatchers {
				s.named = s.named || inLayout(m.Name)
			}
		}
		return !s.named
	})
	return s
}

func (s Shards) mark(root *plan.Node) {
	root.Walk(func(n *plan.Node) bool {
		if n.Executor != plan.Columnar || isConstant(n, 0) {
			return false
		}
		switch n.Kind {
		case plan.KindParentheses, plan.KindOnce, plan.KindRange, plan.KindSubquery:
			return true
		}
		if n.Pushed = s.pushable(n); n.Pushed != "" {
			n.NotPushed = ""
			if n == root {
				n.NotPushed = s.setback
			}
			return false
		}
		n.NotPushed = s.whyNotPushed(n)
		call, _ := n.Expr.(*parser.Call)
		return call == nil || plan.OfTimestamps(call) == nil // such a call reads its selector itself
	})
}

// whyNotPushed returns the reason for a node that is not pushable. An operand that is not pushed has a reason of its own.
func (s Shards) whyNotPushed(n *plan.Node) string {
	for _, child := range n.Children {
		switch operand := child.Unwrap(); {
		case isConstant(child, 0) || s.local(child, 0):
		case operand.Kind == plan.KindAggregate && s.pushable(operand) != "" && s.obstacle(operand) != "":
			return "the aggregation below it is merged from all shards: " + s.obstacle(operand)
		default:
			return cmp.Or(s.beyondChains(), "the shards cannot compute all of its operands")
		}
	}
	return cmp.Or(s.obstacle(n), "it has no series or no steps, or is nested too deeply")
}

// pushable returns what evaluators would send of n, nothing if it is not theirs.
func (s Shards) pushable(n *plan.Node) plan.Pushed {
	e, ok := n.Expr.(*parser.AggregateExpr)
	ignoresValues := ok && (e.Op == parser.COUNT || e.Op == parser.GROUP)
	switch {
	case ignoresValues && s.local(n.Children[0], 0):
		return plan.PushedGroups // They are no larger than rows, and storage may know them.
	case s.local(n, 0):
		return plan.PushedRows
	case !ok || !s.local(n.Children[0], 0):
		return ""
	case e.Op == parser.SUM, e.Op == parser.MIN, e.Op == parser.MAX, e.Op == parser.AVG:
		return plan.PushedGroups
	case (e.Op == parser.TOPK || e.Op == parser.BOTTOMK) && isConstant(n.Children[1], 0):
		return plan.PushedCandidates
	}
	return ""
}

// localDepthMax bounds the depth of a local part, and so the time that finding all of them takes.
const localDepthMax = 32

// isChain reports whether n is one selector, at most one range function, then functions of one row and arithmetic with constants.
func isChain(n *plan.Node) bool {
	return Shards{onlyChains: true, setback: "it is more than a chain"}.local(n, 0)
}

// local reports whether each evaluator can compute its share of the series of n alone.
func (s Shards) local(n *plan.Node, depth int) bool {
	hasColumns := n.Executor == plan.Columnar && n.Grid.Count() != 0
	if !hasColumns || depth > localDepthMax || s.obstacle(n) != "" {
		return false
	}
	reads := n.Selector != nil
	for _, child := range n.Children {
		if isConstant(child, depth+1) {
			continue
		}
		if reads = s.local(child, depth+1); !reads {
			break
		}
	}
	return reads
}

// obstacle returns why n is not local even if its operands are, or nothing.
func (s Shards) obstacle(n *plan.Node) string {
	switch e := n.Expr.(type) {
	case *parser.VectorSelector:
		if e.Smoothed {
			return "shards do not evaluate smoothed selectors"
		}
	case *parser.StepInvariantExpr, *parser.SubqueryExpr:
		if n.Unwrap().Kind != plan.KindRange {
			return s.beyondChains()
		}
	case *parser.AggregateExpr:
		if e.Op == parser.LIMITK || e.Op == parser.LIMIT_RATIO || e.Op == parser.COUNT_VALUES {
			return "shards do not evaluate " + e.Op.String()
		}
		why := s.scattered("groups", e.Grouping, !e.Without)
		if why == "" && !s.named && !keepsSlot(e.Grouping, !e.Without) { // Rules about machines would be repeated in every round.
			return "the query names no label of the tenant's layout, so its series may lack them"
		}
		return why
	case *parser.BinaryExpr:
		switch m := e.VectorMatching; {
		case trims(e):
			return "shards do not trim histograms"
		case m == nil:
		case m.FillValues.LHS != nil || m.FillValues.RHS != nil:
			return "shards do not fill in missing series"
		default:
			return s.scattered("matches", m.MatchingLabels, m.On)
		}
	case *parser.Call:
		return s.callObstacle(e)
	}
	return ""
}

func (s Shards) callObstacle(e *parser.Call) string {
	switch e.Func.Name {
	case "absent_over_time", "start_timestamp":
	case "histogram_quantile", "histogram_fraction":
		return s.beyondChains()
	case "label_replace", "label_join":
		return s.scattered("results", []string{text(e.Args[1])}, false)
	default:
		if mappings[e.Func.Name] != nil || slices.Contains(e.Func.ArgTypes, parser.ValueTypeMatrix) {
			return ""
		}
	}
	return "shards do not evaluate " + e.Func.Name
}

// beyondChains returns why only chains are local, or nothing.
func (s Shards) beyondChains() string {
	if s.onlyChains {
		return s.setback
	}
	return ""
}

// scattered returns why series may lie in several shards though they agree in some labels, or nothing.
// Those labels are the named ones if keep is true, and else all others.
func (s Shards) scattered(what string, names []string, keep bool) string {
	if why := s.beyondChains(); why != "" || keepsSlot(names, keep) {
		return why
	}
	if len(s.By) == 0 {
		return cmp.Or(s.setback, "its "+what+" do not keep all labels, and the tenant's layout names none")
	}
	for _, name := range s.By {
		if slices.Contains(names, name) != keep {
			return fmt.Sprintf("its %s do not keep the label %s, and the tenant is split by %s", what, name, strings.Join(s.By, ","))
		}
	}
	return ""
}

// keepsSlot reports whether such series share a slot in every layout.
func keepsSlot(names []string, keep bool) bool {
	return !keep && !slices.ContainsFunc(names, func(name string) bool { return name != model.BucketLabel })
}

// trims reports whether e is an operation of which the annotations depend on the last row.
func trims(e *parser.BinaryExpr) bool { return e.Op == parser.TRIM_LOWER || e.Op == parser.TRIM_UPPER }

// isConstant reports whether n is a scalar or string that reads no series.
func isConstant(n *plan.Node, depth int) bool {
	if n.Executor != plan.Columnar || depth > localDepthMax {
		return false
	}
	switch e := n.Expr.(type) {
	case *parser.NumberLiteral, *parser.StringLiteral, *parser.ParenExpr, *parser.StepInvariantExpr, *parser.UnaryExpr:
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
