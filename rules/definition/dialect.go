package definition

import (
	"math"
	"strings"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/internal/metricsql"
	"github.com/varve-db/varve/internal/metricsql/native"
)

// DiffersAsQuery is the warning for a rule whose Inputs have that mark.
const DiffersAsQuery = "the rule is read as PromQL, but a query with its text is read as MetricsQL and can return other results: " +
	"if it was written for vmalert, set rules.dialect=metricsql"

// Dialects are the settings rules.dialect and query.dialect. An empty one is PromQL.
// If only queries use MetricsQL, rules may have its syntax, but valid PromQL keeps Prometheus's meaning.
type Dialects struct{ Rules, Queries string }

// syntax returns the language that rules may use.
func (d Dialects) syntax() string {
	if d.Rules == metricsql.MetricsQL || d.Queries == metricsql.MetricsQL {
		return metricsql.MetricsQL
	}
	return metricsql.PromQL
}

// ruleError is the error of an expression, with the advice for rules in place of that for queries.
type ruleError struct{ cause error }

// Error implements error.
func (e ruleError) Error() string {
	return strings.Replace(e.cause.Error(), "set query.dialect=metricsql",
		"set rules.dialect=metricsql, or give rules check and rules test --dialect=metricsql", 1)
}

// Unwrap returns the parser's error.
func (e ruleError) Unwrap() error { return e.cause }

// AnyDialect returns a parser for all that a server may accept. It is for clients, whose server has the last word.
func AnyDialect() Parser {
	return Parser{Expression: AnyExpression, Dialects: Dialects{Queries: metricsql.MetricsQL}}
}

// meansPromQL reports whether the group ignores rules.dialect.
// A replacement does so too, or a changed threshold would change what a built-in alert measures.
func (g Group) meansPromQL() bool { return isBuiltin(g.Source) || g.IsReplacement() }

// Translate returns what the engine runs for a query that accompanies rules, in a template or in a test.
func (p Parser) Translate(text string) (string, error) {
	if p.Dialects.Rules != metricsql.MetricsQL {
		return text, native.Refuse(text)
	}
	return metricsql.Translate(text, metricsql.Times{Lookback: p.Lookback}, p.promQL())
}

func (p Parser) promQL() metricsql.Parse {
	if p.Expression == nil {
		return native.NewParser(parser.Options{EnableExperimentalFunctions: true}).ParseExpr
	}
	return p.Expression
}

// inDialect gives a valid rule of a group the meaning that the settings ask for. The inputs stay those of the
// written text, so that a retention is not blamed for the margins of a window.
func (p Parser) inDialect(g Group, written string, in Inputs) (Inputs, error) {
	if p.Dialects.syntax() == metricsql.PromQL {
		return in, nil
	}
	parse, at := p.promQL(), metricsql.Times{Lookback: p.Lookback}
	_, notPromQL := parse(written)
	asQuery, err := metricsql.Translate(written, at, parse)
	in.AsInVmalert = p.Dialects.Rules == metricsql.MetricsQL && !g.meansPromQL()
	if notPromQL == nil && !in.AsInVmalert {
		in.DiffersAsQuery = asQuery != written && !g.meansPromQL()
		in.ShownIn = in.QueryDialect()
		return in, nil
	}
	if err != nil {
		return in, err
	}
	expr, err := parse(asQuery)
	if err != nil {
		return in, err
	}
	in.Query, in.ShownIn = expr.String(), metricsql.MetricsQL
	if notPromQL != nil { // Clients can parse only PromQL, and a graph would give a missing window another length.
		in.Shown, in.ShownIn = in.Query, in.QueryDialect()
	}
	return in, nil
}

// QueryDialect returns the dialect in which a server runs Query unchanged. PromQL refuses the functions that a
// translation adds. MetricsQL would translate a text without them a second time.
func (in Inputs) QueryDialect() string {
	if native.Refuse(in.Query) != nil {
		return metricsql.MetricsQL
	}
	return metricsql.PromQL
}

// Omits reports whether a value of the rule's query is no result. VictoriaMetrics returns no NaN, so vmalert
// neither fires on one nor records it. A recorded NaN would spread to each sum that reads it.
func (in Inputs) Omits(value float64) bool { return in.AsInVmalert && math.IsNaN(value) }

// OmitsSample is Omits for a sample, which may be a histogram.
func (in Inputs) OmitsSample(s promql.Sample) bool { return s.H == nil && in.Omits(s.F) }
