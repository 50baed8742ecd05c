package forward

import (
	"encoding/binary"
	"slices"
)

// withoutHidden takes out the series that Regions.Hides keeps from the sender's region.
func (s *sender) withoutHidden(items []item) []item {
	var current *known
	peer := s.peer()
	label := func(name string) string { return s.round.table.value(current, name) }
	return slices.DeleteFunc(items, func(it item) bool {
		current = it.series
		return s.options.Regions.Hides(peer, label)
	})
}

// value returns a label of a series in a table of remote write 2.0.
func (t *table) value(s *known, name string) string {
	for pair := range slices.Chunk(t.labels(s)[word:], 2*word) {
		if t.symbols[binary.LittleEndian.Uint32(pair)] == name {
			return t.symbols[binary.LittleEndian.Uint32(pair[word:])]
		}
	}
	return ""
}
