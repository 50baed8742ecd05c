package block

import (
	"slices"

	"github.com/varve-db/varve/index"
)

// MatchFew is Match if known values leave few series; else ok is false. It never scans the values of
// a label, so it takes only a few bits for each series of the generation.
func (r *Reader) MatchFew(ms []index.Matcher) (ordinals []uint32, pending []index.Matcher, ok bool) {
	found, _, err := r.Match(slices.DeleteFunc(slices.Clone(ms), func(m index.Matcher) bool { return !namesValues(m) }))
	if err != nil || found.GetCardinality() > filterMax {
		return nil, nil, false
	}
	return found.ToArray(), slices.DeleteFunc(slices.Clone(ms), namesValues), true
}

// KeepCells puts the cells and timestamps that few series have in [mint, maxt] into the caches, for
// a cursor that asks for the same ordinals. The generation is one of so many that share the room.
func (r *Reader) KeepCells(ordinals []uint32, mint, maxt int64, times *TimesCache, generations int) error {
	scratch := takeScratch(times)
	defer returnScratch(scratch)
	scratch.Few = true
	c, err := r.NewSealedCursor(mint, maxt, scratch)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // Entries has returned every error
	// More cells would drive each other out before they are used.
	room := 2 * r.facts.factBytesMax() / generations
	var entries []SealedEntry
	for _, ordinal := range ordinals {
		if !c.holds(ordinal) {
			room -= int(c.last-c.first+1) * cellBytes
		}
		if room < 0 || err != nil {
			break
		}
		entries, err = c.Entries(entries[:0], ordinal)
	}
	return err
}
