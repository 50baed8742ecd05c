package exec

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/vector"
)

// Query is one evaluation: what its operators share.
type Query struct {
	// From is where selectors read; a Querier over the times of all selectors.
	From Querier
	// Windows are what selectors may read in place of samples.
	Windows Windows
	// Lookback is how long a sample stands for its series, milliseconds.
	Lookback int64
	// DelayedNames removes metric names at the end; StartTimestamps lets counters
	// use them. Both as in Prometheus's engine.
	DelayedNames    bool
	StartTimestamps bool
	// SubqueryStep is the step of subqueries of a range (milliseconds) that name none.
	SubqueryStep func(rangeMillis int64) int64
	// Reference evaluates an expression with Prometheus's engine.
	Reference func(ctx context.Context, expr parser.Expr, grid Grid) (promql.Matrix, annotations.Annotations, error)
	// Charge bounds the selectors' reads: it returns the context for those of one, which costs as much as reading [mint, maxt].
	Charge func(ctx context.Context, vs *parser.VectorSelector, mint, maxt int64) context.Context
	// SamplesMax bounds the points that are held in memory (holding.go); 0 means no bound. Memory
	// is charged for them, and for what is added to labels; nil bounds nothing.
	SamplesMax int64
	Memory     *memory.Account
	// Extra lends the worker slots of the process; nil means one worker.
	Extra *Slots
	// OneWorker may be nil. While it is true, one worker computes the rows.
	OneWorker *atomic.Bool
	// PerStep, if it is not nil, counts the samples that each step of the query's
	// own grid looks at.
	PerStep []int64
	// Points is what the result's points lie in; nil for memory of their own.
	Points *Points
	// Measure asks for the Costs of the operators.
	Measure bool

	progress progress
	meter    *meter // nil if nothing is measured

	tally

	mu    sync.Mutex
	notes annotations.Annotations
}

// tally counts what a query holds and looks at.
type tally struct {
	held     atomic.Int64
	overhead atomic.Int64 // the part of held that Prometheus does not count: see holding.go
	grown    atomic.Int64 // bytes of labels beyond those that are stored
	samples  atomic.Int64
}

// Samples returns how many samples the steps looked at, windows that overlap
// counted each time, and Peak how many points were held at most.
func (q *Query) Samples() int64 { return q.samples.Load() }

// Peak returns how many points were held in memory at most.
func (q *Query) Peak() int64 { return q.progress.peak.Load() }

// note adds annotations to the answer.
func (q *Query) note(notes annotations.Annotations) {
	if len(notes) == 0 {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.notes.Merge(notes)
}

// noteError adds one.
func (q *Query) noteError(err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.notes.Add(err)
}

// Notes returns what the answer is annotated with.
func (q *Query) Notes() annotations.Annotations {
	q.mu.Lock()
	defer q.mu.Unlock()
	return annotations.New().Merge(q.notes)
}

// points counts a row's points; a histogram counts for its size.
func (r *Row) points() int64 {
	if r.Histograms == nil {
		return present(r.Floats)
	}
	n := int64(0)
	for i, v := range r.Floats {
		if !IsAbsent(v) {
			n++
		} else if h := r.Histograms[i]; h != nil {
			n += histogramPoints(h.Size())
		}
	}
	return n
}

// present returns how many of the values are not absent.
func present(values []float64) int64 {
	done, absent := vector.Equal(values, absentBits)
	n := int64(done - absent)
	for _, v := range values[done:] {
		if !IsAbsent(v) {
			n++
		}
	}
	return n
}

// histogramPoints is what a histogram of so many bytes counts for, with its
// timestamp, as in Prometheus's limit.
func histogramPoints(bytes int) int64 { return int64(bytes+8) / 16 }

// count counts samples that a step looks at.
func (q *Query) count(step int, n int64) {
	q.samples.Add(n)
	if q.PerStep != nil && step < len(q.PerStep) {
		atomic.AddInt64(&q.PerStep[step], n)
	}
}

// grownMax bounds what a query adds to labels. A text of a few kilobytes can double a
// value thirty times, in each of a million series.
const grownMax = 256 << 20

var errGrown = fmt.Errorf("label_replace(), label_join() and group modifiers add more than %d MiB to the labels of series", grownMax>>20)

// grow charges a label's new value for what is longer than the one before.
func (q *Query) grow(from, to string) error {
	more := int64(len(to) - len(from))
	if more <= 0 {
		return nil
	}
	if q.grown.Add(more) > grownMax {
		return errGrown
	}
	return q.Memory.Take(more)
}

// PanicError is a fault in the code that evaluates. Its stack is for the log.
type PanicError struct {
	Cause runtime.Error
	Stack string
}

// Error implements error.
func (p *PanicError) Error() string { return "unexpected error: " + p.Cause.Error() }

// Unwrap returns the cause.
func (p *PanicError) Unwrap() error { return p.Cause }

// guard turns a panic of a function of Prometheus's into the error that its
// engine would return.
func guard(err *error) {
	switch p := recover().(type) {
	case nil:
	case runtime.Error:
		buf := make([]byte, 8<<10)
		*err = &PanicError{p, string(buf[:runtime.Stack(buf, false)])}
	case error:
		*err = p
	default:
		*err = fmt.Errorf("%v", p)
	}
}

// errSameLabels is the engine's for a result with two points of one label set.
var errSameLabels = errors.New("vector cannot contain metrics with the same labelset")

// ended returns the error of a context that has ended, as the engine words it.
func ended(ctx context.Context) error {
	switch err := ctx.Err(); {
	case err == nil:
		return nil
	case errors.Is(err, context.Canceled):
		return promql.ErrQueryCanceled("expression evaluation")
	case errors.Is(err, context.DeadlineExceeded):
		return promql.ErrQueryTimeout("expression evaluation")
	default:
		return err
	}
}
