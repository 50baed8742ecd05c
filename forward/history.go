package forward

import (
	"math"
	"time"

	"github.com/varve-db/varve/series"
)

// backlogSpan is how long before its first configuration a destination gets samples that arrive afterwards.
// Prometheus keeps so much for a receiver that is away.
const backlogSpan = 2 * time.Hour

// ExpectHistory announces a batch of a takeover, before it is appended. Prometheus has sent these samples itself. So
// a destination gets none of them from before its first configuration, and has no gap for that.
func (f *Forwarder) ExpectHistory(b *series.Batch) {
	newest := int64(0)
	for _, t := range b.Timestamps {
		newest = max(newest, t)
	}
	for i := range b.Histograms {
		newest = max(newest, b.Histograms[i].Timestamp)
	}
	for old := f.history.Load(); newest > old && !f.history.CompareAndSwap(old, newest); {
		old = f.history.Load()
	}
}

// noteHistory brings the row up to date with ExpectHistory, and reports whether that has changed it.
func (s *sender) noteHistory() bool {
	newest := min(s.history.Load(), s.row.Since)
	if newest <= s.row.History || s.peer() != "" {
		return false
	}
	s.row.History = newest
	s.touch()
	return true
}

// storeHistory is noteHistory for a round that is held up.
func (s *sender) storeHistory() {
	if s.noteHistory() {
		_ = s.store() // The next row has it too.
	}
}

// floor returns the oldest timestamp of the decoded record that the destination gets.
func (r *round) floor(at *row) int64 {
	switch {
	case r.destination.peer() != "":
		return math.MinInt64
	case loggedAt(r.record.Header) < at.Since:
		return at.Since
	}
	return min(at.Since, max(at.Since-backlogSpan.Milliseconds(), at.History+1))
}

// addHistoryGap adds the gap of those samples below the floor that came while the destination was configured, and not by a takeover.
func (r *round) addHistoryGap(to *row, now int64) {
	written := loggedAt(r.record.Header)
	floor := r.floor(to)
	g := Gap{From: written, To: written, Found: now, Cause: causeHistory, Oldest: math.MaxInt64, Newest: math.MinInt64}
	note := func(t int64) {
		if t < floor && (to.History == 0 || t > to.History) {
			g.Samples++
			g.Oldest = min(g.Oldest, t)
			g.Newest = max(g.Newest, t)
		}
	}
	b := &r.record.Batch
	for i := range b.Rows {
		row := &b.Rows[i]
		if s := r.table.find(r.record.Refs[i]); s == nil || s.dropped {
			continue
		}
		for _, t := range b.Timestamps[row.Samples.Start:row.Samples.End] {
			note(t)
		}
		for _, h := range b.Histograms[row.Histograms.Start:row.Histograms.End] {
			note(h.Timestamp)
		}
	}
	if g.Samples > 0 && written >= to.Since {
		to.addLoss(g)
	}
}
