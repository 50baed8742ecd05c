package column

import (
	"encoding/binary"
	"math"
	"slices"
	"sort"
)

// CellReader decodes a cell. Its zero value is ready for Open and may be opened
// again. It keeps a Decoder and up to 448 KiB for buckets.
type CellReader struct {
	decoder Decoder
	src     []byte // without the checksum
	whole   []byte
	slices  []Slice
	entries []cellEntry
	bodies  int // where they begin in src

	below knownBuckets
}

type cellEntry struct {
	series     uint32
	slice      uint32
	start, end uint32 // of the body, among the bodies
	starts     bool
}

// Open makes r read the cell src, which must not change while r is used. The
// checksum is not looked at: see Verify.
func (r *CellReader) Open(src []byte, limits Limits) error {
	most := limits.Entries
	if most <= 0 || most > EntriesMax {
		most = EntriesMax
	}
	r.slices, r.entries = r.slices[:0], r.entries[:0]
	r.below.forget()
	r.whole, r.src = src, nil
	if len(src) < checksumSize || uint64(len(src)) > math.MaxUint32 {
		return &CorruptError{What: "size of a cell"}
	}
	c := cursor{src: src[:len(src)-checksumSize]}
	r.head(&c, most)
	if c.err != nil {
		r.slices, r.entries = r.slices[:0], r.entries[:0]
		return c.result()
	}
	r.src = c.src
	return nil
}

func (r *CellReader) head(c *cursor, most int) {
	if v := c.u8(); c.err == nil && v != cellVersion {
		c.off--
		c.fail("unknown version of a cell")
	}
	// An entry takes at least three bytes, a slice three.
	most = min(most, len(c.src)/3)
	entries := c.count(most, "too many entries in a cell")
	count := c.count(entries, "more slices than entries")
	r.slices = slices.Grow(r.slices, count)[:count]
	for i := 0; i < count; i++ {
		if i += plainSlices(c, r.slices[i:]); i == count {
			break
		}
		column, offset := c.u32(), c.u32()
		length := c.count(SamplesMax, "too many samples in a slice")
		if length == 0 {
			c.fail("empty slice")
		}
		if c.err != nil {
			return
		}
		r.slices[i] = Slice{column, offset, uint32(length)}
	}
	before := cellEntry{series: c.u32()}
	r.entries = slices.Grow(r.entries, entries)[:entries]
	for i := 0; i < entries; i++ {
		if i += r.plainHeads(c, r.entries[i:], before); i == entries {
			break
		}
		if i > 0 {
			before = r.entries[i-1]
		}
		next := r.entryHead(c, before)
		if next.start = before.end; uint64(next.start)+uint64(next.end) > uint64(len(c.src)) {
			c.fail("entries are longer than the cell")
		}
		if c.err != nil {
			return
		}
		next.end += next.start
		r.entries[i], before = next, next
	}
	r.bodies = c.off
	if entries > 0 {
		c.take(int(r.entries[entries-1].end))
	}
	if c.err == nil {
		c.end()
	}
}

// plainSlices reads slices up to the first one that has a number of more than two
// bytes, or something wrong, and returns how many it has read.
func plainSlices(c *cursor, into []Slice) int {
	src, off := c.src, c.off
	for i := range into {
		if off+8 > len(src) {
			c.off = off
			return i
		}
		next := binary.LittleEndian.Uint64(src[off:])
		column, n := shortUvarint(next)
		offset, m := shortUvarint(next >> (8 * n))
		length, k := shortUvarint(next >> (8 * (n + m)))
		if n == 0 || m == 0 || k == 0 || length == 0 || length > SamplesMax {
			c.off = off
			return i
		}
		s := &into[i]
		s.Column, s.Offset, s.Length = column, offset, length
		off += int(n + m + k)
	}
	c.off = off
	return len(into)
}

// shortUvarint returns the uvarint in the lowest bytes of w, and its size: 0 if that
// is more than two.
func shortUvarint(w uint64) (v uint32, size uint) {
	switch {
	case w&0x80 == 0:
		return uint32(w & 0x7f), 1
	case w&0x8000 == 0:
		return uint32(w&0x7f | w>>1&0x3f80), 2
	default:
		return 0, 0
	}
}

