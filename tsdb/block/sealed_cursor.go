package block

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"slices"

	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// SealedScratch is what the cursors of one goroutine share: the memory that
// decoding needs, and the timestamps decoded last. Its zero value is ready.
type SealedScratch struct {
	// Shared, if it is not nil, lends timestamps that others have decoded.
	Shared *TimesCache
	// Few says that few series are read, whose cells are worth to be kept.
	Few bool
	// TimesBytes bounds the timestamps that the scratch keeps itself; 0 means TimesBytesMax.
	TimesBytes int

	in      *sealedCell // the one that cell reads now
	cell    column.CellReader
	decoder column.Decoder
	times   map[timesKey]*timesColumn // those for which Shared has no room
	spelled []int64                   // timestamps that nobody keeps
	held    int
	cursors int
	spare   []*sealedCell // of cursors that are closed, for the next
}

const (
	// spareMax bounds the cells that a scratch keeps, spareBytesMax the row of one.
	spareMax      = 32
	spareBytesMax = 32 << 10
)

// keep takes the memory of cells that are not read any more.
func (s *SealedScratch) keep(cells []*sealedCell) {
	s.enter(nil)
	for _, cell := range cells {
		if cell != nil && len(s.spare) < spareMax && cap(cell.row) <= spareBytesMax {
			cell.head.Forget()
			s.spare = append(s.spare, cell)
		}
	}
}

// newCell returns a cell to be opened.
func (s *SealedScratch) newCell() *sealedCell {
	n := len(s.spare)
	if n == 0 {
		return &sealedCell{}
	}
	cell := s.spare[n-1]
	s.spare = s.spare[:n-1]
	return cell
}

// Reset forgets the timestamps. The cursors must be closed before.
func (s *SealedScratch) Reset() {
	s.enter(nil)
	clear(s.times)
	s.held, s.cursors = 0, 0
}

// enter makes cell read the cell of s; none if that is nil.
func (s *SealedScratch) enter(cell *sealedCell) *column.CellReader {
	if s.in != cell {
		if s.in != nil {
			s.cell.Swap(&s.in.head)
		}
		if cell != nil {
			s.cell.Swap(&cell.head)
		}
		s.in = cell
	}
	return &s.cell
}

// timesKey names a timestamp column among the cursors of a scratch.
type timesKey struct {
	cursor int
	column uint32
}

// SealedCursor reads the floats of a sealed generation series by series, fastest
// in ascending order: it holds the cells of a few neighbours open. One goroutine
// uses it at a time, and it must be closed.
type SealedCursor struct {
	reader      *Reader
	scratch     *SealedScratch
	id          int         // in scratch
	it          kv.Iterator // nil until something is read
	first, last uint16      // slices wanted
	key         []byte
	prefix      int

	openCells
	// Queries read the buckets of histograms in label order, which is not the stored one. So they go back and forth
	// where two groups of cells meet. Once the cursor has gone back, it keeps the earlier group open too.
	earlier  openCells
	goesBack bool

	walks  bool   // c.it stands just after the cells that it read last, so the next ones need no seek
	behind uint32 // the last series of those cells
	leapt  bool   // c.it has skipped damage on its way there

	wheel    *cellWheel // nil until many cells are open
	table    *timesTable
	times    timesRows
	badTimes map[uint32]error // timestamp columns that cannot be read
	lasts    lastsMemo
}

// openCells are the cells of a group of neighbouring series.
type openCells struct {
	opened   bool
	from, to uint32 // the cells have all that the series [from, to] have
	lost     error  // why some of their slices may be missing
	cells    []*sealedCell
}

// holds reports whether the cells of a series are open.
func (o *openCells) holds(ordinal uint32) bool {
	return o.opened && ordinal >= o.from && ordinal <= o.to
}

// sealedCell is the cell of a slice, with its row.
type sealedCell struct {
	head column.CellHead
	row  []byte
	next int // entry where the next series is likely to begin
	// The cell has nothing of the series [asked+1, upcoming).
	asked, upcoming uint32
}

// SealedEntry is a run of floats of one series.
type SealedEntry struct {
	// Times are shared by all series that have them; they must not be changed.
	Times
	HasStarts   bool
	cell, entry int32
	column      *timesColumn
	table       *timesTable
}

