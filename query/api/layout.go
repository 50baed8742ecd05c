package api

import (
	"fmt"

	"github.com/prometheus/prometheus/promql/parser"
)

const (
	// lineBytesMax is the length above which Prometheus puts the operands of a node on lines of their own.
	lineBytesMax = 100
	// indentBytesMax bounds the indentation of a formatted query, which grows by its depth times its length.
	indentBytesMax = 8 << 20
)

// layOut returns expr.Pretty(0), and changes expr. Pretty alone prints the whole subtree at each level to learn
// its length, which takes minutes for a deep query and cannot be interrupted.
func layOut(expr parser.Expr, ended func() error) (string, error) {
	l := &layout{ended: ended}
	text := l.measure(expr).Pretty(0)
	return text, l.err
}

// layout is the state of one call of layOut.
type layout struct {
	ended       func() error
	indentBytes int
	err         error
}

// measured is a node that knows whether it fits on a line.
type measured struct {
	parser.Expr
	layout *layout
	start  string // of its text, and all of that if it fits
}

// measure replaces the operands of e by measured ones, and returns e as one too.
func (l *layout) measure(e parser.Expr) parser.Expr {
	switch n := e.(type) {
	case nil:
		return nil
	case *parser.ParenExpr:
		n.Expr = l.measure(n.Expr)
	case *parser.UnaryExpr:
		n.Expr = l.measure(n.Expr)
	case *parser.SubqueryExpr:
		n.Expr = l.measure(n.Expr)
	case *parser.AggregateExpr:
		n.Expr = l.measure(n.Expr)
		n.Param = l.measure(n.Param)
	case *parser.BinaryExpr:
		n.LHS = l.measure(n.LHS)
		n.RHS = l.measure(n.RHS)
	case *parser.Call:
		for i, argument := range n.Args {
			n.Args[i] = l.measure(argument)
		}
	}
	text := e.String()
	return &measured{Expr: e, layout: l, start: text[:min(len(text), lineBytesMax+1)]}
}

// String implements parser.Node. A parent prints it only if the parent fits on a line.
func (m *measured) String() string { return m.start }

// Pretty implements parser.Node. It returns nothing once the layout has failed.
func (m *measured) Pretty(level int) string {
	l := m.layout
	if l.indentBytes += 2 * level; l.err == nil && l.indentBytes > indentBytesMax {
		l.err = badData(fmt.Errorf("the query is too long and too deep to be formatted: its indentation exceeds %d MiB", indentBytesMax>>20))
	}
	if l.err != nil {
		return ""
	}
	text := m.Expr.Pretty(level)
	if l.err == nil {
		l.err = l.ended()
	}
	if l.err != nil {
		return ""
	}
	return text
}
