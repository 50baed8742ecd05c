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

// openPage is the page of a generation that a reader used last. The reader adds to its own copy, and the cache gets
// that when the reader leaves the page.
type openPage struct {
	key       summaryKey
	summaries summaryPage
	isOwn     bool
}

// add adds a copy of the summary of a series.
func (p *openPage) add(ordinal uint32, made *chunks.Summary) {
	if !p.isOwn {
		own := new([summaryPageSeries]*chunks.Summary)
		if p.summaries != nil {
			*own = *p.summaries
		}
		p.summaries, p.isOwn = own, true
	}
	kept := tooManyResets
	if len(made.Resets) <= summaryResetsMax {
		kept = new(*made)
		kept.Resets = slices.Concat(made.Resets) // an empty clone would hold the reader's memory
	}
	p.summaries[ordinal%summaryPageSeries] = kept
}

// keep takes a page to which a reader has added, with what other readers have added meanwhile. Of two readers
// that leave one page at the same moment, one loses its summaries until the next query.
func (s Summaries) keep(p openPage) {
	if !p.isOwn {
		return
	}
	others := s.Get(p.key)
	bytes := int(unsafe.Sizeof(*p.summaries))
	for i, kept := range p.summaries {
		if kept == nil && others != nil {
			kept = others[i]
			p.summaries[i] = kept
		}
		if kept != nil {
			bytes += int(unsafe.Sizeof(*kept)) + 8*cap(kept.Resets)
		}
	}
	s.Put(p.key, p.summaries, bytes)
}
