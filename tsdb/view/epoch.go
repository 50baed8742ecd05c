package view

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/head"
)

// Partition names a window of a tenant.
type Partition struct {
	Tenant series.TenantID
	Start  int64
}

// OpenEpoch is an epoch that requests still append to, or did until it froze.
type OpenEpoch struct {
	*head.Epoch
	Active   sync.WaitGroup // requests that append
	Sequence atomic.Uint64  // of the last record
	Opened   time.Time
	// MapVersion is that of the map of shards under which the epoch takes appends.
	MapVersion uint64
	// CountsByBytes says how a frozen epoch counts towards the backlog.
	CountsByBytes bool
	// IndexBytes is by how much the index grew while the epoch was open.
	IndexBytes atomic.Int64
	// Crowded says that the epoch was due for lack of memory.
	Crowded atomic.Bool
	// Counters are those of the batches appended, at most one an origin. They may be read
	// when the epoch is frozen.
	Counters []block.CounterRange

	mu         sync.Mutex // of what follows, and of Counters
	partitions map[Partition]struct{}
	old        int // of partitions, see Claim
}

// NewOpenEpoch returns an empty epoch.
func NewOpenEpoch(id uint64, now time.Time) *OpenEpoch {
	return &OpenEpoch{Epoch: head.NewEpoch(id), Opened: now, partitions: map[Partition]struct{}{}}
}

// Note remembers that the epoch holds a batch.
func (e *OpenEpoch) Note(origin, counter uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for i := range e.Counters {
		if c := &e.Counters[i]; c.Origin == origin {
			c.First, c.Last = min(c.First, counter), max(c.Last, counter)
			return
		}
	}
	e.Counters = append(e.Counters, block.CounterRange{Origin: origin, First: counter, Last: counter})
}

// Touches reports whether the epoch may have samples of a partition. Of one that was
// read from the log only the range of all its samples is known.
func (e *Epoch) Touches(p Partition, end int64) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if _, known := e.partitions[p]; known || len(e.partitions) > 0 {
		return known
	}
	lo, hi := e.Range()
	return e.Samples() > 0 && lo < end && hi >= p.Start
}

// Claim makes a partition one of the epoch's, and reports whether it was none. Of old ones
// there is room for most; without it the partition stays out, and full is how many old ones
// the epoch has.
func (e *OpenEpoch) Claim(p Partition, old bool, most int) (added bool, full int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if _, known := e.partitions[p]; known {
		return false, 0
	}
	if old {
		if e.old >= most {
			return false, e.old
		}
		e.old++
	}
	e.partitions[p] = struct{}{}
	return true, 0
}

// HasOld reports whether the epoch has taken room for old partitions.
func (e *OpenEpoch) HasOld() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.old > 0
}
