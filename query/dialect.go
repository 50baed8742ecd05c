package query

import (
	"cmp"
	"time"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/internal/metricsql"
	"github.com/varve-db/varve/internal/metricsql/native"
)

// Translate makes PromQL of a request as a user wrote it, with the functions of package native. The engine runs nothing else.
// An empty dialect is that of the options. An instant query may have a step too, which MetricsQL uses for missing windows.
func (e *Engine) Translate(r *Request, dialect string, instantStep time.Duration, now time.Time) error {
	if r.Step == 0 {
		if selector, lookback, ok := metricsql.DefaultRollup(r.Query); ok {
			r.Query, r.Lookback = selector, lookback
			return nil
		}
	}
	if cmp.Or(dialect, e.options.Dialect) != metricsql.MetricsQL {
		if err := native.Refuse(r.Query); err != nil {
			return &InvalidError{Err: err}
		}
		return nil
	}
	at := metricsql.Times{Range: r.Step != 0, Start: r.Start, End: r.End, Step: cmp.Or(r.Step, instantStep), Now: now}
	at.Lookback = cmp.Or(max(r.Lookback, 0), e.options.Lookback)
	text, err := metricsql.Translate(r.Query, at, e.parse)
	if err != nil {
		return &InvalidError{Err: err}
	}
	r.Query = text
	if r.Lookback <= 0 && at.Step > e.options.Lookback {
		r.Lookback = at.Step
	}
	return nil
}

// Parse parses a query within the limits on its text. What is no PromQL is read in the dialect of the options.
func (e *Engine) Parse(query string) (parser.Expr, error) { return e.ParseIn("", query) }

// ParseIn is Parse with a dialect, as for Translate.
func (e *Engine) ParseIn(dialect, query string) (parser.Expr, error) {
	expr, err := metricsql.Parser(cmp.Or(dialect, e.options.Dialect), e.parse)(query)
	if err != nil {
		return nil, &InvalidError{Err: err}
	}
	return expr, nil
}
