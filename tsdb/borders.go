package tsdb

import (
	"bytes"
	"sort"

	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// Pebble's compaction of a table rewrites all that lies between its first and its last key in the next level. A table
// with a few late rows of several days would cost these days. So tables end at the borders of large, final generations.

// borderedDisk is a store that lets its user say where its own tables end.
type borderedDisk interface {
	EndTablesAt(next func(key []byte) []byte)
}

// nextBorder returns the first start or end of a large, final generation behind a key, or nil.
func nextBorder(current *view.Current, key []byte) (border []byte) {
	samples, windows := current.Listed()
	for _, list := range [][]*view.Generation{samples, windows} {
		if next := nextBorderIn(list, key); next != nil && (border == nil || bytes.Compare(next, border) < 0) {
			border = next
		}
	}
	return border
}

func nextBorderIn(list []*view.Generation, key []byte) []byte {
	first := sort.Search(len(list), func(i int) bool {
		_, upper := list[i].ID.Span()
		return bytes.Compare(upper, key) > 0
	})
	for _, g := range list[first:] {
		if !hasBorders(g, len(list)) {
			continue
		}
		lower, upper := g.ID.Span()
		if bytes.Compare(lower, key) > 0 {
			return lower
		}
		return upper
	}
	return nil
}

// hasBorders reports whether one of so many generations is large and likely to stay. A border may cost a file, so the
// threshold grows with their number: thousands of tenants must not slow down the flush of a memtable.
func hasBorders(g *view.Generation, among int) bool {
	const generationsPerStep = 1024
	large := generationWeight(g.Generation) > smallBytesMax*uint64(1+among/generationsPerStep)
	return large && !isFlushed(g) && !g.Fast
}

// borderBetween reports whether two generations of samples must not share a table. Those of the same day may: else
// each flush would take a file for each tenant.
func borderBetween(current *view.Current, a, b block.ID) bool {
	if a.Start == b.Start {
		return false
	}
	samples, _ := current.Listed()
	from, to := a.Prefix(), b.Prefix()
	i := sort.Search(len(samples), func(i int) bool { return bytes.Compare(samples[i].ID.Prefix(), from) > 0 })
	for ; i < len(samples) && bytes.Compare(samples[i].ID.Prefix(), to) < 0; i++ {
		if hasBorders(samples[i], len(samples)) {
			return true
		}
	}
	return false
}

// cutBefore ends the flush's table if a border lies before part i.
func (f *flusher) cutBefore(parts []*part, i int) error {
	if i > 0 && borderBetween(f.upkeep.current, parts[i-1].into.ID, parts[i].into.ID) {
		return f.writer.Cut()
	}
	return nil
}
