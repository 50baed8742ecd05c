package query

import (
	"strings"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/internal/readable"
)

// Bounds of what label functions may make of a value, where Prometheus's engine
// evaluates them: it does not count labels. The columnar executor does.
const (
	usualValueBytes = 64
	madeValueMax    = 64 << 10
)

// checkGrowth refuses a text that doubles the values of a label again and again.
func checkGrowth(expr parser.Expr) error {
	if made := valueBytes(expr); made > madeValueMax {
		return invalidf("label_replace() and label_join() may make values of more than %s bytes", readable.Count(madeValueMax))
	}
	return nil
}

// valueBytes returns about how long the longest value of a label may be in a result;
// the depth of node is bounded.
func valueBytes(node parser.Node) int {
	most := usualValueBytes
	for child := range parser.ChildrenIter(node) {
		most = max(most, valueBytes(child))
	}
	call, ok := node.(*parser.Call)
	if !ok || most > madeValueMax {
		return most
	}
	switch call.Func.Name {
	case "label_replace":
		replacement := call.Args[2].String()
		return max(most, len(replacement)+most*strings.Count(replacement, "$"))
	case "label_join":
		return max(most, (len(call.Args)-3)*(most+len(call.Args[2].String())))
	}
	return most
}
