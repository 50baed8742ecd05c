package read

import (
	"slices"
	"unsafe"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/tsdb/block"
)

// Summaries keeps the summaries that queries have made of series in sealed generations. They
// cannot go stale: a sealed generation never changes, and whatever replaces it has another ID.
type Summaries struct {
	*memory.Cache[summaryKey, summaryPage]
}

// summaryKey names a page.
type summaryKey struct {
	id   block.ID
	page uint32
	kind chunks.SummaryKind
}

// summaryPage has the summaries of neighbouring series, nil where there is none yet.
type summaryPage *[summaryPageSeries]*chunks.Summary

const (
	summaryPageSeries = 16
	// summaryResetsMax bounds the resets of a kept summary. A series with more is no counter.
	summaryResetsMax = 256
)

// tooManyResets is kept in place of a summary that would be too large.
var tooManyResets = new(chunks.Summary)

// NewSummaries returns room for so many bytes.
func NewSummaries(bytes int) Summaries {
	return Summaries{memory.NewCache[summaryKey, summaryPage](bytes)}
}

// ForgetOf drops the summaries of a generation that nobody reads any more.
func (s Summaries) ForgetOf(id block.ID) {
	s.DropFunc(func(key summaryKey) bool { return key.id == id })
}

// keep adds a copy of a summary to a copy of its page, and returns that page. Of two readers
// that add to one page at the same moment, one loses its summary until the next query.
func (s Summaries) keep(key summaryKey, ordinal uint32, made *chunks.Summary) summaryPage {
	page := new([summaryPageSeries]*chunks.Summary)
	if old := s.Get(key); old != nil {
		*page = *old
	}
	page[ordinal%summaryPageSeries] = tooManyResets
	if len(made.Resets) <= summaryResetsMax {
		own := *made
		own.Resets = slices.Concat(made.Resets) // an empty clone would hold the reader's memory
		page[ordinal%summaryPageSeries] = &own
	}
	bytes := int(unsafe.Sizeof(*page))
	for _, kept := range page {
		if kept != nil {
			bytes += int(unsafe.Sizeof(*kept)) + 8*cap(kept.Resets)
		}
	}
	s.Put(key, page, bytes)
	return page
}
