package block

import (
	"github.com/RoaringBitmap/roaring/v2"

	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/series"
)

// WindowCopier copies the cells of a generation of windows that have no selected series.
type WindowCopier struct {
	From     *WindowCursor
	To       *WindowWriter
	Selected *roaring.Bitmap
	// TableBytes bounds the table of the shapes that were copied; 0: no bound.
	TableBytes int

	shapes copiedNumbers
	rows   window.Windows
}

// Copy must be called for each series in order. It adds the bytes of the series, unless its cell
// has a selected one. Then it returns false, and the caller adds what stays of the series.
func (c *WindowCopier) Copy(ls series.Labels, ordinal uint32) (bool, error) {
	w, cell := c.To, &c.From.cell
	c.rows.Reset()
	if err := c.From.Read(ordinal, window.Times, &c.rows); err != nil {
		return false, err
	}
	if c.Selected.IntersectsWithInterval(uint64(cell.Entries[0].Series), uint64(c.From.last)+1) {
		return false, nil
	}
	first, end := cell.Find(ordinal)
	if first == 0 {
		if err := w.endCell(); err != nil {
			return false, err
		}
	}
	before := w.cell.Size()
	for i := first; i < end; i++ {
		shape, err := c.shapeOf(cell.Entries[i].Shape)
		if err == nil {
			err = w.cell.Copy(cell, i, w.next, shape)
		}
		if err != nil {
			return false, err
		}
	}
	w.next++
	use := w.useOf(ls)
	use.Series++
	use.Bytes += uint64(w.cell.Size() - before)
	if n := c.rows.Len(); n > 0 {
		w.countRows(&c.rows, 0, n)
	}
	if n := len(c.rows.Histograms); n > 0 {
		w.countRows(c.rows.Histograms.Times(), 0, n)
	}
	if err := w.addLabels(w.next-1, ls); err != nil || end < len(cell.Entries) {
		return true, err
	}
	return true, w.endCell()
}

// shapeOf stores a shape at its first use, so the shapes of deleted series stay behind.
func (c *WindowCopier) shapeOf(old uint32) (uint32, error) {
	if c.shapes == nil {
		c.shapes = newCopiedNumbers(c.From.reader, c.TableBytes)
	}
	if number, known := c.shapes.get(old); known {
		return number, nil
	}
	shape, err := c.From.shape(old)
	if err != nil {
		return 0, err
	}
	number, err := c.To.shapeOf(shape)
	c.shapes.set(old, number)
	return number, err
}
