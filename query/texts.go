package query

import (
	"cmp"
	"errors"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/internal/metricsql"
)

// ParsePlain parses a text as the engine runs it, within the limits on its size. It translates nothing.
func (e *Engine) ParsePlain(text string) (parser.Expr, error) { return e.parse(text) }

// ParseSelectorsIn is ParseSelectors with a dialect, as for Translate. MetricsQL needs no quotes around a name with dots.
func (e *Engine) ParseSelectorsIn(dialect string, texts []string) ([][]*labels.Matcher, error) {
	sets, err := e.ParseSelectors(texts)
	onlySyntax := errors.As(err, new(parser.ParseErrors)) // The texts have passed the limits.
	if !onlySyntax || cmp.Or(dialect, e.options.Dialect) != metricsql.MetricsQL {
		return sets, err
	}
	distinct := slices.Compact(slices.Sorted(slices.Values(texts)))
	if sets, err = parser.NewParser(parser.Options{EnableUnquotedUTF8Names: true}).ParseMetricSelectors(distinct); err != nil {
		return nil, &InvalidError{Err: err}
	}
	return sets, nil
}
