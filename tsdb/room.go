package tsdb

import (
	"fmt"
	"time"

	"github.com/varve-db/varve/internal/memory"
)

// ErrNoRoom means that a write has waited in vain for a flush to free memory. It is an ErrBacklog.
var ErrNoRoom = fmt.Errorf("%w: the series fill their share of the node's memory limit (storage.memory-limit)", ErrBacklog)

// Memory says what a DB may use. The zero value bounds nothing.
type Memory struct {
	// Pool is charged with the index and the epochs.
	Pool *memory.Pool
	// JobBytes is what seals, deletions and scrubs may hold together; 0 is their default.
	JobBytes int64
	// Blame tells when an explosion of series does harm.
	Blame Blame
	// SpillFolder takes the temporary files of jobs that exceed JobBytes. Without it they sort in memory.
	SpillFolder string
}

// Pressure says how short the memory for series is.
type Pressure struct {
	// Limit is the memory limit in force. Member names the replica that has it, unless it is this one.
	Limit  int64
	Member string
	// Weight is what the series in memory need, with one sample in each of two epochs.
	Weight int64
	// EndedEarly is when an epoch last ended to make room.
	EndedEarly time.Time
	// Waited is for how long in the last minute live writes have waited for room.
	Waited time.Duration
	// ShortEpochs says that epochs end within four scrapes for lack of room.
	ShortEpochs bool
}

// Pressure returns how short the memory for series is.
func (db *DB) Pressure() Pressure {
	pool := db.options.Memory.Pool
	return Pressure{Limit: pool.Limit(), Weight: pool.SeriesBytes()}
}
