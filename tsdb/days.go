package tsdb

import (
	"maps"
	"slices"
	"time"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// Days returns the disk space of a tenant by UTC day, the oldest first, with downsampled
// windows. It reads no rows. A generation that spans several days is divided by time.
func (c *catalog) Days(tenant series.TenantID) ([]series.DayUsage, error) {
	const day = int64(24 * time.Hour / time.Millisecond)
	v, err := c.readable.Views.Acquire()
	if err != nil {
		return nil, err
	}
	defer c.readable.Views.Release(v)
	own, sizes, err := c.measureTenant(v, tenant)
	if err != nil {
		return nil, err
	}
	_, measures := c.readable.Rows.(kv.Store)
	bytes := map[int64]float64{}
	for i, g := range own {
		b := describeBlock(g)
		size := b.Stats.ChunkBytes
		if measures {
			size = sizes[i]
		}
		first, end := max(b.MinTime, g.ID.Start), min(b.MaxTime+1, g.End())
		for start := view.StartOf(first, day); start < end && first < end; start += day {
			bytes[start] += float64(size) * float64(min(end, start+day)-max(first, start)) / float64(end-first)
		}
	}
	days := make([]series.DayUsage, 0, len(bytes))
	for _, start := range slices.Sorted(maps.Keys(bytes)) {
		days = append(days, series.DayUsage{Start: start, Bytes: int64(bytes[start])})
	}
	return days, nil
}

// Sizes returns the disk space of each generation of a tenant, as Blocks and Days count it.
func (c *catalog) Sizes(tenant series.TenantID) (map[block.ID]uint64, error) {
	v, err := c.readable.Views.Acquire()
	if err != nil {
		return nil, err
	}
	defer c.readable.Views.Release(v)
	own, sizes, err := c.measureTenant(v, tenant)
	if err != nil {
		return nil, err
	}
	byID := make(map[block.ID]uint64, len(own))
	for i, g := range own {
		byID[g.ID] = sizes[i]
	}
	return byID, nil
}

func (c *catalog) measureTenant(v *view.View, tenant series.TenantID) (own []*view.Generation, sizes []uint64, err error) {
	own = slices.DeleteFunc(v.All(), func(g *view.Generation) bool { return g.ID.Tenant != tenant })
	sizes, err = measureHeld(c.readable.Rows, own, len(v.Generations)+len(v.Derived))
	return own, sizes, err
}
