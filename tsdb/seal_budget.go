package tsdb

import (
	"math"

	"github.com/varve-db/varve/internal/spill"
	"github.com/varve-db/varve/kv"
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
