package placement

import (
	"fmt"
	"maps"
	"math"
	"slices"
)

// A layout changes in only three cases, each in an edit of Next:
//
//  1. The first shard has all samples, so any slots are right. See Undivided and Rehash.
//  2. No shard knows the tenant, so it has no samples. See Choose and ChooseForNew.
//  3. A whole tenant is split. The shards that had its slot may now have samples of any. See Rehash.

// Undivided reports whether the first shard has all samples, and no shard has any to erase.
func (m *Map) Undivided() bool {
	return m.Shards[0].Slots == Everything && len(m.Holds) == 0 &&
		!slices.ContainsFunc(m.Shards, func(s Shard) bool { return !s.Erasing.Empty() })
}

// Choose gives a layout to a tenant without samples.
func (m *Map) Choose(tenant string, l Layout) error {
	m.Layouts.set(tenant, l)
	return m.stampLayouts()
}

// ChooseForNew gives a layout to the tenants that are yet to come. The known ones keep theirs.
func (m *Map) ChooseForNew(l Layout, known []string) error {
	for _, tenant := range known {
		m.Layouts.set(tenant, m.Layout(tenant))
	}
	m.Layouts.New = l
	return m.stampLayouts()
}

// MayRehash returns why a tenant that may have samples has to keep its layout, or nil.
func (m *Map) MayRehash(tenant string) error {
	if l := m.Layout(tenant); !l.Whole && !m.Undivided() {
		return fmt.Errorf("the tenant %q is %s, and may have samples on several shards, so it keeps its layout: "+
			"choose the layout of a new tenant, and send the samples there", tenant, l)
	}
	return nil
}

// Rehash gives another layout to a tenant that may have samples. All history of the shards that had them is to move.
func (m *Map) Rehash(tenant string, l Layout) error {
	if err := m.MayRehash(tenant); err != nil {
		return err
	}
	for _, n := range m.Serving() {
		s := m.Shard(n)
		switch {
		case s.Detour != nil:
			return fmt.Errorf("shard %d is on a detour, which ends after five sound minutes", n)
		case s.Restore != "":
			return fmt.Errorf("shard %d is being restored", n)
		case !s.Erasing.Empty(): // It would look for its series under their new slots.
			return fmt.Errorf("shard %d has yet to erase what it gave away", n)
		case m.givenFrom(n, math.MinInt64).Intersect(m.TenantSlots(tenant)).Empty() || s.Slots == Everything:
			continue
		}
		m.Holds = slices.DeleteFunc(m.Holds, func(h Hold) bool { return h.Shard == n })
		m.Holds = append(m.Holds, Hold{Shard: n, Slots: Everything.Without(s.Slots), Before: Unbounded, MoveFrom: math.MinInt64})
	}
	m.Layouts.Rehashed = m.Version + 1
	return m.Choose(tenant, l)
}

func (l *Layouts) set(tenant string, to Layout) {
	if l.Tenants == nil {
		l.Tenants = map[string]Layout{}
	}
	l.Tenants[tenant] = to
}

// stampLayouts ends a change. An entry that equals New is kept while there is room, since it outlasts a change of New.
func (m *Map) stampLayouts() error {
	l := &m.Layouts
	if len(l.Tenants) > LayoutsMax {
		maps.DeleteFunc(l.Tenants, func(_ string, one Layout) bool { return one.Equal(l.New) })
	}
	l.Version = m.Version + 1
	return l.check()
}
