package head

import "github.com/varve-db/varve/index"

// Extent describes a whole chunk.
type Extent struct {
	Span
	Samples int
	Bytes   int // of the chunk's Data
}

// Extent describes the open chunk of a series as AppendChunks gives it for all times, and copies
// nothing. It reports whether the series has no other samples in the epoch.
func (e *Epoch) Extent(ref index.Ref) (x Extent, complete bool) {
	s := e.stripeAt(int(ref/index.PageRefs), false)
	if s == nil {
		return x, true
	}
	position := uint32(ref % index.PageRefs)
	s.mu.Lock()
	defer s.mu.Unlock()
	c := &s.open[position]
	x = Extent{Span: Span{c.minTime, c.state.Time}, Samples: int(c.count)}
	if c.count > 0 && s.startsOf(position).None() { // Samples with a start timestamp come as columns.
		x.Bytes = int(c.used)
		for id := c.first; id != c.tail; {
			page := e.pages.from(id)
			x.Bytes += pageUsed(page)
			id = pageNext(page)
		}
	}
	others := s.extra[position]
	return x, others == nil || len(others.samples) == 0
}
