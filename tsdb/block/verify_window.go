package block

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/varve-db/varve/chunks/window"
)

// windowVerifier is what a verifier keeps of windows.
type windowVerifier struct {
	derived     bool
	outdated    bool // in a form that is not read any more
	windowCell  window.Cell
	windows     window.Decoder
	decodedRows window.Windows
	shapes      decodedRows[*window.Shape]
}

// shapeRow reads a shape of windows.
func (v *verifier) shapeRow(id uint32, value []byte) error {
	if id >= v.sealed.Columns {
		return fmt.Errorf("%w: shape %d of %d", ErrCorrupt, id, v.sealed.Columns)
	}
	v.sealedFlush().found.ChunkBytes += uint64(len(value))
	_, err := v.decodeShape(id, value)
	return err
}

func (v *verifier) decodeShape(id uint32, value []byte) (*window.Shape, error) {
	s := &window.Shape{}
	if err := v.windows.Shape(s, value); err != nil {
		return nil, err
	}
	width := v.out.ID.WindowWidth().Milliseconds()
	for _, end := range s.End {
		if width == 0 || end%width != 0 {
			return nil, fmt.Errorf("%w: a window of %d ms ends at %d", ErrCorrupt, width, end)
		}
	}
	v.shapes.keep(id, s, shapeBytes+shapeRowBytes*s.Len())
	return s, nil
}

func (v *verifier) shapeAt(id uint32) (*window.Shape, error) {
	if s := v.shapes.get(id); s != nil {
		return s, nil
	}
	row, err := v.rows.Reader.Get(v.keyOf(familyTimes, id))
	if err != nil {
		return nil, fmt.Errorf("read shape %d: %w", id, missing(err))
	}
	return v.decodeShape(id, row)
}

// windowRow reads a cell of windows: every series has some.
func (v *verifier) windowRow(_, rest, value []byte) error {
	f := v.sealedFlush()
	if len(rest) != 4 || f == nil || !v.derived {
		return fmt.Errorf("%w: key of windows", ErrCorrupt)
	}
	last := binary.BigEndian.Uint32(rest)
	f.found.ChunkBytes += uint64(len(value))
	if err := v.windowCell.Open(value); err != nil {
		return err
	}
	next := v.groupFirst
	for i := 0; i < len(v.windowCell.Entries); {
		e := &v.windowCell.Entries[i]
		if e.Series == next {
			v.decodedRows.Reset()
			next++
		} else if i == 0 || e.Series != next-1 {
			return fmt.Errorf("%w: entry %d of a cell is of series %d, not %d", ErrCorrupt, i, e.Series, next)
		}
		n, err := v.windowEntry(f, i)
		if err != nil {
			return fmt.Errorf("entry %d of the cell, series %d: %w", i, e.Series, err)
		}
		i += n
	}
	v.groupFirst = next
	if next != last+1 {
		return fmt.Errorf("%w: a cell ends with series %d, not %d", ErrCorrupt, int64(next)-1, last)
	}
	return nil
}

// windowEntry reads what begins with an entry, and returns how many entries that are.
func (v *verifier) windowEntry(f *flushTally, i int) (entries int, err error) {
	e := &v.windowCell.Entries[i]
	if err := f.knows(e.Series); err != nil {
		return 0, err
	}
	shape, err := v.shapeAt(e.Shape)
	if err != nil {
		return 0, err
	}
	rows := &v.decodedRows
	from, histograms := rows.Len(), len(rows.Histograms)
	if entries, err = v.windows.Read(rows, shape, &v.windowCell, i, window.All); err != nil {
		return 0, err
	}
	before := int64(math.MinInt64)
	if found := rows.Histograms[histograms:]; len(found) > 0 {
		if histograms > 0 {
			before = rows.Histograms[histograms-1].End
		}
		rows, from = found.Times(), 0
	} else if from > 0 {
		before = rows.End[from-1]
	}
	if rows.End[from] <= before {
		return 0, fmt.Errorf("%w: window %d behind %d", ErrCorrupt, rows.End[from], before)
	}
	f.count(rows.Len()-from, firstTime(rows, from), lastTime(rows, rows.Len()-1))
	return entries, nil
}
