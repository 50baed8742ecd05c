package block

import (
	"slices"

	"github.com/varve-db/varve/chunks/column"
)

// LastFloat describes the newest float of a series up to some time.
type LastFloat struct {
	Time    int64
	Samples uint16 // of its column; 0 if the series has no such float
	Stale   bool
}

// lastsMemo has the results of lastOf for one time.
type lastsMemo struct {
	*sliceMemo
	maxt int64
}

// LastFloats sets out[i] to the newest float up to maxt that series ordinals[i] has in the
// cursor's slices; ordinals must ascend. It reads the heads of cells and decodes few values.
// After an error, also a PartialError, out is of no use.
func (c *SealedCursor) LastFloats(ordinals []uint32, maxt int64, out []LastFloat) error {
	clear(out)
	if c.lasts.sliceMemo == nil || c.lasts.maxt != maxt {
		c.lasts = lastsMemo{c.reader.newMemo(len(ordinals)), maxt}
	}
	scratch := make([]float64, column.SamplesMax)
	return c.eachGroup(ordinals, func(from, to int) error {
		for _, cell := range slices.Backward(c.cells) {
			if err := c.lastInCell(c.scratch.enter(cell), ordinals[from:to], maxt, out[from:], scratch); err != nil {
				return err
			}
		}
		return nil
	})
}

// lastInCell fills the elements of out that later cells left empty. It walks backwards, so
// that it meets the newest entry of a series first.
func (c *SealedCursor) lastInCell(cell *column.CellReader, ordinals []uint32, maxt int64, out []LastFloat, scratch []float64) error {
	find := func(at column.Slice) (uint64, error) { return c.lastOf(at, maxt) }
	i := len(ordinals) - 1
	for entry := cell.Len() - 1; entry >= 0; entry-- {
		ordinal := cell.Series(entry)
		for ordinals[i] > ordinal {
			if i--; i < 0 {
				return nil
			}
		}
		if ordinals[i] != ordinal || out[i].Samples > 0 {
			continue
		}
		at := cell.Times(entry)
		last, err := c.lasts.get(at, find)
		if err != nil {
			return err
		}
		if last == 0 {
			continue
		}
		stale, err := cell.Stale(entry, int(uint16(last))-1, scratch)
		if err != nil {
			return err
		}
		out[i] = LastFloat{Time: c.reader.generation.ID.Start + int64(last)>>16, Samples: uint16(at.Length), Stale: stale}
	}
	return nil
}

// lastOf finds the timestamps of a slice up to maxt. It returns their number in the low 16 bits, and
// above these the last one less the start of the partition. It returns 0 if there are none.
func (c *SealedCursor) lastOf(at column.Slice, maxt int64) (uint64, error) {
	times, err := c.timesAround(at)
	if err != nil {
		return 0, err
	}
	from, end := int(at.Offset), int(at.Offset+at.Length)
	if times.Last > maxt {
		end = min(end, times.UpTo(maxt))
	}
	if end <= from {
		return 0, nil
	}
	return uint64(times.At(end-1)-c.reader.generation.ID.Start)<<16 | uint64(end-from), nil
}
