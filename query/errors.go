package query

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/internal/readable"
)

// ErrQueueFull means that as many queries as may wait are waiting already.
var ErrQueueFull = errors.New("too many queries: the queue is full, try again later")

// wideError is ErrQueueFull for a wide query that has got no turn.
type wideError struct {
	waited time.Duration // 0 if it was not allowed to wait
}

func (e wideError) Error() string {
	if e.waited == 0 {
		return "too many wide queries: their queue is full (query.max-queue), try again later"
	}
	return fmt.Sprintf("other wide queries were ahead of this one for %s (twice query.queue-wait), try again later", e.waited)
}

func (wideError) Unwrap() error { return ErrQueueFull }

// errNoTurn ends an evaluation over shards that has turned out wide. It starts again when it has a turn.
var errNoTurn = errors.New("the query is wide, and has no turn")

// InvalidError is a query that cannot be run as it is written.
type InvalidError struct{ Err error }

// Error returns the reason.
func (e *InvalidError) Error() string { return e.Err.Error() }

// Unwrap returns the reason.
func (e *InvalidError) Unwrap() error { return e.Err }

// LimitError is a query that took more than it may.
type LimitError struct {
	// Limit names the limit in words, Max is its value.
	Limit string
	Max   int64
	// Setting says what raises it; it may be empty.
	Setting string
	// Subject says what reached it; it is empty where that is not known.
	Subject string
	// Err is how Prometheus's engine words it, if that has the limit too.
	Err error
}

// Error names the limit, its amount and the selector.
func (e *LimitError) Error() string {
	text := "the query needs more than " + readable.Count(e.Max) + " " + e.Limit
	if e.Setting != "" {
		text += " (" + e.Setting + ")"
	}
	if e.Subject != "" {
		text += ", reached at selector " + e.Subject
	}
	if e.Err != nil {
		text += ": " + e.Err.Error()
	}
	return text
}

// Unwrap returns Err.
func (e *LimitError) Unwrap() error { return e.Err }

// atPhase gives the end of ctx the error that the engine gives it, so that callers
// tell a timeout from a cancellation however it was reported. Other errors pass.
func atPhase(err error, phase string) error {
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return promql.ErrQueryTimeout(phase)
	case errors.Is(err, context.Canceled):
		return promql.ErrQueryCanceled(phase)
	default:
		return err
	}
}

func invalidf(format string, args ...any) error {
	return &InvalidError{Err: fmt.Errorf(format, args...)}
}
