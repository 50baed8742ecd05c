package index

import (
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/series"
)

// Fingerprint is the sum of the seeded 128-bit hashes of a series' labels, so postings yield it
// without the label sets. Two of a billion sets share one with a chance below 10^-20. It may
// serve an answer, but never decides what is stored.
type Fingerprint struct{ Low, High uint64 }

// Add adds a label's fingerprint.
func (f *Fingerprint) Add(label Fingerprint) { f.Low, f.High = f.Low+label.Low, f.High+label.High }

// Subtract undoes Add.
func (f *Fingerprint) Subtract(label Fingerprint) {
	f.Low, f.High = f.Low-label.Low, f.High-label.High
}

// LabelFingerprint returns the fingerprint of one encoded label.
func (t *Table) LabelFingerprint(label series.Labels) Fingerprint {
	h := xxh3.Hash128Seed(label, t.seed)
	return Fingerprint{h.Lo, h.Hi}
}

// Fingerprints calls visit with the tenant's series and their fingerprints, at most PageRefs
// at a time. It misses series that come meanwhile. visit must not search, sort or sweep.
func (t *Table) Fingerprints(tenant series.TenantID, visit func(refs []Ref, prints []Fingerprint) error) error {
	s := t.snapshot()
	defer s.close()
	byPair := make([]Fingerprint, len(s.pairs)) // zero: not computed yet
	refs, prints := make([]Ref, 0, PageRefs), make([]Fingerprint, 0, PageRefs)
	all, room := s.assigned(), new([PageRefs]Ref)
	for page := range all.pages() {
		refs, prints = refs[:0], prints[:0]
		for _, ref := range all.page(page, room) {
			if e := s.entry(ref); e.live && e.tenant == tenant {
				refs, prints = append(refs, ref), append(prints, s.fingerprint(e, byPair))
			}
		}
		if err := visit(refs, prints); err != nil {
			return err
		}
	}
	return nil
}

func (s *snapshot) fingerprint(e *entry, byPair []Fingerprint) Fingerprint {
	var low, high uint64
	for _, id := range s.labels(e) {
		label := &byPair[id]
		if label.Low == 0 {
			*label = s.table.LabelFingerprint(s.segment(id))
		}
		low, high = low+label.Low, high+label.High
	}
	return Fingerprint{low, high}
}
