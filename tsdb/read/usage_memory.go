package read

import (
	"cmp"
	"context"
	"unsafe"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

// memoryPair is the sum of the series in memory that have a label pair.
type memoryPair struct {
	block.PairWeight
	size int64 // what the pair adds to the ByteSize of a label set; 0 until it is needed
}

// byPairNumbers counts the series that only memory has. It reads the text of a pair, and of no label set.
func (c *pairCount) byPairNumbers(ctx context.Context, part *joinPart) error {
	table := c.q.storage.Series
	count := int64(table.PairNumbers())
	bytes := count * int64(unsafe.Sizeof(memoryPair{}))
	if int64(part.owned.GetCardinality())*groupsFrom < count || c.memory.Held()+bytes > c.to.Room() {
		return c.byLabels(ctx, part)
	}
	defer c.memory.ShrinkTo(c.memory.Held())
	if err := c.memory.Borrow(bytes); err != nil {
		return err
	}
	pairs := make([]memoryPair, count)
	var arena labelArena
	var text series.Labels
	visit := func(i int, numbers []index.PairNumber) error {
		w, size := c.sums[i].Weight, int64(0)
		if w.Samples == 0 {
			return nil
		}
		for _, n := range numbers {
			if pairs[n].size == 0 {
				text = table.AppendPair(text[:0], n)
				label, err := arena.decode(text)
				if err != nil {
					return err
				}
				pairs[n].size = int64(label.ByteSize())
			}
			size += pairs[n].size
		}
		w.Bytes += float64(size)
		c.to.AddTotal(1, w.Samples, w.Bytes)
		for _, n := range numbers {
			p := &pairs[n]
			p.Series++
			p.Samples += w.Samples
			p.Bytes += w.Bytes
		}
		return nil
	}
	for batch := range block.Batches(part.owned) {
		if err := c.measure(ctx, part, batch); err != nil {
			return err
		}
		if err := table.EachPairNumbers(batch, visit); err != nil {
			return err
		}
	}
	return c.addPairs(ctx, pairs)
}

// addPairs hands the sums, which are by pair number, to the counter.
func (c *pairCount) addPairs(ctx context.Context, pairs []memoryPair) (err error) {
	var text series.Labels
	for n := 0; n < len(pairs) && err == nil; n++ {
		if p := &pairs[n]; p.Series > 0 {
			text = c.q.storage.Series.AppendPair(text[:0], index.PairNumber(n))
			name, value, _, _ := text.CutPair()
			err = cmp.Or(c.to.AddPair(name, value, p.Series, p.Samples, p.Bytes), ctx.Err())
		}
	}
	return err
}
