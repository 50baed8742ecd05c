package column

import "encoding/binary"

// CellCopier takes entries of a cell to a CellWriter, without decoding them where it can. Its zero
// value is ready for Open.
type CellCopier struct {
	CellReader
	places []int // by entry: its number in the writer if it was copied as bytes, else -1
	values [SamplesMax]float64
	starts [SamplesMax]int64
}

// Open makes c read the cell src. It checks the checksum, because the copy gets a new one.
func (c *CellCopier) Open(src []byte) error {
	if err := c.CellReader.Open(src, Limits{}); err != nil {
		return err
	}
	c.places = c.places[:0]
	for range c.entries {
		c.places = append(c.places, -1)
	}
	return c.Verify()
}

// Copy adds the bytes of entry i to w, under another number and another place of the same
// timestamps. It adds nothing and returns false if the entry builds on one that was not copied,
// or if Add would refuse it. The caller then adds what Decode returns.
func (c *CellCopier) Copy(w *CellWriter, i int, series uint32, times Slice) bool {
	if w.entries == EntriesMax || w.entries > 0 && series < w.series || int(times.Length) != c.length(i) {
		return false
	}
	before := len(w.bodies)
	if c.HasStarts(i) && !c.copyStarts(w, i) || !c.copyValues(w, i) {
		w.bodies = w.bodies[:before]
		return false
	}
	slice := w.sliceNumber(times)
	tag := w.step(series, slice)
	if c.HasStarts(i) {
		w.heads[tag] |= tagStarts
	}
	w.heads = binary.AppendUvarint(w.heads, uint64(len(w.bodies)-before))
	w.written = append(w.written, written{})
	w.series = series
	w.current = slice
	c.places[i] = w.entries
	w.entries++
	return true
}

func (c *CellCopier) copyStarts(w *CellWriter, i int) (ok bool) {
	at := c.startsAt(i)
	from := at.off
	refers := at.u8() == startsRef
	w.scratch, ok = c.appendRebased(w.scratch[:0], from, &at, reference{refers, i, w.entries})
	w.bodies = append(binary.AppendUvarint(w.bodies, uint64(len(w.scratch))), w.scratch...)
	return ok
}

func (c *CellCopier) copyValues(w *CellWriter, i int) (ok bool) {
	at := c.cursorAt(i)
	from := at.off
	kind := at.head(c.length(i))
	w.bodies, ok = c.appendRebased(w.bodies, from, &at, reference{kind == kindRef || kind == kindBucketDiff, i, w.entries})
	return ok
}

// reference says whether a column refers to an earlier one, and the numbers of its own entry.
type reference struct {
	present        bool
	entry, written int
}

// appendRebased appends the column that begins at from. The cursor stands at its reference, if it has one.
func (c *CellCopier) appendRebased(dst []byte, from int, at *cursor, r reference) (_ []byte, ok bool) {
	if at.err != nil {
		return dst, false
	}
	if r.present {
		dst = append(dst, at.src[from:at.off]...)
		base := c.places[c.back(at, r.entry)]
		if at.err != nil || base < 0 {
			return dst, false
		}
		dst = binary.AppendUvarint(dst, uint64(r.written-base))
		from = at.off
	}
	return append(dst, at.src[from:]...), true
}

// Decode returns entry i, whose timestamps are times. Its values and starts are valid until the next call.
func (c *CellCopier) Decode(i int, times []int64) (Entry, error) {
	e := Entry{
		Series: c.Series(i), Times: c.Times(i), Timestamps: times, Values: c.values[:c.length(i)],
		Bucket: c.isBucketDiff(i) || i+1 < c.Len() && c.isBucketDiff(i+1),
	}
	if err := c.Values(e.Values, i); err != nil || !c.HasStarts(i) {
		return e, err
	}
	e.Starts = c.starts[:c.length(i)]
	return e, c.Starts(e.Starts, times, i)
}

func (c *CellCopier) isBucketDiff(i int) bool {
	_, kind, _ := c.column(i)
	return kind == kindBucketDiff
}
