package tsdb

import (
	"slices"

	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/compact"
	"github.com/varve-db/varve/tsdb/view"
)

// lastingBytes returns what a partition takes at least after its last seal. It errs low, because
// retention drops other partitions for these bytes. Generations repeat each other's labels, and
// may repeat samples, so only the largest one counts, and the late ones that stay beside it.
func lastingBytes(generations []block.Generation, sizes []uint64, fast map[block.ID]bool) (lasting uint64) {
	unsealed := func(g block.Generation) bool { return g.ID.Resolution == block.Raw && g.Flushes[0].Sealed == nil }
	hasFlushes := slices.ContainsFunc(generations, unsealed)
	main, keepsLate := mainOf(generations, fast)
	var late uint64
	for i, g := range generations {
		willShrink := unsealed(g) || fast[g.ID] && len(generations) > 1
		// Small neighbours are measured together, so this size may include a part of the flushes.
		blurred := hasFlushes && generationWeight(g) <= smallBytesMax
		switch {
		case willShrink || blurred:
		case keepsLate && g.ID != main: // The size of a small generation may include blocks of others.
			late += min(sizes[i], generationWeight(g)+tablesBytes)
		default:
			lasting = max(lasting, sizes[i])
		}
	}
	return lasting + late
}

// mainOf returns the main one of a partition's generations, if there are late ones beside it.
func mainOf(generations []block.Generation, fast map[block.ID]bool) (main block.ID, found bool) {
	if len(generations) == 1 {
		return main, false
	}
	var day view.Day
	for _, g := range generations {
		day.Raw = append(day.Raw, &view.Generation{Generation: g, Fast: fast[g.ID]})
	}
	if kept := compact.Kept(&day); len(kept) > 0 {
		return kept[0].ID, true
	}
	return main, false
}

// SealSoon has the next round of seals merge some partitions whole, so that their size is known.
// A partition that has ended still waits until no more samples arrive.
func (c Compactions) SealSoon(parts []Partition) {
	wanted := map[view.Partition]bool{}
	for _, p := range parts {
		if p.Resolution == block.Raw {
			wanted[view.Partition{Tenant: p.Tenant, Start: p.Start}] = true
		}
	}
	c.db.sealsSoon.Store(&wanted)
}

// IsSealing reports whether a seal is writing its result.
func (c Compactions) IsSealing() bool { return c.db.jobs.Sealing.Running.Load() }
