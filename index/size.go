package index

import "unsafe"

// Size is what a table holds.
type Size struct {
	Bytes  int64 // by capacity, without the caches that ChargeTo covers
	Series int
	Pairs  int // numbers given out
	// Current counts the series that MarkCurrent has marked, and Steady those of them with SteadySamples.
	Current, Steady int
}

const (
	numberBytes = 4  // a Ref or a pairID
	sliceBytes  = 24 // a slice's header
	// nameBytes is about what a label name takes in its map, besides its text.
	nameBytes = 96
)

// Size returns what the table holds. It visits no series.
func (t *Table) Size() Size {
	t.mu.RLock()
	defer t.mu.RUnlock()
	bytes := (len(t.pages) - len(t.vacant)) * PageRefs * int(unsafe.Sizeof(entry{}))
	bytes += len(t.slots) * int(unsafe.Sizeof(slot{}))
	bytes += (cap(t.free) + cap(t.dead)) * numberBytes
	bytes += t.lists.size() + t.pairs.size() + t.steps.size()
	return Size{
		Bytes: int64(bytes), Series: t.live, Pairs: len(t.pairs.entries), Current: t.churn.marked.current, Steady: t.churn.marked.steady,
	}
}

// Bytes returns the memory that the table takes.
func (t *Table) Bytes() int64 { return t.Size().Bytes }

func (p *pairTable) size() int {
	numbers := len(p.slots) + cap(p.free) + cap(p.spare) + p.posted + p.live
	return cap(p.entries)*int(unsafe.Sizeof(pairEntry{})) + cap(p.lists)*sliceBytes + numbers*numberBytes + p.named + p.bytes.size()
}

func (a *arena[T]) size() int {
	return a.capacity*int(unsafe.Sizeof(T(0))) + a.spares*int(unsafe.Sizeof(place(0)))
}

func (s *steps) size() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bytes
}
