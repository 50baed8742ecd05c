package placement

import "slices"

// DropsMax bounds the deleted keyspaces that a map remembers.
const DropsMax = 1000

// Drop records the last deletion of a keyspace, so that a store from before it can repeat it.
type Drop struct {
	Keyspace string `json:"keyspace"`
	Revision uint64 `json:"revision"` // of the first map that has it
}

// Drop records that a keyspace was deleted, in an edit of Next.
func (m *Map) Drop(keyspace string) {
	m.Drops = slices.DeleteFunc(m.Drops, func(d Drop) bool { return d.Keyspace == keyspace })
	m.Drops = append(m.Drops[max(len(m.Drops)+1-DropsMax, 0):], Drop{keyspace, m.Revision + 1})
	if p := m.PlaceOf(Name{Keyspace, keyspace}); p != nil {
		p.Since = m.Revision + 1
	}
}

// Kept reports whether m proves that a keyspace was not deleted since an earlier map, however many others were.
func (m *Map) Kept(n Name, then *Map) bool {
	now, before := m.PlaceOf(n), then.PlaceOf(n)
	return now != nil && before != nil && now.Since <= before.Since
}

// DropsSince returns the deletions that an earlier map lacks. Whole is false if m may have forgotten some.
func (m *Map) DropsSince(then *Map) (drops []Drop, whole bool) {
	for _, d := range m.Drops {
		// Detach lowers a revision, and release 0.3.0 has removed the list from each map that it edited. So neither tells alone.
		if d.Revision > then.Revision && !slices.Contains(then.Drops, d) {
			drops = append(drops, d)
		}
	}
	return drops, len(drops) < DropsMax
}
