package tsdb

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

const (
	// switchBytesMin is the least that a deletion switches to early. Less would free hardly a file.
	switchBytesMin = 1 << 20
	// Old files leave the disk within freeWait, unless a query reads them. That may take queryWait.
	freeWait  = 10 * time.Second
	queryWait = 3 * time.Minute
	// spareUnknown is the free space of a disk that does not tell.
	spareUnknown = math.MaxInt64 / 2
	// A seal shrinks flushes by about sealGain.
	sealGain = 4
	// A deletion seals flushes that take more than one in crowdingShare of the free space.
	crowdingShare = 4
)

var (
	errPinned = fmt.Errorf("a snapshot keeps the old files, so the copies would stop writes: "+
		"remove the snapshots, or wait for the running backup: %w", kv.ErrFull)
	errNotFreed = fmt.Errorf("the space of the old files has not come back, so the next copy would stop writes: "+
		"free some space, or wait if a backup or an export is running: %w", kv.ErrFull)
)

// lendingDisk is a disk that can take writes below its reserve for a while.
type lendingDisk interface {
	Reserve() int64
	Measure()
	LendReserve() (giveBack func())
}

// aboveReserve returns the free bytes above the reserve, and the reserve. A disk that does not tell has no end of them.
func aboveReserve(disk kv.Disk) (spare, reserve int64) {
	if lending, ok := disk.(lendingDisk); ok {
		lending.Measure()
		if spare, known := disk.Spare(); known {
			return spare, lending.Reserve()
		}
	}
	return spareUnknown, 0
}

// diskBytes estimates the disk space of generations.
func diskBytes(disk kv.Disk, generations ...*view.Generation) (sum int64) {
	for _, g := range generations {
		bytes, _ := disk.Usage(g.ID.Span()) // The rewrite meets the same error.
		sum += int64(bytes)
	}
	return sum
}

func isFlushed(g *view.Generation) bool {
	return g.ID.Resolution == block.Raw && g.Flushes[0].Sealed == nil
}

// onceSealed estimates what a seal leaves of a generation's bytes.
func onceSealed(g *view.Generation, bytes int64) int64 {
	if isFlushed(g) {
		return bytes / sealGain
	}
	return bytes
}

// rewriteAll rewrites the samples and windows of one partition after the other. The newest comes first: an
// interrupted rename can go on only if no hole is left in its old series.
func (e *erasure) rewriteAll(ctx context.Context, parts []view.Partition, windows []*view.Generation) error {
	days := map[view.Partition][]*view.Generation{}
	for _, p := range parts {
		days[p] = nil
	}
	for _, g := range windows {
		days[g.Partition()] = append(days[g.Partition()], g)
	}
	for _, p := range slices.SortedFunc(maps.Keys(days), func(a, b view.Partition) int { return cmp.Compare(b.Start, a.Start) }) {
		var samples []*view.Generation
		if slices.Contains(parts, p) {
			samples = slices.DeleteFunc(p.Of(e.views[0].Generations), func(g *view.Generation) bool { return !e.overlaps(g) })
		}
		// Windows switch together with all their samples. Without them, a large partition can go generation by generation.
		groups := [][]*view.Generation{samples}
		if bytes := diskBytes(e.upkeep.store.Disk(), samples...); len(days[p]) == 0 && bytes > switchBytesMin && !e.fits(bytes) {
			groups = slices.Collect(slices.Chunk(samples, 1))
			slices.Reverse(groups)
		}
		for _, group := range groups {
			if err := e.makeRoom(ctx, p, slices.Concat(group, days[p])); err != nil {
				return err
			}
			if err := e.rewrite(ctx, p, group); err != nil {
				return damageIn(p, err)
			}
			e.report.Series = e.touched.endPartition()
		}
		if len(samples) > 0 {
			e.report.Partitions++
			e.advance()
		}
		if err := e.rewriteWindows(ctx, days[p]); err != nil {
			return err
		}
	}
	return nil
}

func (e *erasure) spare() int64 {
	spare, _ := aboveReserve(e.upkeep.store.Disk())
	return spare
}

// fits reports whether a copy of so many bytes leaves the reserve alone.
func (e *erasure) fits(bytes int64) bool { return bytes+bytes/4 <= e.spare() }

