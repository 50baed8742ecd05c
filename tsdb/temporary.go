package tsdb

import (
	"slices"

	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// lastingBytes returns what a partition takes at least after its last seal. It errs low, because
// retention drops other partitions for these bytes. Generations repeat each other's labels, and
// may repeat samples, so only the largest one counts.
func lastingBytes(generations []block.Generation, sizes []uint64, fast map[block.ID]bool) (lasting uint64) {
	unsealed := func(g block.Generation) bool { return g.ID.Resolution == block.Raw && g.Flushes[0].Sealed == nil }
	hasFlushes := slices.ContainsFunc(generations, unsealed)
	for i, g := range generations {
		willShrink := unsealed(g) || fast[g.ID] && len(generations) > 1
		// Small neighbours are measured together, so this size may include a part of the flushes.
		blurred := hasFlushes && generationWeight(g) <= smallBytesMax
		if !willShrink && !blurred {
			lasting = max(lasting, sizes[i])
		}
	}
	return lasting
}

// SealSoon has the next round of seals merge some partitions whole, so that their size is known.
// A partition that has ended still waits until no more samples arrive.
func SealSoon(db *DB, parts []Partition) {
	wanted := map[view.Partition]bool{}
	for _, p := range parts {
		if p.Resolution == block.Raw {
			wanted[view.Partition{Tenant: p.Tenant, Start: p.Start}] = true
		}
	}
	db.sealsSoon.Store(&wanted)
}

// IsSealing reports whether a seal is writing its result.
func IsSealing(db *DB) bool { return db.jobs.Sealing.Running.Load() }