// NewSealedCursor returns a cursor over the slices that overlap [mint, maxt] of
// a sealed generation.
func (r *Reader) NewSealedCursor(mint, maxt int64, scratch *SealedScratch) (*SealedCursor, error) {
	plan := r.generation.Flushes[0].Sealed.Slices
	c := &SealedCursor{
		reader: r, scratch: scratch, id: scratch.cursors,
		first: uint16(plan.of(mint)), last: uint16(plan.of(maxt)),
		key: r.key(familyValues, 0), prefix: len(r.prefix) + 1,
	}
	scratch.cursors++
	c.table = scratch.Shared.table(r.generation.ID, int(min(r.generation.Flushes[0].Sealed.Columns, math.MaxInt32)))
	if c.table.histograms.Load() == 0 {
		return c, c.findHistograms()
	}
	return c, nil
}

const (
	noHistograms   = 1
	someHistograms = 2
)

// findHistograms finds out whether the generation has any.
func (c *SealedCursor) findHistograms() error {
	r := c.reader
	it, err := r.store.Scan(r.key(familyHistograms), r.key(familyHistograms+1))
	if err != nil {
		return err
	}
	found := int32(someHistograms)
	if !it.SeekGE(r.key(familyHistograms)) && it.Err() == nil {
		found = noHistograms
	}
	c.table.histograms.Store(found)
	return it.Close()
}

// Close ends the use of the cursor, whose memory goes to the next of its scratch.
func (c *SealedCursor) Close() error {
	c.scratch.keep(c.cells[:cap(c.cells)])
	c.scratch.keep(c.earlier.cells[:cap(c.earlier.cells)])
	c.openCells, c.earlier, c.walks = openCells{}, openCells{}, false
	c.times.close()
	if c.it == nil {
		return nil
	}
	return c.it.Close()
}

// HasHistograms reports whether the generation has any.
func (c *SealedCursor) HasHistograms() bool { return c.table.histograms.Load() == someHistograms }

// Entries appends to dst the runs of floats that a series has in the slices of
// the range, in order of time. They are valid until Entries is called for
// another series. With a PartialError it returns those that can be read.
func (c *SealedCursor) Entries(dst []SealedEntry, ordinal uint32) ([]SealedEntry, error) {
	if !c.holds(ordinal) {
		if err := c.turnTo(ordinal); err != nil {
			return dst, err
		}
	}
	lost := c.lost
	for due := c.wheel.turn(ordinal, len(c.cells)); due != 0; due &= due - 1 {
		i := bits.TrailingZeros32(due)
		s := c.cells[i]
		if ordinal < s.upcoming && ordinal > s.asked {
			c.wheel.put(i, s.upcoming)
			continue
		}
		cell := c.scratch.enter(s)
		first, end := cell.FindFrom(s.next, ordinal)
		if s.next, s.asked, s.upcoming = end, ordinal, math.MaxUint32; end < cell.Len() {
			s.upcoming = cell.Series(end)
			c.wheel.put(i, s.upcoming)
		}
		for entry := first; entry < end; entry++ {
			at := cell.Times(entry)
			times, err := c.timesColumn(at.Column)
			if err != nil {
				if lost = err; IsPartial(err) {
					continue
				}
				c.wheel.forget()
				return dst, err
			}
			from, length, n := uint64(at.Offset), uint64(at.Length), uint64(times.Len())
			if length == 0 || from+length > n {
				c.wheel.forget()
				return dst, fmt.Errorf("%w: slice [%d, %d) of %d timestamps", ErrCorrupt, from, from+length, n)
			}
			dst = append(dst, SealedEntry{
				Times:     times.slice(int(from), int(from+length)),
				HasStarts: cell.HasStarts(entry), cell: int32(i), entry: int32(entry), column: times, table: c.table,
			})
		}
	}
	return dst, lost
}

// turnTo makes the cells of a series the present ones.
func (c *SealedCursor) turnTo(ordinal uint32) error {
	c.goesBack = c.goesBack || c.opened && ordinal < c.from
	if c.goesBack {
		c.openCells, c.earlier = c.earlier, c.openCells
	}
	if !c.holds(ordinal) {
		if err := c.open(ordinal); err != nil {
			c.opened = false
			return err
		}
		c.reachBack()
	}
	if c.wheel == nil && len(c.cells) >= wheelCellsMin {
		c.wheel = new(cellWheel)
	}
	c.wheel.forget()
	return nil
}

// reachBack lets the open cells serve the series before the one that opened them, back to their first.
func (c *SealedCursor) reachBack() {
	if c.lost != nil { // The damage may concern only the later series.
		return
	}
	for _, s := range c.cells {
		if cell := c.scratch.enter(s); cell.Len() > 0 {
			c.from = min(c.from, cell.Series(0))
		}
	}
}

