package view

import (
	"slices"
	"sort"
	"sync/atomic"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

// Month is a merged copy of generations, which a reader may use in their place. A view
// that has a month has all its sources.
type Month struct {
	*Generation
	Sources []*Generation // in order of time
}

// AddMonth adds a month, whose sources must be in the view.
func (v *View) AddMonth(g block.Generation, sources []*Generation) {
	held := &Generation{Generation: g, refs: new(atomic.Int64), Dropped: new(atomic.Bool)}
	v.Months = slices.Insert(v.Months, v.monthsEnd(g.ID.Tenant), Month{held, slices.Clone(sources)})
}

// MonthsOf returns the months of a tenant.
func (v *View) MonthsOf(tenant series.TenantID) []Month {
	first := sort.Search(len(v.Months), func(i int) bool { return v.Months[i].ID.Tenant >= tenant })
	return v.Months[first:v.monthsEnd(tenant)]
}

func (v *View) monthsEnd(tenant series.TenantID) int {
	return sort.Search(len(v.Months), func(i int) bool { return v.Months[i].ID.Tenant > tenant })
}

// Outdated reports whether the month or one of its sources was dropped.
func (m Month) Outdated() bool { return m.Dropped.Load() || AnyDropped(m.Sources) }

// AnyDropped reports whether one of the generations was dropped.
func AnyDropped(list []*Generation) bool {
	return slices.ContainsFunc(list, func(g *Generation) bool { return g.Dropped.Load() })
}

// dropOutdatedMonths runs in every swap, so no deletion, seal or drop can leave a copy behind.
func (v *View) dropOutdatedMonths() {
	v.Months = slices.DeleteFunc(v.Months, func(m Month) bool {
		if m.Outdated() {
			m.Dropped.Store(true)
		}
		return m.Dropped.Load()
	})
}

// held returns all generations whose rows must stay for the view.
func (v *View) held() []*Generation {
	all := v.All()
	for _, m := range v.Months {
		all = append(all, m.Generation)
	}
	return all
}
