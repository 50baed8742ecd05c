package api

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// appendXOR appends the bytes that chunkenc.XORChunk makes of 1 to 65,535 samples. That encoder
// writes a bit or a byte at a time, and this one a word.
//
//	count        2 bytes, big-endian
//	sample 0     time as a varint, value in 8 bytes
//	sample 1     distance in time as a uvarint, value
//	all others   change of that distance, value
//
// A value is its XOR with the value before: the bit 0 if both are equal; 10 and the bits in the last
// window; or 11, a new window (5 bits of leading zeros, 6 bits of width) and the bits in it.
func appendXOR(dst []byte, times []int64, values []float64) []byte {
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(times)))
	dst = binary.AppendVarint(dst, times[0])
	dst = binary.BigEndian.AppendUint64(dst, math.Float64bits(values[0]))
	if len(times) == 1 {
		return dst
	}
	distance := times[1] - times[0]
	w := bitWriter{out: binary.AppendUvarint(dst, uint64(distance)), free: 64}
	var window uint64 // as a mask
	var trailing, width uint
	for i := 1; i < len(times); i++ {
		zeros := uint(0) // An unchanged distance is the bit 0, which goes with the value's first bits.
		if change := times[i] - times[i-1] - distance; change != 0 {
			w.writeChange(change)
			distance += change
		} else if i > 1 {
			zeros = 1
		}
		delta := math.Float64bits(values[i]) ^ math.Float64bits(values[i-1])
		switch {
		case delta == 0:
			w.write(0, zeros+1)
			continue
		case delta&^window == 0:
			w.write(0b10, zeros+2)
		default:
			leading := uint(min(bits.LeadingZeros64(delta), 31))
			trailing = uint(bits.TrailingZeros64(delta))
			width = 64 - leading - trailing
			window = (1<<width - 1) << trailing
			w.write(uint64(0b11<<11|leading<<6|width&63), zeros+13)
		}
		w.write(delta>>(trailing&63), width)
	}
	return w.finish()
}

// bitWriter appends bits, the highest first.
type bitWriter struct {
	out  []byte
	word uint64 // the bits that out lacks, at its top
	free uint   // bits of word, 1 to 64
}

// write appends the n bits of v, which has no others.
func (w *bitWriter) write(v uint64, n uint) {
	if n >= w.free {
		n -= w.free
		w.out = binary.BigEndian.AppendUint64(w.out, w.word|v>>n)
		w.word = 0
		w.free = 64
	}
	w.free -= n
	w.word |= v << w.free
}

// writeChange appends a change of the distance in time that is not 0.
func (w *bitWriter) writeChange(change int64) {
	switch {
	case -1<<13 < change && change <= 1<<13:
		w.write(0b10<<14|uint64(change)&(1<<14-1), 2+14)
	case -1<<16 < change && change <= 1<<16:
		w.write(0b110<<17|uint64(change)&(1<<17-1), 3+17)
	case -1<<19 < change && change <= 1<<19:
		w.write(0b1110<<20|uint64(change)&(1<<20-1), 4+20)
	default:
		w.write(0b1111, 4)
		w.write(uint64(change), 64)
	}
}

// finish fills the last byte with zeros, and returns all bytes.
func (w *bitWriter) finish() []byte {
	out := binary.BigEndian.AppendUint64(w.out, w.word)
	return out[:len(out)-int(w.free/8)]
}