// open opens the cells that hold a series.
func (c *SealedCursor) open(ordinal uint32) error {
	if !c.scratch.Few || c.reader.facts == nil {
		return c.find(ordinal)
	}
	if known := c.reader.keptRows(ordinal, c.first, c.last); known != nil {
		c.cells, c.lost = c.cells[:0], nil
		c.opened, c.from, c.to = true, ordinal, known.to
		for _, row := range known.rows {
			if err := c.addCell(row); err != nil {
				return err
			}
		}
		return nil
	}
	if err := c.find(ordinal); err != nil {
		return err
	}
	if c.lost == nil {
		c.reader.keepRows(ordinal, c)
	}
	return nil
}

// find opens the cells that hold a series in the store. Where damage hides some, c.lost
// tells, and the cells behind it are open for all series up to theirs: the damage is met
// once, not for each series in it.
func (c *SealedCursor) find(ordinal uint32) error {
	err := c.readCells(ordinal)
	c.walks, c.behind = err == nil && !c.leapt, c.to
	return err
}

// readCells moves c.it to the cells that hold a series, and opens them.
func (c *SealedCursor) readCells(ordinal uint32) (err error) {
	if c.it == nil {
		r := c.reader
		if c.it, err = r.store.Scan(r.key(familyValues), r.key(familyValues+1)); err != nil {
			return err
		}
	}
	walking := c.walks && ordinal > c.behind && c.it.Key() != nil
	c.cells, c.lost, c.leapt = c.cells[:0], nil, false
	c.opened, c.from, c.to = true, ordinal, c.behind
	if walking {
		// The iterator stands behind the cells that were open, mostly on the
		// next ones.
		for walking = c.lastOfKey() == c.to; walking; walking = c.lastOfKey() == c.to {
			if !c.it.Next() {
				if c.it.Err() != nil {
					break
				}
				c.to = math.MaxUint32
				return nil
			}
		}
		walking = c.it.Key() != nil && c.lastOfKey() >= ordinal
		c.from = min(c.from, c.to+1)
	}
	if !walking {
		c.from = ordinal
		if !c.past(c.it.SeekGE(c.seekKey(ordinal, 0))) {
			c.to = math.MaxUint32
			return c.it.Err()
		}
	}
	c.to = c.lastOfKey()
	if valid := c.skipSlices(); !valid {
		return c.it.Err()
	}
	for c.lastOfKey() == c.to && c.sliceOfKey() <= c.last {
		complete := c.sliceOfKey() == c.last
		value := c.it.Value()
		if value == nil {
			if err := c.it.Err(); err != nil {
				return err
			}
			return fmt.Errorf("%w: empty cell", ErrCorrupt)
		}
		if err := c.addCell(value); err != nil {
			return err
		}
		if !c.it.Next() {
			if complete {
				return nil // who wants what follows will seek it
			}
			if !c.past(false) {
				return c.it.Err()
			}
		}
	}
	return nil
}

// past moves c.it behind the damage that it has met, if valid is false for that, and
// returns whether there is a row.
func (c *SealedCursor) past(valid bool) bool {
	if valid {
		return true
	}
	it := leaps{Iterator: c.it}
	valid = it.past(false)
	if it.lost != nil {
		c.lost, c.leapt = &PartialError{it.lost}, true
	}
	return valid
}

// skipSlices moves to the first wanted slice of the cells that c.it has found, or behind
// them.
func (c *SealedCursor) skipSlices() (valid bool) {
	const near = 4 // so many steps take less than to seek
	for steps := 0; c.lastOfKey() == c.to && c.sliceOfKey() < c.first; steps++ {
		if steps == near {
			return c.past(c.it.SeekGE(c.seekKey(c.to, c.first)))
		}
		if !c.past(c.it.Next()) {
			return false
		}
	}
	return true
}

func (c *SealedCursor) seekKey(ordinal uint32, slice uint16) []byte {
	return keyspace.AppendUint16(keyspace.AppendUint32(c.key[:c.prefix], ordinal), slice)
}

func (c *SealedCursor) lastOfKey() uint32  { return binary.BigEndian.Uint32(c.it.Key()[c.prefix:]) }
func (c *SealedCursor) sliceOfKey() uint16 { return binary.BigEndian.Uint16(c.it.Key()[c.prefix+4:]) }

