package tsdb

import (
	"fmt"
	"time"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/compact"
	"github.com/varve-db/varve/tsdb/read"
	"github.com/varve-db/varve/tsdb/view"
)

// catalog describes what the database has.
type catalog struct{ readable *read.Storage }

// Partition describes a partition: a window of a tenant with all its
// generations.
type Partition struct {
	Tenant      series.TenantID
	Resolution  uint8 // block.Raw: as they were written
	Start, End  int64 // milliseconds; End is exclusive
	Generations int
	Flushes     int
	Series      uint64 // of all generations; one that occurs in two counts twice
	Samples     uint64
	Bytes       uint64 // on disk, estimated
	Leaving     uint64 // of Bytes: series that another shard has taken, and that await their erasure
	Temporary   uint64 // of Bytes: what a seal has yet to rewrite, see lastingBytes
}

// Partitions lists the partitions that are on disk, by tenant, resolution and start.
func (c *catalog) Partitions() ([]Partition, error) {
	v, err := c.readable.Views.Acquire()
	if err != nil {
		return nil, err
	}
	defer c.readable.Views.Release(v)
	all := make([]block.Generation, len(v.Generations)+len(v.Derived))
	fast := map[block.ID]bool{}
	for i, g := range v.All() {
		all[i] = g.Generation
		if g.Fast {
			fast[g.ID] = true
		}
	}
	parts, err := describePartitions(c.readable.Rows, all, fast)
	if whole, ok := c.readable.Rows.(kv.Store); ok && err == nil {
		err = fitToFiles(parts, whole.Disk())
	}
	return parts, err
}

// fitToFiles scales the estimates down to what the store's files hold. A deletion cuts tables into
// pieces, each of which counts a whole block, so retention by size would drop partitions that fit.
func fitToFiles(parts []Partition, disk kv.Disk) error {
	files, ok := disk.(interface{ FileBytes() (uint64, error) })
	if !ok {
		return nil
	}
	held, err := files.FileBytes()
	var estimated uint64
	for i := range parts {
		estimated += parts[i].Bytes
	}
	if err != nil || estimated <= held {
		return err
	}
	for i := range parts {
		parts[i].Bytes = uint64(float64(parts[i].Bytes) / float64(estimated) * float64(held))
		parts[i].Temporary = uint64(float64(parts[i].Temporary) / float64(estimated) * float64(held))
	}
	return nil
}

// describePartitions describes the partitions of generations, which are in key order.
func describePartitions(store kv.Reader, all []block.Generation, fast map[block.ID]bool) (out []Partition, err error) {
	sizes, err := measureGenerations(store, all, len(all))
	if err != nil {
		return nil, err
	}
	for i, g := range all {
		if n := len(out); n == 0 || !out[n-1].has(g.ID) {
			out = append(out, Partition{Tenant: g.ID.Tenant, Resolution: g.ID.Resolution, Start: g.ID.Start, End: view.EndOf(g)})
		}
		p := &out[len(out)-1]
		p.Generations++
		p.Flushes += len(g.Flushes)
		for _, f := range g.Flushes {
			p.Series += uint64(f.NewSeries)
			p.Samples += f.Samples
		}
		p.Bytes += sizes[i]
	}
	for i := range out {
		n := out[i].Generations
		out[i].Temporary = out[i].Bytes - lastingBytes(all[:n], sizes[:n], fast)
		all, sizes = all[n:], sizes[n:]
	}
	return out, nil
}

const (
	// smallBytesMax is the weight up to which generations and partitions count as small.
	smallBytesMax = 128 << 10
	// measuredAloneMax is up to how many generations each one is also measured by itself.
	measuredAloneMax = 256
	// sharpenedMax is up to how many generations their sizes are sharpened, from sharpenedBytesMin on.
	sharpenedMax, sharpenedBytesMin = 2048, 64 << 10
	// tablesBytes is about what the tables of a generation take besides its rows.
	tablesBytes = 4 << 10
)

// generationWeight estimates the uncompressed bytes of a generation. It is never 0.
func generationWeight(g block.Generation) uint64 {
	const itemBytes = 128 // of a series or an exemplar
	weight := uint64(1)
	for i := range g.Flushes {
		f := &g.Flushes[i]
		weight += f.ChunkBytes + itemBytes*(uint64(f.NewSeries)+f.Exemplars)
	}
	return weight
}