// replaced returns the disk space that a switch would free.
func (e *erasure) replaced() (bytes int64) {
	for _, r := range e.results {
		for _, in := range r.merge.Inputs {
			bytes += diskBytes(e.upkeep.store.Disk(), in.Held)
		}
	}
	for _, w := range e.windows {
		bytes += diskBytes(e.upkeep.store.Disk(), w.old)
	}
	return bytes
}

// makeRoom switches to what is rewritten if a copy of the next generations does not fit beside it.
// They belong to p.
func (e *erasure) makeRoom(ctx context.Context, p view.Partition, next []*view.Generation) error {
	u := e.upkeep
	bytes := diskBytes(u.store.Disk(), next...)
	if e.fits(bytes) {
		return nil
	}
	if e.replaced() >= switchBytesMin {
		if err := e.commit(); err != nil {
			return err
		}
		e.releaseReplaced(p)
	}
	expected := u.deletions.expected
	u.deletions.expected = math.MinInt64
	if !e.awaitSpare(ctx, expected) && e.borrows && bytes > e.spare() {
		return cmp.Or(ctx.Err(), u.jobs.Ended(), errNotFreed)
	}
	return nil
}

// releaseReplaced lets the rows go that a switch has replaced. The deletion goes on with p.
func (e *erasure) releaseReplaced(p view.Partition) {
	for _, v := range e.views[1:] {
		e.upkeep.current.Release(v)
	}
	found := e.views[0]
	samples := slices.DeleteFunc(slices.Clone(found.Generations), func(g *view.Generation) bool { return g.Dropped.Load() })
	windows := slices.DeleteFunc(slices.Clone(found.Derived), func(g *view.Generation) bool { return g.ID.Start > p.Start })
	e.views = []*view.View{e.upkeep.current.WithoutEpochs(found, samples, windows)}
}

// awaitSpare waits for old files to go, and reports whether so many bytes are free above the reserve.
func (e *erasure) awaitSpare(ctx context.Context, bytes int64) bool {
	const look = 100 * time.Millisecond
	for waited, most := time.Duration(0), freeWait; e.spare() < bytes; waited += look {
		if e.upkeep.current.Lingering() {
			most = min(waited+freeWait, queryWait)
		}
		if waited >= most || e.upkeep.jobs.Ended() != nil || !sleep.For(ctx, look) {
			return false
		}
	}
	return true
}

// borrowReserve keeps the copies from pushing writes out. A disk that is full already stays closed to writes.
func (e *erasure) borrowReserve(ctx context.Context) (end func()) {
	disk, lends := e.upkeep.store.Disk().(lendingDisk)
	if !lends || e.spare() < 0 {
		return func() {}
	}
	e.borrows = true
	giveBack := disk.LendReserve()
	return func() {
		e.awaitSpare(ctx, 0)
		giveBack()
	}
}

// sealCrowding follows a deletion. A correction writes and deletes in turns, the newest first. On a tight disk its
// flushes would take all space before their seals are due. The work is bounded by that of the deletion.
func (e *erasure) sealCrowding(ctx context.Context) {
	for range e.report.Partitions + 1 {
		p, found := e.crowding()
		if !found {
			return
		}
		end := e.borrowReserve(ctx)
		_, err := e.upkeep.sealPartition(ctx, sealPlan{Partition: p, all: true, level: column.Balanced})
		end()
		if err != nil {
			e.upkeep.log.Warn("compaction after a deletion failed, and is repeated later", "error", err)
			return
		}
	}
}

// crowding returns the partition with the largest flushes from the deletion's start on, if all these crowd the disk.
func (e *erasure) crowding() (largest view.Partition, found bool) {
	u := e.upkeep
	v, err := u.current.Acquire()
	if err != nil {
		return largest, false
	}
	defer u.current.Release(v)
	var all, result int64
	flushes := map[view.Partition]int64{}
	for _, g := range v.Generations {
		if g.ID.Tenant != e.Tenant || g.End() <= e.Min || !isFlushed(g) {
			continue
		}
		bytes := diskBytes(u.store.Disk(), g)
		all += bytes
		flushes[g.Partition()] += bytes
		if flushes[g.Partition()] > flushes[largest] {
			largest = g.Partition()
		}
	}
	for _, g := range largest.Of(v.Generations) {
		result += onceSealed(g, diskBytes(u.store.Disk(), g))
	}
	spare, reserve := aboveReserve(u.store.Disk())
	fits := spare >= 0 && result <= spare+reserve/2
	return largest, fits && all > spare/crowdingShare
}