// addCell opens a cell, of whose row it takes a copy.
func (c *SealedCursor) addCell(row []byte) error {
	n := len(c.cells)
	c.cells = slices.Grow(c.cells, 1)[:n+1]
	if c.cells[n] == nil { // else the memory of one used before
		c.cells[n] = c.scratch.newCell()
	}
	s := c.cells[n]
	s.row, s.next, s.upcoming = append(s.row[:0], row...), 0, 0
	err := c.scratch.enter(s).Open(s.row, column.Limits{})
	if err != nil {
		c.cells = c.cells[:n]
	}
	return err
}

// Values decodes the floats of an entry into dst, which is as long.
func (c *SealedCursor) Values(dst []float64, e *SealedEntry) error {
	return c.PartOf(dst, e, column.Part{})
}

// PartOf is Values where only a part of them is wanted: the others get any contents.
func (c *SealedCursor) PartOf(dst []float64, e *SealedEntry, part column.Part) error {
	return c.scratch.enter(c.cells[e.cell]).PartOf(dst, int(e.entry), part)
}

// Sieved reports whether a sieve has left out some of the values decoded last.
func (c *SealedCursor) Sieved() bool { return c.scratch.cell.Sieved() }

// Total returns the total of the values decoded last, which are sums (Facts).
func (c *SealedCursor) Total() column.Total { return c.scratch.cell.Total() }

// Facts returns what is known of the values decoded last.
func (c *SealedCursor) Facts() column.Facts { return c.scratch.cell.Facts() }

// Starts decodes the start timestamps of an entry into dst, which is as long.
func (c *SealedCursor) Starts(dst []int64, e *SealedEntry) error {
	return c.scratch.enter(c.cells[e.cell]).Starts(dst, c.Timestamps(e), int(e.entry))
}

// Timestamps returns those of an entry. They are valid until the next use of the scratch, and must not be changed.
func (c *SealedCursor) Timestamps(e *SealedEntry) []int64 {
	if e.All != nil {
		return e.All
	}
	c.scratch.spelled = e.AppendTo(c.scratch.spelled[:0])
	return c.scratch.spelled
}

// Info returns what the column of an entry says about itself.
func (c *SealedCursor) Info(e *SealedEntry) (column.Info, error) {
	return c.scratch.enter(c.cells[e.cell]).Info(int(e.entry))
}

// timesColumn returns a timestamp column.
func (c *SealedCursor) timesColumn(number uint32) (*timesColumn, error) {
	if known := c.table.column(number); known != nil {
		return known, nil
	}
	s := c.scratch
	key := timesKey{c.id, number}
	if known := s.times[key]; known != nil {
		return known, nil
	}
	if err := c.badTimes[number]; err != nil {
		return nil, err
	}
	times, err := c.decodeTimes(number)
	if IsDamage(err) {
		if c.badTimes == nil {
			c.badTimes = map[uint32]error{}
		}
		err = &PartialError{err}
		c.badTimes[number] = err
	}
	if err != nil {
		return nil, err
	}
	made := &timesColumn{Times: times}
	if kept := c.table.put(number, made); kept != nil {
		return kept, nil
	}
	if s.times == nil || s.held > cmp.Or(s.TimesBytes, TimesBytesMax) {
		s.times, s.held = map[timesKey]*timesColumn{}, 0
	}
	s.held += 8*len(times.All) + scratchColumnBytes
	s.times[key] = made
	return made, nil
}

// decodeTimes reads a timestamp column from the store. It leaves out evenly spaced timestamps for which the cache has no room.
func (c *SealedCursor) decodeTimes(number uint32) (Times, error) {
	row, err := c.times.get(c.reader, number)
	if err != nil {
		return Times{}, fmt.Errorf("read timestamp column %d: %w", number, missing(err))
	}
	n, err := column.TimesLen(row, column.SamplesMax)
	if err != nil {
		return Times{}, err
	}
	s := c.scratch
	s.spelled = slices.Grow(s.spelled[:0], n)[:n]
	if err := s.decoder.Times(s.spelled, row, 0); err != nil {
		return Times{}, err
	}
	times := newTimes(s.spelled)
	width := c.reader.generation.Flushes[0].Sealed.Slices.Width
	isSteady := n == column.SamplesMax || int64(n+1)*times.Rhythm.Every >= width
	short, steady := s.Shared.room()
	if fits := short || steady && isSteady; fits || !times.Rhythm.Exact() {
		times.All = slices.Clip(slices.Clone(times.All))
	} else {
		times.All = nil
	}
	return times, nil
}
