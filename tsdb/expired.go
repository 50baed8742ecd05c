package tsdb

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/lifetime"
	"github.com/varve-db/varve/tsdb/read"
	"github.com/varve-db/varve/tsdb/view"
)

// LifetimeUse is what a lifetime gives up: of the series whose lifetime it is, the
// samples on disk that have expired.
type LifetimeUse struct {
	Partitions int
	Series     uint64 // one that is in two generations counts twice
	Samples    uint64
	// BytesEstimated is the share in the generations' space that the samples have in
	// their number.
	BytesEstimated uint64
}

// Expired returns what each lifetime of a list, in force or not, gives up at a time
// of what is on disk. Where a generation's series have several lifetimes, or only its
// beginning has expired, it reads the series.
func (c *catalog) Expired(ctx context.Context, list []Lifetime, now time.Time) ([]LifetimeUse, error) {
	v, err := c.readable.Views.Acquire()
	if err != nil {
		return nil, err
	}
	defer c.readable.Views.Release(v)
	var all []block.Generation
	for _, g := range v.All() {
		all = append(all, g.Generation)
	}
	return expiredOf(ctx, c.readable.Rows, all, list, now)
}

// ExpiredIn is Expired for a store that no database has open; what the log holds is
// left out.
func ExpiredIn(ctx context.Context, r kv.Reader, list []Lifetime, now time.Time) ([]LifetimeUse, error) {
	found, err := block.List(ctx, r, func([]byte, error) {})
	if err != nil {
		return nil, fmt.Errorf("list partitions: %w", err)
	}
	return expiredOf(ctx, r, found.Readable, list, now)
}

// PartitionsIn lists the partitions of a store that no database has open.
func PartitionsIn(ctx context.Context, r kv.Reader) ([]Partition, error) {
	found, err := block.List(ctx, r, func([]byte, error) {})
	if err != nil {
		return nil, fmt.Errorf("list partitions: %w", err)
	}
	return describePartitions(r, found.Readable, nil)
}

func expiredOf(ctx context.Context, r kv.Reader, all []block.Generation, list []Lifetime, now time.Time) ([]LifetimeUse, error) {
	c := expiredCount{ctx: ctx, store: r, use: make([]LifetimeUse, len(list)+1)}
	for _, g := range all {
		e := lifetime.ExpiryAt(list, g.ID.Tenant, g.ID.Resolution, now)
		if err := c.add(g, &e); err != nil {
			return nil, fmt.Errorf("count what has expired of %s: %w", g.ID, err)
		}
	}
	return c.use[:len(list)], nil
}

// expiredCount counts what has expired, by lifetime.
type expiredCount struct {
	ctx   context.Context
	store kv.Reader
	use   []LifetimeUse
	// last are the partitions that were counted last, by lifetime.
	last map[int]block.ID

	sealed block.SealedReader
	chunks []chunks.Chunk
	walk   chunks.Iterator
	// losers are the series in which the last call of samples has counted any.
	losers roaring.Bitmap
}

// add counts what a generation has.
func (c *expiredCount) add(g block.Generation, e *lifetime.Expiry) error {
	end := view.EndOf(g)
	if g.ID.Start >= e.Last {
		return nil
	}
	if err := c.ctx.Err(); err != nil {
		return err
	}
	r := block.NewReader(c.store, g)
	total, err := describePartitions(c.store, []block.Generation{g}, nil)
	if err != nil {
		return err
	}
	sets := []*roaring.Bitmap{roaring.Flip(roaring.New(), 0, uint64(r.Series()))}
	if len(e.Cutoffs) > 1 {
		if sets, err = read.SplitSeries(e, r); err != nil {
			return err
		}
	}
	for i, set := range sets {
		cutoff := &e.Cutoffs[i]
		if cutoff.Oldest <= g.ID.Start || set.IsEmpty() {
			continue
		}
		n, samples := total[0].Series, total[0].Samples
		if cutoff.Oldest < end || set.GetCardinality() < uint64(r.Series()) {
			if samples, err = c.samples(g, r, set, cutoff.Oldest); err != nil {
				return err
			}
			if n = c.losers.GetCardinality(); n == 0 {
				continue
			}
		}
		use := &c.use[cutoff.Rule]
		use.Series += n
		use.Samples += samples
		use.BytesEstimated += uint64(float64(total[0].Bytes) * float64(samples) / float64(max(total[0].Samples, 1)))
		c.note(use, cutoff.Rule, g.ID)
	}
	return nil
}

// note counts the partition of a generation, once for its neighbours.
func (c *expiredCount) note(use *LifetimeUse, rule int, id block.ID) {
	if c.last == nil {
		c.last = map[int]block.ID{}
	}
	id.Generation, id.Shard = 0, 0
	if before, ok := c.last[rule]; !ok || before != id {
		use.Partitions++
	}
	c.last[rule] = id
}

// samples counts the samples, or the windows, that series of a generation have before oldest.
func (c *expiredCount) samples(g block.Generation, r *block.Reader, ordinals *roaring.Bitmap, oldest int64) (n uint64, err error) {
	c.losers.Clear()
	if g.ID.Resolution != block.Raw {
		return c.windows(r, ordinals, oldest)
	}
	var some []uint32
	var unreadable error
	addChunk := func(i int, x chunks.Chunk) {
		if x.MinTime >= oldest {
			return
		}
		c.losers.Add(some[i])
		if x.MaxTime < oldest {
			n += uint64(x.Count)
			return
		}
		c.walk.Reset([]chunks.Chunk{x}, x.MinTime, oldest-1)
		for c.walk.Next() != chunkenc.ValNone {
			n++
		}
		unreadable = cmp.Or(unreadable, c.walk.Err())
	}
	addRow := func(i int, row []byte) error {
		c.chunks, err = chunks.DecodeList(c.chunks[:0], row, g.ID.Start, 0)
		for _, x := range c.chunks {
			addChunk(i, x)
		}
		return err
	}
	// A part at a time, since what is read shares its memory.
	for some = range block.Batches(ordinals) {
		if err := c.ctx.Err(); err != nil {
			return 0, err
		}
		for _, f := range g.Flushes {
			if !r.Sealed() {
				if err := r.Chunks(f.Flush, some, addRow); err != nil {
					return 0, err
				}
				continue
			}
			wanted := block.Range{Min: f.MinTime, Max: f.MaxTime, Charge: func(int64) error { return nil }}
			err := c.sealed.Floats(r, some, wanted, addChunk)
			if err == nil {
				err = c.sealed.Histograms(r, some, wanted, addRow)
			}
			if err != nil {
				return 0, err
			}
		}
	}
	return n, unreadable
}

func (c *expiredCount) windows(r *block.Reader, ordinals *roaring.Bitmap, oldest int64) (n uint64, err error) {
	cursor := r.NewWindowCursor(&block.WindowScratch{})
	defer cursor.Close()
	var rows window.Windows
	for ordinal := range roaring.Values(ordinals) {
		if err := c.ctx.Err(); err != nil {
			return 0, err
		}
		rows.Reset()
		if err := cursor.Read(ordinal, window.Times, &rows); err != nil {
			return 0, err
		}
		expired, _ := slices.BinarySearch(rows.End, oldest)
		for i := range rows.Histograms {
			if rows.Histograms[i].End < oldest {
				expired++
			}
		}
		if expired > 0 {
			n += uint64(expired)
			c.losers.Add(ordinal)
		}
	}
	return n, nil
}