// plainHeads reads heads up to the first one that has a step or the number of a
// slice, which few have, or something wrong, and returns how many it has read.
func (r *CellReader) plainHeads(c *cursor, entries []cellEntry, before cellEntry) int {
	const plain = tagNext | tagNext<<tagSlice | tagStarts
	src, off, most := c.src, c.off, uint32(len(r.slices))
	series, slice, start := before.series, before.slice, before.end
	for i := range entries {
		if off+2 >= len(src) || src[off]&^plain != 0 {
			c.off = off
			return i
		}
		tag, size, length := src[off], uint32(src[off+1]), 2
		if size >= 0x80 {
			size, length = size&0x7f|uint32(src[off+2])<<7, 3
		}
		nextSeries, nextSlice := series+uint32(tag&tagNext), slice+uint32(tag>>tagSlice&tagNext)
		if src[off+length-1] >= 0x80 || nextSeries < series || nextSlice >= most || uint64(start)+uint64(size) > uint64(len(src)) {
			c.off = off
			return i
		}
		// Field by field: a whole entry would be put together in memory first, and
		// reading that back has to wait for it.
		e := &entries[i]
		e.series, e.slice, e.start, e.end, e.starts = nextSeries, nextSlice, start, start+size, tag&tagStarts != 0
		series, slice, start = nextSeries, nextSlice, start+size
		off += length
	}
	c.off = off
	return len(entries)
}

// entryHead reads the head of an entry; end is its size.
func (r *CellReader) entryHead(c *cursor, before cellEntry) cellEntry {
	entry := before
	tag := c.u8()
	switch tag & tagMask {
	case tagSame:
	case tagNext:
		entry.series++
	case tagOther:
		step := c.u32()
		if step > math.MaxUint32-2 {
			c.fail("series number overflows")
		}
		entry.series += step + 2
	default:
		c.fail("unknown tag of an entry")
	}
	switch tag >> tagSlice & tagMask {
	case tagSame:
	case tagNext:
		entry.slice++
	case tagOther:
		entry.slice = uint32(c.count(len(r.slices)-1, "number of a slice"))
	default:
		c.fail("unknown tag of an entry")
	}
	switch {
	case tag&tagReserved != 0:
		c.fail("reserved bit of an entry is set")
	case entry.series < before.series:
		c.fail("series number overflows")
	case int(entry.slice) >= len(r.slices):
		c.fail("number of a slice")
	}
	entry.starts = tag&tagStarts != 0
	entry.end = uint32(c.count(len(c.src), "size of an entry"))
	return entry
}

// Verify returns an error if the cell is not as it was written.
func (r *CellReader) Verify() error { return verify(r.whole) }

// Len returns the number of entries.
func (r *CellReader) Len() int { return len(r.entries) }

// Series returns the series of entry i.
func (r *CellReader) Series(i int) uint32 { return r.entries[i].series }

// Times returns which timestamps entry i has; its Length is the entry's number
// of samples.
func (r *CellReader) Times(i int) Slice { return r.slices[r.entries[i].slice] }

// HasStarts reports whether a start timestamp of entry i is known.
func (r *CellReader) HasStarts(i int) bool { return r.entries[i].starts }

// Find returns the range of the entries of a series; it is empty if there are
// none.
func (r *CellReader) Find(series uint32) (first, end int) {
	first = sort.Search(len(r.entries), func(i int) bool { return r.entries[i].series >= series })
	for end = first; end < len(r.entries) && r.entries[end].series == series; end++ {
	}
	return first, end
}

// length returns the number of samples of entry i.
func (r *CellReader) length(i int) int { return int(r.Times(i).Length) }

// cursorAt returns a cursor at the column of values of entry i.
func (r *CellReader) cursorAt(i int) (c cursor) {
	r.moveTo(&c, i)
	return c
}

// moveTo is cursorAt in place. That is faster, because a copy of a new cursor waits for the stores of its fields.
func (r *CellReader) moveTo(c *cursor, i int) {
	entry := &r.entries[i]
	c.src, c.off = r.src[:r.bodies+int(entry.end)], r.bodies+int(entry.start)
	c.err, c.flags, c.summarized = nil, 0, 0
	if entry.starts {
		c.take(c.count(len(c.src), "starts end early"))
	}
}

