package index

import "github.com/varve-db/varve/series"

// PairNumber stands for a label pair as long as a series in memory has the pair.
type PairNumber = pairID

// PairNumbers returns a number above those of all present pairs.
func (t *Table) PairNumbers() int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return len(t.pairs.entries)
}

// EachPairNumbers calls visit with the pairs of each of refs. visit must not change or keep
// the pairs, and must not search, sort or sweep.
func (t *Table) EachPairNumbers(refs []uint32, visit func(i int, pairs []PairNumber) error) error {
	s := t.snapshot()
	defer s.close()
	for i, ref := range refs {
		if err := visit(i, s.labels(s.entry(Ref(ref)))); err != nil {
			return err
		}
	}
	return nil
}

// AppendPair appends an encoded pair to dst.
func (t *Table) AppendPair(dst []byte, pair PairNumber) series.Labels {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return append(dst, t.pairs.segment(pair)...)
}
