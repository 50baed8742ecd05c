package block

import (
	"encoding/binary"
	"fmt"
	"sync/atomic"

	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/internal/spill"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// shapesBytesMax bounds the shapes that a WindowCursor keeps of its own.
const shapesBytesMax = 8 << 20

// WindowScratch is the memory that decoding needs, which the cursors of one goroutine
// share. Its zero value is ready.
type WindowScratch struct {
	// Shapes bounds the shapes that each cursor keeps.
	Shapes  spill.Budget
	decoder window.Decoder
}

// Reset lets go of what was read with the scratch.
func (s *WindowScratch) Reset() { s.decoder.Reset() }

// WindowCursor reads the windows of a generation series by series, fastest in
// ascending order. One goroutine uses it at a time, and it must be closed.
type WindowCursor struct {
	reader  *Reader
	scratch *WindowScratch
	it      kv.Iterator // nil as long as the cells are kept
	prefix  []byte
	cells   *cellTable // nil if none are kept
	cell    window.Cell
	last    uint32 // series of the cell that is open
	opened  bool
	passed  bool        // the iterator is not at that cell
	shared  *shapeTable // nil if there is no room for it
	shapes  map[uint32]*window.Shape
	held    int
}

// shapeTable has the shapes of a generation that were decoded, by number.
type shapeTable struct {
	shapes []atomic.Pointer[window.Shape]
}

// NewWindowCursor returns a cursor over a generation of windows.
func (r *Reader) NewWindowCursor(scratch *WindowScratch) *WindowCursor {
	return &WindowCursor{reader: r, scratch: scratch, cells: r.cells(), shared: r.shapes()}
}

// shapes returns the table that readers of the generation share.
func (r *Reader) shapes() *shapeTable {
	if r.facts == nil {
		return nil
	}
	key := factKey{id: r.generation.ID, kind: factShapes}
	if kept, ok := r.facts.get(key).(*shapeTable); ok {
		return kept
	}
	s := r.generation.Flushes[0].Sealed
	rows := int(s.Slices.Width/r.generation.ID.WindowWidth().Milliseconds()) + 1
	bytes := (rows*shapeRowBytes + shapeBytes) * int(s.Columns)
	if !r.facts.admits(bytes) {
		return nil
	}
	return r.facts.put(key, &shapeTable{make([]atomic.Pointer[window.Shape], s.Columns)}, bytes).(*shapeTable)
}

// What a shape takes in memory, and each of its rows.
const (
	shapeBytes    = 200
	shapeRowBytes = 48
)

// Close ends the use of the cursor.
func (c *WindowCursor) Close() error {
	if c.it == nil {
		return nil
	}
	return c.it.Close()
}

// Read adds the windows of a series to dst, which has earlier ones alone, as far as
// part asks for their columns.
func (c *WindowCursor) Read(ordinal uint32, part window.Part, dst *window.Windows) error {
	if !c.opened || ordinal > c.last || ordinal < c.cell.Entries[0].Series {
		if err := c.open(ordinal); err != nil {
			c.opened = false
			return err
		}
	}
	first, end := c.cell.Find(ordinal)
	if first == end {
		return fmt.Errorf("%w: windows of series %d are missing", ErrCorrupt, ordinal)
	}
	for i := first; i < end; {
		shape, err := c.shape(c.cell.Entries[i].Shape)
		if err != nil {
			return err
		}
		n, err := c.scratch.decoder.Read(dst, shape, &c.cell, i, part)
		if err != nil {
			return fmt.Errorf("%w: series %d: %w", ErrCorrupt, ordinal, err)
		}
		i += n
	}
	return nil
}

// open opens the cell that has a series.
func (c *WindowCursor) open(ordinal uint32) error {
	if kept := c.cells.find(ordinal); kept != nil {
		c.cell.Share(&kept.Cell)
		c.last, c.opened, c.passed = kept.last, true, true
		return nil
	}
	value, err := c.seek(ordinal)
	if err != nil {
		return err
	}
	c.last = binary.BigEndian.Uint32(c.it.Key()[len(c.prefix):])
	if err := c.cell.Open(value); err != nil {
		return fmt.Errorf("%w: cell of series up to %d: %w", ErrCorrupt, c.last, err)
	}
	if len(c.cell.Entries) == 0 {
		return fmt.Errorf("%w: empty cell", ErrCorrupt)
	}
	c.opened = true
	c.keep()
	return nil
}

// seek returns the row of the cell that has a series.
func (c *WindowCursor) seek(ordinal uint32) (value []byte, err error) {
	if c.it == nil {
		c.prefix = c.reader.key(familyWindows)
		if c.it, err = c.reader.store.Scan(c.prefix, c.reader.key(familyWindows+1)); err != nil {
			return nil, err
		}
	}
	near := c.opened && !c.passed && ordinal == c.last+1 && c.it.Next()
	c.passed = false
	if !near && !c.it.SeekGE(keyspace.AppendUint32(c.prefix[:len(c.prefix):len(c.prefix)], ordinal)) {
		if err := c.it.Err(); err != nil {
			return nil, err
		}
		return nil, fmt.Errorf("%w: windows of series %d are missing", ErrCorrupt, ordinal)
	}
	if value = c.it.Value(); value == nil && c.it.Err() != nil {
		return nil, c.it.Err()
	}
	return value, nil
}

func (c *WindowCursor) shape(number uint32) (*window.Shape, error) {
	shared := c.shared != nil && uint64(number) < uint64(len(c.shared.shapes))
	if shared {
		if s := c.shared.shapes[number].Load(); s != nil {
			return s, nil
		}
	} else if s := c.shapes[number]; s != nil {
		return s, nil
	}
	row, err := c.reader.store.Get(c.reader.key(familyTimes, number))
	if err != nil {
		return nil, fmt.Errorf("read shape %d: %w", number, missing(err))
	}
	s := &window.Shape{}
	if err := c.scratch.decoder.Shape(s, row); err != nil {
		return nil, fmt.Errorf("%w: shape %d: %w", ErrCorrupt, number, err)
	}
	if shared {
		c.shared.shapes[number].Store(s)
		return s, nil
	}
	if c.shapes == nil || c.held > c.scratch.Shapes.AtMost(shapesBytesMax) {
		c.shapes, c.held = map[uint32]*window.Shape{}, 0
	}
	c.held += s.Len()*shapeRowBytes + shapeBytes
	c.shapes[number] = s
	return s, nil
}