// measureGenerations estimates the disk space of each generation. The store counts whole
// blocks, which small generations share. So a tenant's neighbouring small ones are measured
// together, and divide the result by weight. With an error of damage, the other sizes are valid.
//
// stored is the number of all generations in the store, so that a tenant's sizes are the same
// in its own list and in that of all tenants.
func measureGenerations(store kv.Reader, all []block.Generation, stored int) ([]uint64, error) {
	sizes := make([]uint64, len(all))
	var damage error
	whole, ok := store.(kv.Store) // A snapshot has no disk.
	for from, to := 0, 0; ok && from < len(all); from = to {
		first := all[from].ID
		small := generationWeight(all[from]) <= smallBytesMax
		for to++; small && to < len(all); to++ {
			if monthBefore(all[to].ID) != monthBefore(first) || generationWeight(all[to]) > smallBytesMax {
				break
			}
		}
		err := measureRun(whole.Disk(), all[from:to], sizes[from:to], stored <= measuredAloneMax)
		if err == nil && stored <= sharpenedMax {
			err = sharpen(whole.Disk(), all[from:to], sizes[from:to])
		}
		if err != nil {
			if damage = fmt.Errorf("measure %s: %w", first, err); !block.IsDamage(err) {
				return nil, damage
			}
		}
	}
	return sizes, damage
}

// measureRun fills in the disk space of neighbouring generations. Their span also holds what seals
// and deletions have left of their inputs, and the store counts a whole block for each such rest.
// So it measures them one by one too, if they are few or the result is unlikely, and takes the lower sum.
// The same goes for a medium generation, whose summary may share a block with those of its group.
func measureRun(usage kv.SpaceUser, run []block.Generation, sizes []uint64, few bool) error {
	_, upper := run[len(run)-1].ID.Span()
	together, err := usage.Usage(run[0].ID.Prefix(), upper)
	var weight uint64
	for _, g := range run {
		weight += generationWeight(g)
	}
	for i, g := range run {
		sizes[i] = uint64(float64(generationWeight(g)) / float64(weight) * float64(together))
	}
	first := generationWeight(run[0])
	if err != nil || first > mediumBytesMax || first <= smallBytesMax && !few && together <= weight+uint64(len(run))*tablesBytes {
		return err
	}
	alone := make([]uint64, len(run))
	var sum uint64
	for i := range run {
		if alone[i], err = measureAlone(usage, run[i].ID); err != nil {
			return err
		}
		if sum += alone[i]; sum > together {
			return nil
		}
	}
	copy(sizes, alone)
	return nil
}

// sharpen takes foreign blocks out of the sizes of neighbouring generations. The store counts a block of each table that
// spans a range, such as a flush of many days, even if it has no row there. It counts the same blocks for an empty range.
func sharpen(usage kv.SpaceUser, run []block.Generation, sizes []uint64) error {
	var measured, own, chunks uint64
	for _, size := range sizes {
		measured += size
	}
	if measured < sharpenedBytesMin { // All rows may lie in one shared block.
		return nil
	}
	for _, g := range run {
		lower, upper := g.ID.Span()
		spanned, err := usage.Usage(lower, upper)
		if err != nil {
			return err
		}
		foreign, err := usage.Usage(lower, append(g.ID.Prefix(), 0))
		if err != nil {
			return err
		}
		own += spanned - min(foreign, spanned)
		for i := range g.Flushes {
			chunks += g.Flushes[i].ChunkBytes
		}
	}
	if own = max(own, chunks); own < measured {
		for i := range sizes {
			sizes[i] = uint64(float64(sizes[i]) / float64(measured) * float64(own))
		}
	}
	return nil
}

// measureAlone leaves out the summaries. They are tiny, and one batch writes those of many generations,
// so each would count the same block.
func measureAlone(usage kv.SpaceUser, id block.ID) (uint64, error) {
	lower, upper := id.Span()
	from, to := id.SummarySpan()
	before, err := usage.Usage(lower, from)
	if err != nil {
		return 0, err
	}
	after, err := usage.Usage(to, upper)
	return before + after, err
}

// monthBefore names the last month copy whose keys would precede those of id. A measured span
// must not include a copy, or retention by size would count it.
func monthBefore(id block.ID) block.ID {
	id.Start--
	return compact.MonthID(id)
}

// measureHeld is measureGenerations for display: damage gives sizes of 0.
func measureHeld(store kv.Reader, held []*view.Generation, stored int) ([]uint64, error) {
	all := make([]block.Generation, len(held))
	for i, g := range held {
		all[i] = g.Generation
	}
	sizes, err := measureGenerations(store, all, stored)
	if block.IsDamage(err) {
		err = nil
	}
	return sizes, err
}

// has reports whether a generation belongs to the partition.
func (p *Partition) has(id block.ID) bool {
	return p.Tenant == id.Tenant && p.Resolution == id.Resolution && p.Start == id.Start
}

// Width returns the window of a partition.
func (c *catalog) Width() time.Duration { return time.Duration(c.readable.Width) * time.Millisecond }
