package native

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"
)

// signatures are those of PromQL's functions and of this package's. Prometheus's own table stays as it is.
var signatures = func() map[string]*parser.Function {
	all := maps.Clone(parser.Functions)
	add := func(name string, first parser.ValueType, numbers int) {
		types := append([]parser.ValueType{first}, slices.Repeat([]parser.ValueType{parser.ValueTypeScalar}, numbers)...)
		all[name] = &parser.Function{Name: name, ArgTypes: types, ReturnType: parser.ValueTypeVector}
	}
	add(DropNaN, parser.ValueTypeVector, 0)
	for _, f := range functions {
		add(prefix+f.Name, parser.ValueTypeMatrix, windowNumbers)
	}
	return all
}()

// Signature returns a function of PromQL or of this package, or nil.
func Signature(name string) *parser.Function { return signatures[name] }

// NewParser returns a parser for translated queries. It lists only PromQL's functions as its features.
func NewParser(options parser.Options) parser.Parser {
	plain := parser.NewParser(options)
	options.Functions = signatures
	return extended{plain, parser.NewParser(options)}
}

type extended struct {
	parser.Parser
	expressions parser.Parser
}

// ParseExpr implements parser.Parser.
func (p extended) ParseExpr(text string) (parser.Expr, error) {
	expr, err := p.expressions.ParseExpr(text)
	if err != nil || !strings.Contains(text, prefix) {
		return expr, err
	}
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		call, ok := node.(*parser.Call)
		if isWindow := ok && Is(call) && call.Func.Name != DropNaN; isWindow && WindowOf(call) == nil {
			err = fmt.Errorf("%s needs a window that is longer than 0 and lies within a plain range", Name(call))
		}
		return err
	})
	return expr, err
}

// Refuse returns the error of Prometheus's parser if a text calls a function of this package.
// It is for what users write in PromQL.
func Refuse(text string) error {
	if !strings.Contains(text, prefix) {
		return nil
	}
	var name, item parser.Item
	for lexer := parser.Lex(text); item.Typ != parser.EOF && item.Typ != parser.ERROR; {
		lexer.NextItem(&item)
		isOurs := strings.HasPrefix(name.Val, prefix) && signatures[name.Val] != nil
		if isOurs && item.Typ == parser.LEFT_PAREN {
			unknown := fmt.Errorf("unknown function with name %q", name.Val)
			return parser.ParseErrors{{PositionRange: name.PositionRange(), Err: unknown, Query: text}}
		}
		if item.Typ != parser.COMMENT {
			name = item
		}
	}
	return nil
}
