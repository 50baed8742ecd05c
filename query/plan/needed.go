package plan

import (
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql/parser"
)

// Needed returns the selector below an aggregation, and the sorted names of the only labels that
// are looked at on the way. The selector is nil if other labels may matter.
func (n *Node) Needed() (*parser.VectorSelector, []string) {
	e := n.folding()
	if e == nil || e.Without {
		return nil, nil
	}
	below := n.Children[0]
	var dropped []string
	ownColumns := below.Executor == Columnar && below.Shared == 0
	// One label stands for all that are not needed, so without finds the same groups.
	if inner := below.folding(); inner != nil && inner.Without && ownColumns {
		below, dropped = below.Children[0], inner.Grouping
	}
	vs := below.soleSelector()
	if vs == nil {
		return nil, nil
	}
	// Functions drop these three, and annotations name them.
	names := slices.Concat([]string{model.MetricNameLabel, model.MetricTypeLabel, model.MetricUnitLabel}, e.Grouping, dropped)
	slices.Sort(names)
	return vs, slices.Compact(names)
}

// folding returns n's aggregation if that makes one series of each group, and else nil.
func (n *Node) folding() *parser.AggregateExpr {
	if e, ok := n.Expr.(*parser.AggregateExpr); ok && !picks(e.Op) && e.Op != parser.COUNT_VALUES {
		return e
	}
	return nil
}

// soleSelector returns the selector whose series n passes on in their order, with no look at their
// labels and to no other reader. It is nil if there is none.
func (n *Node) soleSelector() *parser.VectorSelector {
	if n.Executor != Columnar || n.Shared != 0 {
		return nil
	}
	switch e := n.Expr.(type) {
	case *parser.VectorSelector, *parser.MatrixSelector:
		if len(n.Selector.Pieces) == 0 { // Pieces are joined by their labels.
			return n.Selector.Vector
		}
	case *parser.ParenExpr, *parser.StepInvariantExpr:
		return n.Children[0].soleSelector()
	case *parser.Call:
		if keepsLabels(e) && !strings.HasPrefix(e.Func.Name, "sort") {
			return n.operand(e).soleSelector()
		}
	}
	return nil
}
