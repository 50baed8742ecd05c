package query

import (
	"context"
	"sync"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/internal/metricsql/native"
)

// Prometheus's engine looks at the context once for each series, and a function of one
// may take minutes: ten thousand steps that look at an hour of a subquery each. The
// engine takes functions from a table that all engines of the process share, and tells
// them the arguments of their call, as they stand in the tree of the query. So each
// function is replaced, once, by one that finds the context by its arguments and looks at
// it first.

// contexts are those of the calls that are evaluated, by the place of the call's first
// argument.
var contexts sync.Map // *parser.Expr to context.Context

// The table is changed before anything can read it.
var _ = watchCalls()

func watchCalls() bool {
	for name, call := range promql.FunctionCalls {
		if call == nil { // evaluated by the engine itself
			continue
		}
		promql.FunctionCalls[name] = func(vectors []promql.Vector, matrices promql.Matrix, args parser.Expressions, helper *promql.EvalNodeHelper) (promql.Vector, annotations.Annotations) {
			if len(args) > 0 {
				if ctx, ok := contexts.Load(&args[0]); ok {
					if err := ctx.(context.Context).Err(); err != nil {
						panic(atPhase(err, "expression evaluation")) // as the engine ends an evaluation
					}
				}
			}
			return call(vectors, matrices, args, helper)
		}
	}
	return true
}

// execReference evaluates query on Prometheus's engine, which ends soon after ctx.
func execReference(ctx context.Context, query promql.Query) *promql.Result {
	statement, ok := query.Statement().(*parser.EvalStmt)
	if !ok {
		return query.Exec(ctx)
	}
	var places []*parser.Expr
	parser.Inspect(statement.Expr, func(node parser.Node, _ []parser.Node) error {
		if call, ok := node.(*parser.Call); ok && len(call.Args) > 0 {
			native.Disguise(call)
			places = append(places, &call.Args[0])
			contexts.Store(&call.Args[0], ctx)
		}
		return nil
	})
	defer func() {
		for _, place := range places {
			contexts.Delete(place)
		}
	}()
	var late annotations.Annotations
	result := query.Exec(context.WithValue(ctx, lateWarningsKey{}, &late))
	if len(late) > 0 {
		result.Warnings.Merge(late)
	}
	return result
}
