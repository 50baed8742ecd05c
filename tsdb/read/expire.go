package read

import (
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/lifetime"
)

// expire finds out which series of a selection have less to read than the querier's
// range, and takes out those of which nothing up to maxt is left.
func (q *Querier) expire(list []entry, mint, maxt int64) []entry {
	if q.expiry.Last <= max(mint, q.mint) {
		return list // all that is asked for is kept of every series
	}
	kept := list[:0]
	for _, e := range list {
		at := q.expiry.Find(func(m *labels.Matcher) bool { return m.Matches(e.labels.Get(m.Name)) })
		if e.cutoff = uint16(at + 1); q.expiry.Cutoffs[at].Oldest <= maxt {
			kept = append(kept, e)
		}
	}
	clear(list[len(kept):])
	return kept
}

// oldestOf returns the time from which on a series is read, mint at least.
func (q *Querier) oldestOf(e *entry, mint int64) int64 {
	if e.cutoff == 0 {
		return mint
	}
	return max(mint, q.expiry.Cutoffs[e.cutoff-1].Oldest)
}

// oldestBy returns the time before which a series has expired.
func oldestBy(e *lifetime.Expiry, ls labels.Labels) int64 {
	return e.Cutoffs[e.Find(func(m *labels.Matcher) bool { return m.Matches(ls.Get(m.Name)) })].Oldest
}

// expiryOf returns what has expired of the windows of a width; 0 means samples.
func (q *Querier) expiryOf(width time.Duration) lifetime.Expiry {
	if width == 0 {
		return q.expiry
	}
	resolution, _ := block.ResolutionOf(width)
	return q.storage.Lifetimes.ExpiryAt(q.tenant, resolution, q.now)
}
