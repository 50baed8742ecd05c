package exec

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/varve-db/varve/internal/fields"
)

// On the wire a row has all steps of the grid. Each float is XORed with the one before, the first with Absent.
// A byte 1nnnnnnn stands for n+1 zeros. A byte 00lllttt says that l leading and t trailing bytes are zero; the
// others follow, lowest first. So the steps outside a row's stretch take a byte for 128, and neither side spells them out.
const (
	repeatFlag = 0x80
	repeatMax  = 128
)

// rowLayout says which floats a row has: one column after another, and then perhaps a number. In a
// Row each column has the same stretch.
type rowLayout struct {
	steps   int
	blanks  []float64 // of each column: its value outside the stretch
	counted bool      // a number follows the columns
}

// plainLayout returns the layout of the rows of series.
func plainLayout(steps int) rowLayout { return rowLayout{steps: steps, blanks: []float64{Absent}} }

// takesHistogram reports whether a row may have a histogram at a step. Of partials only sums may, in their first column.
func (l rowLayout) takesHistogram(row *Row, step int) bool {
	if !l.counted {
		return true
	}
	isSum := len(l.blanks) > 1
	return isSum && step >= row.First && step < row.First+len(row.Floats)/len(l.blanks)
}

// append appends the floats of a row.
func (l rowLayout) append(dst []byte, row *Row) []byte {
	w, values := floatWriter{out: dst, before: absentBits}, row.Floats
	n := len(values)
	if l.counted {
		n = (n - 1) / len(l.blanks)
	}
	for k := range l.blanks {
		w.repeat(l.blanks[k], row.First)
		w.write(values[:n])
		w.repeat(l.blanks[k], l.steps-row.First-n)
		values = values[n:]
	}
	w.write(values)
	return w.out
}

// read reads the floats of a row into the worker's memory.
func (l rowLayout) read(from *fields.Reader, w *Worker) Row {
	r := floatReader{from: from, value: absentBits}
	all := w.Floats(len(l.blanks)*l.steps + 1)
	var written [sumColumns + 1]stretch // a mean has one more
	var own stretch
	for k, blank := range l.blanks {
		written[k] = r.read(all[k*l.steps:][:l.steps], blank)
		own = own.hull(written[k])
	}
	row := Row{First: own.from, Floats: all[own.from:own.to]}
	if l.counted {
		row.Floats = all[:0]
		for k, blank := range l.blanks {
			column, s := all[k*l.steps:], written[k]
			if s.empty() {
				s = stretch{own.from, own.from}
			}
			fillWith(column[own.from:s.from], blank)
			fillWith(column[s.to:own.to], blank)
			row.Floats = append(row.Floats, column[own.from:own.to]...)
		}
		row.Floats = append(row.Floats, Absent)
		r.read(row.Floats[len(row.Floats)-1:], Absent)
	}
	if r.repeats > 0 {
		from.Fail()
	}
	return row
}

func fillWith(dst []float64, v float64) {
	for i := range dst {
		dst[i] = v
	}
}

// floatWriter writes the floats of one row.
type floatWriter struct {
	out     []byte
	before  uint64
	repeats int // of before
}

func (w *floatWriter) write(values []float64) {
	at := len(w.out)
	dst := slices.Grow(w.out, 9*len(values))[:at+9*len(values)]
	before, repeats := w.before, w.repeats
	for _, v := range values {
		diff := math.Float64bits(v) ^ before
		before ^= diff
		switch {
		case diff != 0:
			leading, trailing := bits.LeadingZeros64(diff)/8, bits.TrailingZeros64(diff)/8
			dst[at] = byte(leading<<3 | trailing)
			binary.LittleEndian.PutUint64(dst[at+1:], diff>>(8*trailing))
			at += 9 - leading - trailing
			repeats = 0
		case repeats%repeatMax == 0:
			dst[at] = repeatFlag
			at++
			repeats++
		default:
			dst[at-1]++
			repeats++
		}
	}
	*w = floatWriter{dst[:at], before, repeats}
}

// repeat writes v n times.
func (w *floatWriter) repeat(v float64, n int) {
	if n > 0 && math.Float64bits(v) != w.before {
		w.write([]float64{v})
		n--
	}
	for n > 0 {
		if w.repeats%repeatMax == 0 {
			w.out = append(w.out, repeatFlag-1)
		}
		more := min(n, repeatMax-w.repeats%repeatMax)
		w.out[len(w.out)-1] += byte(more)
		w.repeats += more
		n -= more
	}
}

// floatReader reads the floats of one row.
type floatReader struct {
	from    *fields.Reader
	value   uint64
	repeats int // how often value is still to come
}

// read reads len(dst) floats, and returns the stretch of dst that it has set. The floats outside are blank.
func (r *floatReader) read(dst []float64, blank float64) (own stretch) {
	blankBits := math.Float64bits(blank)
	for at := 0; at < len(dst); {
		if r.repeats == 0 && !r.next() {
			return stretch{}
		}
		n := min(r.repeats, len(dst)-at)
		r.repeats -= n
		if r.value == blankBits {
			at += n
			continue
		}
		if own.empty() {
			own = stretch{at, at}
		}
		fillWith(dst[own.to:at], blank)
		fillWith(dst[at:at+n], math.Float64frombits(r.value))
		at += n
		at += r.readChanges(dst[at:])
		own.to = at
	}
	if !own.empty() && math.Float64bits(dst[own.to-1]) == blankBits {
		own.to--
	}
	return own
}

// next reads one change, or one byte of repeats. It reports whether the frame is sound.
func (r *floatReader) next() bool {
	head := int(r.from.Byte())
	switch leading, trailing := head>>3, head&7; {
	case head >= repeatFlag:
		r.repeats = head - repeatFlag + 1
	case leading+trailing < 8:
		r.value ^= r.from.Low(8-leading-trailing) << (8 * trailing)
		r.repeats = 1
	default:
		r.from.Fail()
	}
	return !r.from.Bad()
}

// readChanges reads floats up to the next repeat, and returns how many. It goes without the
// fields.Reader, whose position would go through memory.
func (r *floatReader) readChanges(dst []float64) (n int) {
	rest, used, value := r.from.Rest(), 0, r.value
	for ; n < len(dst) && used+9 <= len(rest); n++ {
		head := uint(rest[used])
		zeros := head>>3 + head&7
		if zeros >= 8 {
			break
		}
		value ^= binary.LittleEndian.Uint64(rest[used+1:]) << (8 * zeros & 63) >> (head & 0x38)
		dst[n] = math.Float64frombits(value)
		used += 9 - int(zeros)
	}
	r.from.Take(uint64(used))
	r.value = value
	return n
}
