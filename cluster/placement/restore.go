package placement

import "math"

// Detach edits the map of a restored store, so that no node calls the cluster that was backed up.
// The revision falls below a given one: any shard that is still running then has a newer map.
func (m *Map) Detach(backup string, below uint64) {
	m.Revision = max(min(m.Revision, below-1), 1)
	m.Backup = backup
	for i := range m.Shards {
		s := &m.Shards[i]
		s.Nodes = nil
		s.Succession = nil
		if s.State == Forming {
			m.End(s.Number)
		}
	}
}

// Absent returns the further shards that serve and have no nodes. They await their restore.
func (m *Map) Absent() (numbers []Number) {
	for _, n := range m.Serving() {
		if n != First && len(m.Shard(n).Nodes) == 0 {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

// Pick returns count spares for a shard, in as many zones as it can.
func (s *Shard) Pick(spares []Spare, count int) ([]Node, error) {
	nodes := pick(spares, s.Number, count)
	if len(nodes) < count {
		return nil, needsSpares(s.Number, count, len(nodes))
	}
	return nodes, nil
}

// Restore has nodes found a shard again from a backup that had the map then, in an edit of Next. The shard
// keeps its state and slots. Restore returns the slots whose history may have come to it since.
//
// Erasing lists what the shard has given away since. Its store also finds that by itself.
func (m *Map) Restore(n Number, nodes []Node, backup string, then *Map) (adopted Set) {
	s := m.Shard(n)
	s.ID = ""
	s.Nodes = nodes
	s.Restore = backup
	s.Erasing = s.Erasing.Union(m.takenSince(then, n)).Union(then.Shard(n).Erasing.Without(s.Slots))
	return m.Adopted(then, n)
}

// Adopted returns the slots whose history may have come to a shard since an earlier map, which has it on other shards.
func (m *Map) Adopted(then *Map, n Number) (adopted Set) {
	for _, other := range then.Serving() {
		if other != n {
			adopted = adopted.Union(m.takenSince(then, other))
		}
	}
	if m.Layouts.Rehashed != then.Layouts.Rehashed && len(then.Serving()) > 1 { // A split brings history to slots that have stayed.
		adopted = adopted.Union(then.owned(n)).Union(m.owned(n))
	}
	return adopted.Intersect(m.givenFrom(n, math.MinInt64))
}

// MissedSplit reports whether a tenant was split after an earlier map of a shard, and the move does not wait for
// that shard's bound. If no other shard holds its slots either, it has adopted history since.
func (m *Map) MissedSplit(then *Map, n Number) bool {
	return m.Layouts.Rehashed != then.Layouts.Rehashed && m.givenFrom(n, Unbounded) == m.owned(n)
}

// takenSince returns the slots of which an earlier map gives a shard more than m does.
func (m *Map) takenSince(then *Map, n Number) (taken Set) {
	for _, had := range then.Gives(n) {
		taken = taken.Union(had.Slots.Without(m.givenFrom(n, had.Before)))
	}
	return taken
}

// givenFrom returns the slots that a shard owns, or holds up to a bound at least.
func (m *Map) givenFrom(n Number, bound int64) (given Set) {
	for _, h := range m.Gives(n) {
		if h.Before >= bound {
			given = given.Union(h.Slots)
		}
	}
	return given
}
