package tsdb

import (
	"context"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/health"
)

// conflictCounter counts the timestamps at which flushes and seals have chosen one of several values.
type conflictCounter struct {
	total prometheus.Counter
	met   atomic.Bool
}

func (c *conflictCounter) count(n int64) {
	if n > 0 {
		c.total.Add(float64(n))
		c.met.Store(true)
	}
}

// ConflictFindings says that values were discarded, also those that a later write has replaced. It is no warning,
// because a rule that two leaders evaluate, or a stale marker that meets a value, causes a conflict too.
func (db *DB) ConflictFindings(context.Context) []health.Finding {
	if !db.metrics.conflicts.met.Load() {
		return nil
	}
	return []health.Finding{{
		Part: "writes", Kind: "conflicts", Severity: health.OK,
		Text: "Since the start, some series got different values for one timestamp, and kept the greatest. " +
			"varve_tsdb_conflicting_samples_total counts these samples.",
	}}
}
