package memory

// PinnedPercent is the part of a node's limit for the holders that no flush frees. It lies within SeriesPercent,
// so a flush can always make room for writes.
const PinnedPercent = 40

// Pinned is Holder for a structure that no flush frees. Its owner charges it by Add, and bounds it by PinnedFree.
func (p *Pool) Pinned(name string) *Holder {
	h := p.Holder(name)
	if h != nil {
		h.pinned.Store(true)
	}
	return h
}

// PinnedBytes returns the part of SeriesBytes that no flush frees.
func (p *Pool) PinnedBytes() int64 {
	if p == nil {
		return 0
	}
	return p.pinned.Load()
}

// PinnedFree returns what pinned holders may still take together. Each grows only up to a multiple of it.
// So the largest one stops first, and leaves room for the others.
func (p *Pool) PinnedFree() int64 { return p.Part(PinnedPercent) - p.PinnedBytes() }
