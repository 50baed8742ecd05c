package read

import (
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/lifetime"
	"github.com/varve-db/varve/tsdb/view"
)

// cutoffOf returns entry.cutoff for a series, and reports whether anything of the series up to maxt is left.
func (q *Querier) cutoffOf(ls labels.Labels, maxt int64) (cutoff uint16, lasts bool) {
	at := q.expiry.Find(func(m *labels.Matcher) bool { return m.Matches(ls.Get(m.Name)) })
	return uint16(at + 1), q.expiry.Cutoffs[at].Oldest <= maxt
}

// lasting returns a function that reports whether anything of a series in [mint, maxt] is left.
// It returns nil if nothing in that range has expired.
func (q *Querier) lasting(mint, maxt int64) func(ls series.Labels) bool {
	if q.expiry.Last <= max(mint, q.mint) {
		return nil
	}
	return func(ls series.Labels) bool {
		at := q.expiry.Find(func(m *labels.Matcher) bool { return m.Matches(string(ls.Get(m.Name))) })
		return q.expiry.Cutoffs[at].Oldest <= maxt
	}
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

// promised returns the widths at which the tenant's days are to have windows.
func (q *Querier) promised() []time.Duration {
	q.findPromised.Do(func() { q.promisedWidths = q.storage.Promised(q.tenant) })
	return q.promisedWidths
}

// standsInFor returns the promised widths in whose place a day's windows of a width are read.
func (q *Querier) standsInFor(d *view.Day, width time.Duration) (widths []time.Duration) {
	g := d.Own(width)
	if g == nil || !g.Derivation().Partial {
		return nil
	}
	for _, other := range q.promised() {
		if d.StandsIn(g, other) {
			widths = append(widths, other)
		}
	}
	return widths
}

// expiryOn is expiryOf for one day. Windows that stand in for others last as long as those would.
func (q *Querier) expiryOn(d *view.Day, width time.Duration) lifetime.Expiry {
	e := q.expiryOf(width)
	if e.Last <= d.Start {
		return e
	}
	for _, other := range q.standsInFor(d, width) {
		promised := q.expiryOf(other)
		e = e.Longer(&promised)
	}
	return e
}
