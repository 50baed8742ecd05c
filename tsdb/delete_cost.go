package tsdb

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/block"
)

// One slow core takes about so long to rewrite a byte on disk, and the labels of a series.
const (
	rewriteByteTime   = 25 * time.Nanosecond
	rewriteSeriesTime = 8 * time.Microsecond
)

// DeletionCost is what a deletion would rewrite.
type DeletionCost struct {
	Bytes int64                   `json:"bytes"` // on disk
	Times map[int64]time.Duration `json:"times"` // by the start of the partition
	// Lacking is how many bytes the disk lacks for the largest copy. It is 0 on a full disk, which has no write to lose.
	Lacking int64 `json:"lacking,omitempty"`
	// Pinned says that a snapshot keeps the old files, and that all copies do not fit beside them.
	Pinned bool          `json:"pinned,omitempty"`
	Disk   DeletionSpace `json:"disk,omitzero"`
}

// DeletionSpace is what a correction has to know of a disk, in bytes. It is zero if the free space is not known.
type DeletionSpace struct {
	Spare     int64 `json:"spare"`     // above the reserve
	Partition int64 `json:"partition"` // the largest affected partition, once it is sealed
	Snapshot  int64 `json:"snapshot"`  // all affected partitions, if a snapshot keeps their files
}

// Tighter returns the disk that has less space left beside the deletion.
func (s DeletionSpace) Tighter(other DeletionSpace) DeletionSpace {
	if other.left() < s.left() {
		return other
	}
	return s
}

func (s DeletionSpace) left() int64 {
	if s == (DeletionSpace{}) {
		return math.MaxInt64
	}
	return s.Spare - max(s.Partition, s.Snapshot)
}

// Refusal returns an error if the deletion would stop writes and then fail.
func (c DeletionCost) Refusal() error {
	if c.Pinned {
		return errPinned
	}
	if c.Lacking <= 0 {
		return nil
	}
	return fmt.Errorf("the deletion needs about %d MiB more for a copy of its largest partition, and does not begin: "+
		"enlarge the disk, shorten the retention, or select more series: %w", c.Lacking>>20+1, kv.ErrFull)
}

// Cost estimates what the deletion would rewrite of the flushed samples and the windows. It reads only postings.
func (d Deletion) Cost(ctx context.Context, db *DB, hasSnapshot bool) (DeletionCost, error) {
	cost := DeletionCost{Times: map[int64]time.Duration{}}
	v, err := db.current.Acquire()
	if err != nil {
		return cost, err
	}
	v = db.current.WithoutEpochs(v, v.Generations, v.Derived)
	defer db.current.Release(v)
	var largest, freed, copies int64
	partitions := map[int64]int64{}
	for _, g := range v.All() {
		if ctx.Err() != nil || !d.overlaps(g) {
			continue
		}
		r := block.NewReader(db.store, g.Generation)
		share := d.shareOf(r)
		if share == 0 {
			continue
		}
		bytes := diskBytes(db.store.Disk(), g)
		cost.Bytes += bytes
		partitions[g.ID.Start] += onceSealed(g, bytes)
		freed += int64(share * float64(bytes))
		if g.ID.Resolution != block.Raw && !g.Derivation().Partial { // They are made again afterwards.
			copies += int64((1 - share) * float64(bytes))
			continue
		}
		cost.Times[g.ID.Start] += time.Duration(bytes)*rewriteByteTime + time.Duration(r.Series())*rewriteSeriesTime
		if g.ID.Resolution != block.Raw || r.Sealed() { // A copy of flushes is far smaller than they are.
			largest = max(largest, bytes)
			copies += int64((1 - share) * float64(bytes))
		}
	}
	spare, reserve := aboveReserve(db.store.Disk())
	if spare != spareUnknown {
		cost.Disk.Spare = spare
		for _, bytes := range partitions {
			cost.Disk.Partition = max(cost.Disk.Partition, bytes)
			if hasSnapshot {
				cost.Disk.Snapshot += bytes
			}
		}
	}
	if spare >= 0 {
		cost.Lacking = max(largest-freed-spare-reserve*2/3, 0) // Writes need the last third of a lent reserve.
		cost.Pinned = hasSnapshot && copies > spare
	}
	return cost, ctx.Err()
}

// shareOf returns the share of a generation's series that the deletion may select.
func (d Deletion) shareOf(r *block.Reader) float64 {
	selected := roaring.New()
	for _, ms := range d.Selectors {
		found, _, err := r.Match(index.Prepare(ms))
		if err != nil { // The deletion reports damage.
			return 1
		}
		selected.Or(found)
	}
	return float64(selected.GetCardinality()) / float64(max(r.Series(), 1))
}
