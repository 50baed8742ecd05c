package wal

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/varve-db/varve/internal/fields"
)

// A body in planes has the bytes of its floats' values sorted by their role, because each role
// has its own statistics:
//
//	sizes   6 uvarints: the bytes of each plane
//	rest    the body without the values of its floats
//	planes  their bytes, each plane in the order of the body
const (
	planeIntegerHigh   = iota // the last byte of an integer
	planeIntegerLow           // the first, if it has several
	planeIntegerMiddle        // the others
	planeFloatHigh            // the last byte of a float: sign and exponent
	planeFloatSecond          // the one before
	planeFloatLow             // the others
	planeCount

	// planeFloatsMin is from how many floats on planes save more than their frames take.
	planeFloatsMin = 256
)

// planesByClass has the plane of each byte of a value.
var planesByClass = func() (planes [len(valueClasses)][]uint8) {
	for width := 1; width <= 8; width++ {
		float := slices.Repeat([]uint8{planeFloatLow}, width)
		float[max(width-2, 0)] = planeFloatSecond
		float[width-1] = planeFloatHigh
		planes[width] = float
	}
	for width := 1; classInteger+width < classStale; width++ {
		integer := slices.Repeat([]uint8{planeIntegerMiddle}, width)
		integer[0] = planeIntegerLow
		integer[width-1] = planeIntegerHigh
		planes[classInteger+width] = integer
	}
	return planes
}()

// skipToFloats skips the registrations of a body, and returns the number of floats.
func skipToFloats(r *fields.Reader) int {
	r.Uvarint()
	r.Take(r.Uvarint())
	return r.Count(1)
}

// skipToValue skips what precedes the value of a float, and returns the planes of its bytes.
func skipToValue(r *fields.Reader) []uint8 {
	h := r.Byte()
	if h&sampleNextRef == 0 {
		r.Uvarint()
	}
	if h&sampleSameTime == 0 {
		r.Uvarint()
	}
	if h&sampleStart != 0 {
		r.Uvarint()
	}
	return planesByClass[h>>classShift]
}

// planes is a body in planes.
type planes struct {
	head   []byte // sizes and rest
	values [planeCount][]byte
}

// split fills p from a body that Append made. It returns false if that has too few floats.
func (p *planes) split(body []byte) bool {
	r := fields.New(body)
	floats := skipToFloats(&r)
	if floats < planeFloatsMin {
		return false
	}
	// Each plane has room for its most bytes, and for a whole word behind them.
	for i, most := range [planeCount]int{1, 1, 5, 1, 1, 6} {
		p.values[i] = slices.Grow(p.values[i][:0], most*floats+8)
	}
	p.head = append(slices.Grow(p.head[:0], len(body)+planeSizesMax), body[:r.At()]...)
	rest := p.splitFloats(slices.Grow(body[r.At():], 8), floats)
	sizes := make([]byte, 0, planeSizesMax)
	for _, plane := range p.values {
		sizes = binary.AppendUvarint(sizes, uint64(len(plane)))
	}
	p.head = slices.Insert(append(p.head, rest...), 0, sizes...)
	return true
}

// splitFloats takes n floats from src, which has the capacity for a word behind its end. It returns the rest.
func (p *planes) splitFloats(src []byte, n int) []byte {
	head, at := p.head, 0
	for range n {
		h, from := src[at], at
		at++
		present := ^h&(sampleNextRef|sampleSameTime) | h&sampleStart
		for varints := bits.OnesCount8(present); varints > 0; at++ {
			if src[at] < 0x80 {
				varints--
			}
		}
		if at-from <= 8 {
			head = appendLow(head, binary.LittleEndian.Uint64(src[from:from+8]), at-from)
		} else {
			head = append(head, src[from:at]...)
		}
		class, raw := h>>classShift, binary.LittleEndian.Uint64(src[at:at+8])
		width := int(valueClasses[class].width)
		at += width
		switch v := &p.values; {
		case width == 0:
		case class > classInteger:
			v[planeIntegerHigh] = append(v[planeIntegerHigh], src[at-1])
			if width > 1 {
				v[planeIntegerLow] = append(v[planeIntegerLow], byte(raw))
				v[planeIntegerMiddle] = appendLow(v[planeIntegerMiddle], raw>>8, width-2)
			}
		default:
			v[planeFloatHigh] = append(v[planeFloatHigh], src[at-1])
			if width > 1 {
				v[planeFloatSecond] = append(v[planeFloatSecond], src[at-2])
				v[planeFloatLow] = appendLow(v[planeFloatLow], raw, width-2)
			}
		}
	}
	p.head = head
	return src[at:]
}

// appendLow appends the n low bytes of a word. Dst has the capacity for all eight.
func appendLow(dst []byte, word uint64, n int) []byte {
	binary.LittleEndian.PutUint64(dst[len(dst):len(dst)+8], word)
	return dst[:len(dst)+n]
}

// joinPlanes appends the body that src has in planes to dst.
func joinPlanes(dst, src []byte) (_ []byte, ok bool) {
	var sizes [planeCount]uint64
	var values [planeCount][]byte
	r := fields.New(src)
	for i := range sizes {
		sizes[i] = r.Uvarint()
	}
	rest := r.Rest()
	for i, size := range slices.Backward(sizes[:]) {
		if r.Bad() || size > uint64(len(rest)) {
			return dst, false
		}
		at := len(rest) - int(size)
		rest, values[i] = rest[:at], rest[at:]
	}
	r = fields.New(rest)
	copied := 0
	for range skipToFloats(&r) {
		roles := skipToValue(&r)
		dst, copied = append(dst, rest[copied:r.At()]...), r.At()
		for _, role := range roles {
			if len(values[role]) == 0 {
				return dst, false
			}
			dst, values[role] = append(dst, values[role][0]), values[role][1:]
		}
	}
	used := !slices.ContainsFunc(values[:], func(left []byte) bool { return len(left) > 0 })
	return append(dst, rest[copied:]...), used && !r.Bad()
}
