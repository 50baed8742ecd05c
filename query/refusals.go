package query

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/readable"
)

// refusalAgeMax is for how long the status tells of a refused query.
const refusalAgeMax = 10 * time.Minute

// refusals counts the queries that have failed because of other requests, since the last quiet time.
type refusals struct {
	mu          sync.Mutex
	count       int64
	first, last time.Time
	reason      string // of the last one
}

// note counts err if it is such a failure. A query that is too large or too slow by itself is none.
func (r *refusals) note(err error) {
	if err == nil {
		return
	}
	queued := errors.Is(err, ErrQueueFull) || errors.Is(err, promql.ErrQueryTimeout(phaseQueue)) || isWideRefusal(err)
	if !queued && !errors.Is(err, memory.ErrBusy) {
		return
	}
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.count == 0 || now.Sub(r.last) > refusalAgeMax {
		r.count = 0
		r.first = now
	}
	r.count++
	r.last = now
	r.reason = err.Error()
}

// Findings returns a warning if the engine has lately refused queries because it was busy.
func (e *Engine) Findings() []health.Finding {
	r := &e.refusals
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.count == 0 || time.Since(r.last) > refusalAgeMax {
		return nil
	}
	return []health.Finding{{
		Part: "server", Kind: "queries-refused", Severity: health.Warning, Since: r.first.UTC(), Figure: "Queries refused",
		Text:    "Queries have got 503 in the last 10 minutes, because the server was busy.",
		Details: []health.Detail{{Text: fmt.Sprintf("Refused: %s. The last error: %s", readable.Count(r.count), r.reason)}},
		Advice: "Find the costly queries on the page Query load, for each tenant. " +
			"Narrow them, add cores or memory, or raise query.max-concurrency. See docs/operating/TROUBLESHOOTING.md#requests-fail",
		Link: "#/queries",
	}}
}