// back reads how far back the entry lies that entry i refers to, and returns
// its number. It must have as many samples.
func (r *CellReader) back(c *cursor, i int) int {
	back := c.count(i, "reference to before the cell")
	if c.err == nil && (back == 0 || r.length(i-back) != r.length(i)) {
		c.fail("reference to an entry that does not fit")
	}
	if c.err != nil {
		return 0
	}
	return i - back
}

// column returns the cursor behind the head of entry i, following a reference,
// its kind, and the entry whose column it is.
func (r *CellReader) column(i int) (c cursor, kind byte, at int) {
	c = r.cursorAt(i)
	kind = c.head(r.length(i))
	if kind != kindRef {
		return c, kind, i
	}
	at = r.back(&c, i)
	c.end()
	if c.err != nil {
		return c, kind, i
	}
	c = r.cursorAt(at)
	if kind = c.head(r.length(at)); kind == kindRef {
		c.fail("reference to a reference")
	}
	return c, kind, at
}

// Values decodes entry i into dst, which must have room for its samples.
func (r *CellReader) Values(dst []float64, i int) error { return r.PartOf(dst, i, Part{}) }

// PartOf is Values where only a part of them is wanted.
func (r *CellReader) PartOf(dst []float64, i int, part Part) error {
	dst = dst[:r.length(i)]
	c, kind, at := r.column(i)
	d := &r.decoder
	d.left, d.summed, d.sums = false, false, Sieve{}
	if part.Sieve.Sums {
		d.sums, part.Sieve = part.Sieve, Sieve{}
	}
	d.part = part
	if kind == kindBucketDiff && c.err == nil {
		if err := r.bucket(dst, c, at); err != nil {
			return err
		}
	} else {
		d.body(&c, kind, dst)
		if c.end(); c.err != nil {
			return c.result()
		}
	}
	if d.sums.Sums && !d.summed {
		d.sumValues(dst)
	}
	return nil
}

// Sieved reports whether the sieve has left anything out of the entry decoded last.
func (r *CellReader) Sieved() bool { return r.decoder.left }

// Total is the Decoder's of the entry decoded last.
func (r *CellReader) Total() Total { return r.decoder.Total() }

// Facts is the Decoder's of the entry decoded last.
func (r *CellReader) Facts() Facts { return r.decoder.Facts() }

// Info returns what entry i says about itself.
func (r *CellReader) Info(i int) (Info, error) {
	c, _, at := r.column(i)
	if c.err != nil {
		return Info{}, c.result()
	}
	c = r.cursorAt(at)
	info := c.info(r.length(at))
	return info, c.result()
}

// Starts decodes the start timestamps of entry i, whose timestamps are times,
// into dst; both are as long as the entry. Without starts all are 0.
func (r *CellReader) Starts(dst, times []int64, i int) error {
	dst = dst[:r.length(i)]
	if !r.entries[i].starts {
		clear(dst)
		return nil
	}
	c := r.startsAt(i)
	if c.err == nil && c.off < len(c.src) && c.src[c.off] == startsRef {
		c.off++
		at := r.back(&c, i)
		c.end()
		if c.err == nil && !r.entries[at].starts {
			c.fail("reference to an entry without starts")
		}
		if c.err != nil {
			return c.result()
		}
		c = r.startsAt(at)
	}
	if c.err == nil {
		r.decoder.starts(&c, dst, times)
		c.end()
	}
	return c.result()
}

// startsAt returns a cursor over the starts of entry i.
func (r *CellReader) startsAt(i int) cursor {
	entry := &r.entries[i]
	c := cursor{src: r.src[:r.bodies+int(entry.end)], off: r.bodies + int(entry.start)}
	size := c.count(len(c.src)-c.off, "starts end early")
	if size > len(c.src)-c.off {
		c.fail("starts end early")
	}
	if c.err == nil {
		c.src = c.src[:c.off+size]
	}
	return c
}
