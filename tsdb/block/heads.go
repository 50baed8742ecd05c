package block

import (
	"fmt"

	"github.com/varve-db/varve/chunks/column"
)

// eachGroup opens the cells of ascending ordinals. It calls visit while those of ordinals[from:to] are open.
// Any damage ends it.
func (c *SealedCursor) eachGroup(ordinals []uint32, visit func(from, to int) error) error {
	for from, to := 0, 0; from < len(ordinals); from = to {
		if !c.holds(ordinals[from]) {
			if err := c.turnTo(ordinals[from]); err != nil {
				return err
			}
		}
		if c.lost != nil {
			return c.lost
		}
		to++
		for to < len(ordinals) && ordinals[to] <= c.to {
			to++
		}
		if err := visit(from, to); err != nil {
			return err
		}
	}
	return nil
}

// eachHead calls visit with the entries of each series ordinals[i], cell by cell.
func (c *SealedCursor) eachHead(ordinals []uint32, visit func(i int, cell *column.CellReader, entry int) error) error {
	return c.eachGroup(ordinals, func(from, to int) error {
		for _, open := range c.cells {
			cell := c.scratch.enter(open)
			for i, entry := from, 0; i < to && entry < cell.Len(); {
				ordinal := cell.Series(entry)
				if ordinals[i] < ordinal {
					i++
					continue
				}
				if ordinals[i] == ordinal {
					if err := visit(i, cell, entry); err != nil {
						return err
					}
				}
				entry++
			}
		}
		return nil
	})
}

// timesAround returns the timestamp column that holds a slice.
func (c *SealedCursor) timesAround(at column.Slice) (*timesColumn, error) {
	times, err := c.timesColumn(at.Column)
	if err != nil {
		return nil, err
	}
	if end := uint64(at.Offset) + uint64(at.Length); end > uint64(times.Len()) {
		return nil, fmt.Errorf("%w: slice [%d, %d) of %d timestamps", ErrCorrupt, at.Offset, end, times.Len())
	}
	return times, nil
}

// widenSpans widens spans by the floats that ascending ordinals have in the cursor's slices.
func (c *SealedCursor) widenSpans(p *period, ordinals, spans []uint32, memo *sliceMemo) error {
	find := func(at column.Slice) (uint64, error) {
		times, err := c.timesAround(at)
		if err != nil {
			return 0, err
		}
		return uint64(p.widen(spanNone, times.At(int(at.Offset)), times.At(int(at.Offset+at.Length-1)))), nil
	}
	return c.eachHead(ordinals, func(i int, cell *column.CellReader, entry int) error {
		span, err := memo.get(cell.Times(entry), find)
		spans[i] = joinSpans(spans[i], uint32(span))
		return err
	})
}
