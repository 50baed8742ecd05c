package query

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"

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
	r.Query, r.translated = text, &translation{written: r.Query, at: at, text: text}
	if r.Lookback <= 0 && at.Step > e.options.Lookback {
		r.Lookback = at.Step
	}
	return nil
}

// translation is a query in MetricsQL, and the text that Translate has made of it.
type translation struct {
	written, text string
	at            metricsql.Times
}

// withinLimits returns a second attempt for a request in MetricsQL that has failed with err, and the limit that stopped it.
// That attempt reads less to correct pauses and estimates (ADR 0165). limit is nil if there is no such attempt.
func (e *Engine) withinLimits(r Request, err error, timeLeft time.Duration) (_ Request, limit *LimitError) {
	limit, isLimit := errors.AsType[*LimitError](err)
	if !isLimit || timeLeft <= 0 || !native.IsCalledIn(r.Query) {
		return r, nil
	}
	if t := r.translated; t != nil && t.text == r.Query {
		at := t.at
		at.ShortMargins = true
		if text, err := metricsql.Translate(t.written, at, e.parse); err == nil {
			r.Query = text
		}
	}
	r.Timeout, r.keepsEstimates, r.NoCache = timeLeft, true, true
	return r, limit
}

// readLess is the warning of an answer from the second attempt.
func readLess(limit *LimitError) error {
	return fmt.Errorf("%w: the result can differ from VictoriaMetrics's at a pause of a series or in downsampled data: "+
		"for the exact result, %s", annotations.PromQLWarning, &LimitError{Limit: limit.Limit, Max: limit.Max, Setting: limit.Setting})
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
