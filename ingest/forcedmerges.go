package ingest

import (
	"fmt"
	"slices"
	"sync"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/valyala/fasthttp"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/series"
)

// Sent series that differ only in forced labels are the sources of one stored series. Agents spread them over
// requests, so the handler remembers one source of each. It reports a merge only if two sources overlap in time:
// a sender that changes its label loses nothing.

// reasonMergedSeries is for samples that are stored among those of another source.
const reasonMergedSeries series.Reason = "merged_series"

// watchedMillis is how long a source keeps its slot without a sample. It is PromQL's usual lookback.
const watchedMillis = 5 * 60 * 1000

// watchedSeries takes 3 MiB. A series whose slot is taken goes unwatched, so a large sender is checked in part.
type watchedSeries [1 << 16]struct {
	sync.Mutex
	sourceRun
}

// sourceRun is the time in which one source has sent a stored series.
type sourceRun struct {
	stored, source uint64 // hashes
	first, last    int64
	other          int64 // the time that another source has sent last, or first
}

// overlaps notes a sample, and reports whether it shows two sources at one time.
func (w *watchedSeries) overlaps(stored, source uint64, at int64) bool {
	slot := &w[stored%uint64(len(w))]
	slot.Lock()
	defer slot.Unlock()
	switch {
	case slot.stored == 0 || max(at-slot.last, slot.first-at) > watchedMillis:
		slot.sourceRun = sourceRun{stored: stored, source: source, first: at, last: at, other: at}
		return false
	case slot.stored != stored:
		return false
	case slot.source != source:
		slot.other = at
		return slot.first <= at && at <= slot.last
	}
	passesOther := slot.last < slot.other && slot.other <= at
	slot.last = max(slot.last, at)
	return passesOther
}

// mergeFinder returns a function that counts the merged samples of a row in a. If the row has the forced labels already,
// replaced is a hash of the sender's. The result is nil without forced labels, and for an import, which reports merges itself.
func (h *Handler) mergeFinder(ctx *fasthttp.RequestCtx, forced []labels.Label, a *account) func(b *series.Batch, row int, replaced uint64) {
	if len(forced) == 0 || len(ctx.Request.Header.Peek(remotewrite.HeaderImport)) > 0 {
		return nil
	}
	a.merged = series.Refusals{} // A body may be decoded again.
	set := labels.New(forced...).String()
	seed := xxh3.HashString(h.TenantName(ctx) + string(ctx.Path()) + set) // Each protocol hashes its sources in its own way.
	return func(b *series.Batch, row int, replaced uint64) {
		stored, source := hashApart(b.Labels(row), forced)
		mixed := func(at int64, v float64) bool { // The stale marker of an old source comes with the first sample of a new one.
			return !value.IsStaleNaN(v) && h.watched().overlaps(seed+stored, source+replaced, at)
		}
		describe := func() (string, string) {
			return b.Labels(row).String(), fmt.Sprintf("the credentials or extra_label set %.100s, so series that differ only there "+
				"are stored as one, with mixed values: set a label that the sender does not use", set)
		}
		r := &b.Rows[row]
		for i := r.Samples.Start; i < r.Samples.End; i++ {
			if mixed(b.Timestamps[i], b.Values[i]) {
				a.merged.Add(reasonMergedSeries, 1, 0, 0, describe)
			}
		}
		for _, s := range b.Histograms[r.Histograms.Start:r.Histograms.End] {
			mixedInt := s.Int != nil && mixed(s.Timestamp, s.Int.Sum)
			if mixedInt || s.Float != nil && mixed(s.Timestamp, s.Float.Sum) {
				a.merged.Add(reasonMergedSeries, 0, 1, 0, describe)
			}
		}
	}
}

// hashApart hashes the labels that a series keeps, and those that have the names of forced labels.
func hashApart(ls series.Labels, forced []labels.Label) (kept, replaced uint64) {
	for name, _, rest, ok := ls.CutPair(); ok; name, _, rest, ok = ls.CutPair() {
		hash := xxh3.Hash(ls[:len(ls)-len(rest)])
		if slices.ContainsFunc(forced, func(l labels.Label) bool { return l.Name == string(name) }) {
			replaced += hash
		} else {
			kept += hash
		}
		ls = rest
	}
	return kept, replaced
}

// findMerges decodes a request of remote write as it was sent, since a node may pass the labelled one on undecoded.
func (h *Handler) findMerges(ctx *fasthttp.RequestCtx, w *worker, sent Body, forced []labels.Label, a *account) error {
	find := h.mergeFinder(ctx, forced, a)
	if find == nil {
		return nil
	}
	decode := w.decoder.V1
	if sent.Version == 2 {
		decode = w.decoder.V2
	}
	defer w.batch.Reset()
	if err := decode(&w.batch, sent.Plain, h.options.LabelRules); err != nil {
		return undecodable(err, remotewrite.ErrTooLarge)
	}
	for row := range w.batch.Rows {
		find(&w.batch, row, 0)
	}
	return nil
}

// tellMerged reports the merged samples after the verdict. They leave the status alone, since they are stored.
func (a *account) tellMerged(ctx *fasthttp.RequestCtx) {
	if !a.merged.Empty() {
		strict.Warn(&ctx.Response.Header, a.merged.String())
		a.Refused.Merge(a.merged)
		noteLost(ctx, a, nil)
	}
}
