package chunks

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/chunks/column"
)

// Flushed floats with start timestamps have Prometheus's encoding XOR2. Nearly always the samples of a chunk share
// one start. This file decodes such chunks into columns, and Prometheus's iterator decodes the others.
//
//	u16       number of samples
//	u8        xor2OneStart
//	varint    first timestamp
//	u64       first value
//	varint    first timestamp less the start
//	[uvarint] second timestamp less the first; then bits, the highest first: a value, and the further samples
//
//	sample  0 repeats interval and value | 100 XOR | 101 window XOR | 11111 stale marker |
//	        110, 1110 or 11110, then a delta of delta of 13, 20 or 64 bits, then a value
//	value   0 repeats | 10 XOR | 110 window XOR | 111 stale marker
//	window  5 bits: leading zeros of each XOR from here on; 6 bits: its width, 0 for 64
const (
	xor2OneStart   = 0x80
	xor2HeadBytes  = 3
	xor2ReachBytes = 32 // from a sample's first byte to the end of its last load
)

var errXOR2 = errors.New("bad or missing bits")

// hasOneStart reports whether this file decodes the chunk.
func (c *Chunk) hasOneStart() bool {
	return c.Encoding == Encoding(chunkenc.EncXOR2) && len(c.Data) > xor2HeadBytes && c.Data[xor2HeadBytes-1] == xor2OneStart
}

// firstOfXOR2 returns the first sample of a chunk with one start, and the bytes behind it.
func firstOfXOR2(data []byte) (first Sample, rest []byte, ok bool) {
	rest = data[xor2HeadBytes:]
	t, n := binary.Varint(rest)
	if n <= 0 || len(rest) < n+8 {
		return Sample{}, nil, false
	}
	age, m := binary.Varint(rest[n+8:])
	if m <= 0 {
		return Sample{}, nil, false
	}
	return Sample{Time: t, Start: t - age, Bits: binary.BigEndian.Uint64(rest[n:])}, rest[n+8+m:], true
}

// decodeXOR2 fills times and values from a chunk with one start. It returns false for damage.
func decodeXOR2(times []int64, values []float64, data []byte) bool {
	first, rest, ok := firstOfXOR2(data)
	if !ok || len(times) == 0 || int(binary.BigEndian.Uint16(data)) != len(times) {
		return false
	}
	times[0], values[0] = first.Time, floatOf(first.Bits)
	if len(times) == 1 {
		return true
	}
	delta, n := binary.Uvarint(rest)
	if n <= 0 {
		return false
	}
	rest = rest[n:]
	r := xor2Reader{
		src: slices.Grow(rest, xor2ReachBytes)[:len(rest)+xor2ReachBytes],
		end: 8 * uint(len(rest)), delta: int64(delta), width: 64,
	}
	if first.Bits != value.StaleNaN {
		r.bits = first.Bits
	}
	times[1], values[1] = first.Time+r.delta, floatOf(r.value())
	for i := 2; i < len(times); {
		if r.at >= r.end {
			return false
		}
		n := r.steadyValues(values[i:])
		if n == 0 {
			values[i] = floatOf(r.otherSample())
			n = 1
		}
		column.Rhythm{First: times[i-1] + r.delta, Every: r.delta}.Fill(times[i : i+n])
		i += n
	}
	return r.at <= r.end
}

// xor2Reader reads the bits of a chunk.
type xor2Reader struct {
	src          []byte // with xor2ReachBytes of any contents behind the end
	at, end      uint   // in bits; damage sets end to 0
	delta        int64
	bits         uint64 // of the last value that was no stale marker
	width, shift uint   // of XORs
}

// steadyValues decodes the samples that keep the interval and the window, and returns their number.
func (r *xor2Reader) steadyValues(values []float64) (n int) {
	src, at, bits := r.src, r.at, r.bits
	scale := uint64(1) << (r.shift % 64) // A product is cheaper than a shift.
	for ; n < len(values) && at < r.end; n++ {
		word := binary.BigEndian.Uint64(src[at/8:at/8+8:at/8+8]) << (at % 8) // at least 57 bits
		if word>>61 > 0b100 {
			break
		}
		if word>>61 == 0b100 {
			word <<= 3
			if r.width > 57-3 {
				word = wordAt(src, at+3)
			}
			bits ^= word >> (-r.width % 64) * scale
			at += 2 + r.width
		}
		at++
		values[n] = math.Float64frombits(bits)
	}
	r.at, r.bits = at, bits
	return n
}

// otherSample decodes a sample at which steadyValues has stopped.
func (r *xor2Reader) otherSample() uint64 {
	switch word := wordAt(r.src, r.at); {
	case word>>61 == 0b101:
		r.at += 3
		r.readWindow()
		return r.readXOR()
	case word>>61 == 0b110:
		r.delta += int64(word<<3) >> (64 - 13)
		r.at += 3 + 13
	case word>>60 == 0b1110:
		r.delta += int64(word<<4) >> (64 - 20)
		r.at += 4 + 20
	case word>>59 == 0b11110:
		r.delta += int64(wordAt(r.src, r.at+5))
		r.at += 5 + 64
	default:
		r.at += 5
		return value.StaleNaN
	}
	return r.value()
}

func (r *xor2Reader) value() uint64 {
	switch control := wordAt(r.src, r.at) >> 61; {
	case control < 0b100:
		r.at++
		return r.bits
	case control < 0b110:
		r.at += 2
	case control == 0b110:
		r.at += 3
		r.readWindow()
	default:
		r.at += 3
		return value.StaleNaN
	}
	return r.readXOR()
}

func (r *xor2Reader) readWindow() {
	word := wordAt(r.src, r.at)
	r.at += 5 + 6
	leading := uint(word >> 59)
	r.width = uint(word>>53-1)%64 + 1
	r.shift = 64 - leading - r.width
	if leading+r.width > 64 {
		r.end = 0
	}
}

func (r *xor2Reader) readXOR() uint64 {
	r.bits ^= wordAt(r.src, r.at) >> (-r.width % 64) << (r.shift % 64)
	r.at += r.width
	return r.bits
}

// wordAt returns the 64 bits from a bit on.
func wordAt(src []byte, bit uint) uint64 {
	b := src[bit/8 : bit/8+9 : bit/8+9]
	return binary.BigEndian.Uint64(b)<<(bit%8) | uint64(b[8])<<(bit%8)>>8
}
