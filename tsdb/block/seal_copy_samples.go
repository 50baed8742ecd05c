package block

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
)

func (c *sealCopier) copyCell(key, row []byte) error {
	if err := c.cell.Open(row); err != nil {
		return err
	}
	cell := c.to.cells[0]
	for i := range c.cell.Len() {
		if err := c.copyEntry(cell, i); err != nil {
			return err
		}
	}
	last := c.renumber(binary.BigEndian.Uint32(key)+1) - 1
	return c.to.writeCell(cell, last, binary.BigEndian.Uint16(key[4:]))
}

func (c *sealCopier) copyEntry(to *column.CellWriter, i int) error {
	ordinal, old := c.cell.Series(i), c.cell.Times(i)
	selected := c.selects(ordinal)
	if !selected {
		at, err := c.locate(old)
		if err != nil {
			return err
		}
		if c.cell.Copy(to, i, c.renumber(ordinal), at) {
			c.to.summary.Samples += uint64(at.Length)
			return nil
		}
	}
	times, err := c.sealed.timesOf(old)
	if err != nil {
		return err
	}
	e, err := c.cell.Decode(i, times)
	if err != nil {
		return err
	}
	left := chunks.Columns{Times: slices.Clone(times), Values: e.Values, Starts: e.Starts}
	if !selected || left.Remove(c.Min, c.Max) == 0 {
		e.Times, err = c.locate(old)
	} else if left.Len() > 0 {
		e.Times, err = c.storePart(old.Column, left.Times)
	}
	if err != nil || left.Len() == 0 {
		return err
	}
	c.to.summary.Samples += uint64(left.Len())
	return to.Add(column.Entry{
		Series: c.renumber(ordinal), Times: e.Times, Timestamps: left.Times, Values: left.Values, Starts: left.Starts, Bucket: e.Bucket,
	})
}

// locate returns where the copy has the timestamps of a slice, all of which stay.
func (c *sealCopier) locate(at column.Slice) (column.Slice, error) {
	if all := c.from.generation.Flushes[0].Sealed.Columns; at.Column >= all {
		return at, fmt.Errorf("%w: timestamp column %d of %d", ErrCorrupt, at.Column, all)
	}
	number, known := c.columns.get(at.Column)
	if !known {
		times, err := c.sealed.timesOf(at)
		if err != nil {
			return at, err
		}
		if len(times) < len(c.sealed.times[readerColumn{c.from, at.Column}]) {
			return c.storePart(at.Column, times)
		}
		row, err := c.sealed.rows.get(c.from, at.Column)
		if err != nil {
			return at, err
		}
		number, err = c.to.storeTimes(times, row)
		if err != nil {
			return at, err
		}
		c.to.summary.include(times[0], times[len(times)-1])
		c.columns.set(at.Column, number)
	}
	at.Column = number
	return at, nil
}

// storePart stores some timestamps of an old column. Its parts share columns as the series of a target do.
func (c *sealCopier) storePart(old uint32, times []int64) (column.Slice, error) {
	c.to.summary.include(times[0], times[len(times)-1])
	return c.to.timeSlice(uint64(old), 0, times)
}

func (c *sealCopier) copyHistograms(key, row []byte) (err error) {
	w, ordinal := c.to, binary.BigEndian.Uint32(key)
	if c.selects(ordinal) {
		return c.recodeHistograms(ordinal)
	}
	if c.list, err = chunks.DecodeList(c.list[:0], row, w.id.Start, 0); err != nil {
		return err
	}
	c.row = c.row[:0]
	for _, chunk := range c.list {
		if chunk, err = chunk.Relocated(c.locate); err != nil {
			return err
		}
		c.row = chunks.AppendChunk(c.row, w.id.Start, chunk)
		w.summary.Samples += uint64(chunk.Count)
		w.summary.include(chunk.MinTime, chunk.MaxTime)
	}
	w.summary.ChunkBytes += uint64(len(c.row))
	return w.histograms.Set(append(w.keyOf(familyHistograms, c.renumber(ordinal)), key[4:]...), c.row)
}

// recodeHistograms writes all rows of a selected series at its first row. The histogram behind
// the gap loses its hint of a counter reset, and may lie in another row.
func (c *sealCopier) recodeHistograms(ordinal uint32) error {
	if c.gone.has(ordinal) || ordinal < c.recoded {
		return nil
	}
	c.recoded = ordinal + 1
	if err := c.load(ordinal); err != nil {
		return err
	}
	c.samples.Remove(c.Min, c.Max)
	left := c.samples.Histograms
	if len(left) == 0 {
		return nil
	}
	c.to.summary.Samples += uint64(len(left))
	c.to.summary.include(left[0].Time, left[len(left)-1].Time)
	_, err := c.to.addHistograms(c.renumber(ordinal), nil, left)
	return err
}
