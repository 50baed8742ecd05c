package tsdb

import (
	"math"

	"github.com/varve-db/varve/internal/spill"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/view"
)

// jobBudget returns what seals and the other jobs may take. It removes the temporary files that
// a killed process has left.
func (r *resources) jobBudget(o Memory) spill.Budget {
	b := spill.Budget{Bytes: int(min(o.JobBytes, math.MaxInt))}
	if o.SpillFolder == "" {
		return b
	}
	folder := spill.Folder(o.SpillFolder)
	if err := folder.Clear(); err != nil {
		r.log.Warn("old temporary files were not removed", "error", err)
	}
	// Temporary files may use as much of the disk's reserve as tables may, since a deletion
	// needs both to free space.
	free := func() int64 {
		if r.store.Disk().Room() >= kv.Low {
			return 0
		}
		return math.MaxInt64
	}
	b.Disk = spill.NewDisk(folder.Create, spill.DiskOptions{Free: free})
	return b
}

// onceReader is a store that can keep a long read from growing its cache.
type onceReader interface {
	ReadOnce(workingBytes int64) (rows kv.Reader, release func())
}

// A seal stands in a block of each flush, and in its index. It comes back to blocks of short rows,
// because a flush has its series in another order.
const (
	cachedFlushBytes = 512 << 10
	cachedRowBytes   = 256
)

// sealReader returns the reader of a seal's inputs. Nobody reads them after the seal, so long series need little cache.
func (u *upkeep) sealReader(inputs []*view.Generation) (rows kv.Reader, release func()) {
	var working int64
	for _, g := range inputs {
		for _, f := range g.Flushes {
			working += cachedFlushBytes + cachedRowBytes*int64(f.FirstOrdinal+f.NewSeries)
		}
	}
	if store, ok := u.store.(onceReader); ok && int64(totalWeight(inputs)) > 2*working {
		return store.ReadOnce(working)
	}
	return u.store, func() {}
}
