package read

import (
	"maps"
	"slices"

	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// Watch has tell called with each damage that is new, and at once with what was met before.
func (d *Damages) Watch(tell func(Damage, error)) {
	d.mu.Lock()
	d.tell = tell
	known := maps.Clone(d.found)
	d.mu.Unlock()
	for what, err := range known {
		tell(what, err)
	}
}

// Mark has all answers about a partition say that they are incomplete, until Repaired.
func (d *Damages) Mark(p view.Partition) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.marked[p] = struct{}{}
	d.marks.Store(int64(len(d.marked)))
}

// Unmark ends the mark of a partition.
func (d *Damages) Unmark(p view.Partition) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.marked, p)
	d.marks.Store(int64(len(d.marked)))
}

// Repaired forgets the mark of a partition, and the damage of its generations.
func (d *Damages) Repaired(p view.Partition) {
	d.Unmark(p)
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.found, func(what Damage, _ error) bool {
		return what.ID.Tenant == p.Tenant && what.ID.Start == p.Start && !what.ID.IsMonth()
	})
}

// IsMarked reports whether a partition awaits repair.
func (d *Damages) IsMarked(p view.Partition) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, marked := d.marked[p]
	return marked
}

// Marked returns the partitions that await repair, in no order.
func (d *Damages) Marked() []view.Partition {
	if d.marks.Load() == 0 {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Keys(d.marked))
}

// Warned returns how often queriers have added damage to their answers.
func (d *Damages) Warned() uint64 { return d.warned.Load() }

// StillUnreadable returns those of Unreadable that no repair has replaced.
func (s *Storage) StillUnreadable() []block.ID {
	if len(s.Unreadable) == 0 {
		return nil
	}
	s.Damages.mu.Lock()
	defer s.Damages.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.Unreadable), func(id block.ID) bool {
		_, known := s.Damages.found[Damage{id, DamagedWhole}]
		return !known
	})
}

// warnOfMarks adds the marked partitions in the querier's range to its answers.
func (q *Querier) warnOfMarks(marked []view.Partition) {
	for _, p := range marked {
		if p.Tenant == q.tenant && p.Start <= q.maxt && p.Start+q.storage.Width > q.asked {
			q.warn(Damage{block.ID{Tenant: p.Tenant, Start: p.Start}, AwaitsRepair})
		}
	}
}
