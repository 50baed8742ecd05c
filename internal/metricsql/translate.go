package metricsql

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	mql "github.com/VictoriaMetrics/metricsql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/internal/metricsql/native"
)

// The dialects, as the setting and the parameter name them.
const (
	PromQL    = "promql"
	MetricsQL = "metricsql"
)

// defaultStep is the step that VictoriaMetrics and vmalert give to an instant query.
const defaultStep = 5 * time.Minute

// Parse parses PromQL within the caller's limits, with a parser of native.NewParser.
type Parse = func(text string) (parser.Expr, error)

// Times says when a query is evaluated. The zero value is any instant.
type Times struct {
	// Range marks a range query from Start to End.
	Range      bool
	Start, End time.Time
	// Step is optional for an instant query.
	Step time.Duration
	// Now is the present. Without it, now() is the time of evaluation.
	Now time.Time
	// Lookback lets windows find samples that are more than 5 minutes before them.
	Lookback time.Duration
	// ShortMargins limits the search for the samples around a window to about an hour.
	ShortMargins bool
}

// Translate returns the PromQL for a query in MetricsQL. The result has passed parse.
// PromQL keeps its text if it needs no change, or if it has something that MetricsQL lacks.
func Translate(query string, at Times, parse Parse) (string, error) {
	written, invalid := parse(query)
	if invalid != nil && !errors.As(invalid, new(parser.ParseErrors)) { // It is beyond a limit.
		return "", invalid
	}
	isMatrix := invalid == nil && written.Type() == parser.ValueTypeMatrix
	if isMatrix && !at.Range {
		return query, nil
	}
	g := newGrid(at)
	var text string
	err := read(query, func(e mql.Expr) { text = g.lower(e).text })
	needsRewrite := g.differs || isMatrix || strings.Contains(text, native.DropNaN+"(")
	if invalid == nil && (err != nil || !needsRewrite) {
		return query, nil
	}
	if err != nil {
		return "", fmt.Errorf("MetricsQL: %w", err)
	}
	if _, err := parse(text); err != nil {
		return "", fmt.Errorf("MetricsQL: its PromQL `%.200s` is refused: %w", text, err)
	}
	return text, nil
}

// Parser returns a parser for a dialect. It reads MetricsQL as an instant query. Valid PromQL keeps its meaning.
func Parser(dialect string, parse Parse) Parse {
	return func(query string) (parser.Expr, error) {
		if err := native.Refuse(query); err != nil && dialect != MetricsQL {
			return nil, err
		}
		expr, err := parse(query)
		if !errors.As(err, new(parser.ParseErrors)) { // It is valid, or beyond a limit.
			return expr, err
		}
		if dialect != MetricsQL {
			return nil, Explain(query, err, parse)
		}
		text, err := Translate(query, Times{}, parse)
		if err != nil {
			return nil, err
		}
		return parse(text)
	}
}

// DefaultRollup returns m and d of the query default_rollup(m[d]), with which vmalert restores its alerts.
// Unlike last_over_time, m with a lookback of d ends at a stale marker, so a resolved alert stays resolved.
func DefaultRollup(query string) (m string, d time.Duration, ok bool) {
	if !strings.HasPrefix(query, "default_rollup(") {
		return "", 0, false
	}
	err := read(query, func(e mql.Expr) {
		if call, ok := e.(*mql.FuncExpr); ok && len(call.Args) == 1 {
			g, r := newGrid(Times{}), rollupOf(call.Args[0])
			if all := selectorsOf(r); len(all) == 1 {
				m, d = all[0]+g.modifiers(r, 0), time.Duration(g.duration(r.Window))*time.Millisecond
			}
		}
	})
	return m, d, err == nil && d > 0
}

// refusal is the panic that ends a rewrite.
type refusal string

func refuse(format string, args ...any) refusal { return refusal(fmt.Sprintf(format, args...)) }

// read parses a query and calls use. It returns refusals as errors, and also the panics that the library has for odd input.
func read(query string, use func(mql.Expr)) (err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case refusal:
			err = errors.New(string(r))
		default:
			err = fmt.Errorf("the query cannot be read: %.300v", r)
		}
	}()
	e, err := mql.Parse(guarded(query))
	if err != nil {
		return fmt.Errorf("%.500s", showPatterns.Replace(err.Error()))
	}
	use(e)
	return nil
}

// rewrite is the state of one translation.
type rewrite struct {
	// differs says that the query has a form that is also PromQL, with another meaning.
	differs bool
	printed int // bytes, of all levels
	// end is that of the query. Both times may be zero.
	now, end time.Time
	isGraph  bool
	lookback int64 // milliseconds

	shortMargins bool
}

// grid is the steps at which a subexpression is evaluated. Times are milliseconds.
type grid struct {
	*rewrite
	step  int64
	span  int64 // from the first step to the last
	back  int64 // from the last step to the query's end
	phase int64 // from a multiple of step to each step
	ahead int64 // from the time of evaluation to the step for which it stands
}

func newGrid(at Times) grid {
	g := grid{rewrite: &rewrite{now: at.Now, end: cmp.Or(at.End, at.Start), shortMargins: at.ShortMargins}}
	g.step = max(cmp.Or(at.Step, defaultStep).Milliseconds(), 1)
	g.isGraph, g.lookback = at.Range, max(at.Lookback, defaultStep).Milliseconds()
	if at.Range {
		length := at.End.UnixMilli() - at.Start.UnixMilli()
		g.back = length % g.step
		g.span = length - g.back
		g.phase = (at.Start.UnixMilli()%g.step + g.step) % g.step
	}
	return g
}
