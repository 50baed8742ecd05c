package chunks

import (
	"encoding/binary"
	"math/bits"

	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

// StartEncoder encodes floats that share a start timestamp. It gives the same chunks as Encode, several
// times as fast. xor2.go draws their bytes. The zero value is ready.
type StartEncoder struct {
	data []byte
	word uint64 // has the bits that data lacks, from the highest on
	used uint   // bits of word, below 64

	last              uint64 // the last value that was no stale marker
	leading, trailing uint   // zero bits around the window
}

// noWindow is the leading zeros before a chunk's first XOR. No XOR fits that window.
const noWindow = 255

// Encode appends the chunks of ascending samples to list. Start is not 0. Their bytes are valid until the next call.
func (e *StartEncoder) Encode(list []Chunk, times []int64, values []float64, start int64) []Chunk {
	e.data = e.data[:0]
	for from := 0; from < len(times); from += chunkSamplesMax {
		to, at := min(from+chunkSamplesMax, len(times)), len(e.data)
		e.putChunk(times[from:to], values[from:to], start)
		list = append(list, Chunk{
			Encoding: Encoding(chunkenc.EncXOR2), Count: to - from, MinTime: times[from], MaxTime: times[to-1], Data: e.data[at:],
		})
	}
	return list
}

func (e *StartEncoder) putChunk(times []int64, values []float64, start int64) {
	const oneStart = 0x80
	data := append(binary.BigEndian.AppendUint16(e.data, uint16(len(times))), oneStart)
	data = binary.BigEndian.AppendUint64(binary.AppendVarint(data, times[0]), bitsOf(values[0]))
	*e = StartEncoder{data: binary.AppendVarint(data, times[0]-start), leading: noWindow}
	if len(times) == 1 {
		return
	}
	if !value.IsStaleNaN(values[0]) {
		e.last = bitsOf(values[0])
	}
	delta := times[1] - times[0]
	e.data = binary.AppendUvarint(e.data, uint64(delta))
	e.putValue(bitsOf(values[1]))
	for i := 2; i < len(times); i++ {
		switch v, change := bitsOf(values[i]), times[i]-times[i-1]-delta; {
		case change != 0:
			delta += change
			e.putIntervalChange(change)
			e.putValue(v)
		case v == e.last:
			e.put(0, 1)
		case v == value.StaleNaN:
			e.put(0b11111, 5)
		default:
			e.putXOR(v, 0b100, 3, 0b101)
		}
	}
	end := len(e.data) + int(e.used+7)/8
	e.data = binary.BigEndian.AppendUint64(e.data, e.word)[:end]
}

func (e *StartEncoder) putIntervalChange(change int64) {
	switch {
	case change >= -1<<12 && change < 1<<12:
		e.put(0b110<<13|uint64(change)&(1<<13-1), 3+13)
	case change >= -1<<19 && change < 1<<19:
		e.put(0b1110<<20|uint64(change)&(1<<20-1), 4+20)
	default:
		e.put(0b11110, 5)
		e.put(uint64(change), 64)
	}
}

// putValue writes a value that follows the bits of a timestamp.
func (e *StartEncoder) putValue(v uint64) {
	switch v {
	case e.last:
		e.put(0, 1)
	case value.StaleNaN:
		e.put(0b111, 3)
	default:
		e.putXOR(v, 0b10, 2, 0b110)
	}
}

// putXOR writes a changed value behind the code that keeps the window, or behind the three bits that replace it.
func (e *StartEncoder) putXOR(v, keep uint64, keepBits uint, replace uint64) {
	const replaceBits = 3 + 5 + 6
	x := v ^ e.last
	e.last = v
	leading, trailing := uint(bits.LeadingZeros64(x|1<<32)), uint(bits.TrailingZeros64(x))
	fits := leading >= e.leading && trailing >= e.trailing
	price := replaceBits - keepBits // of a new window
	if fits && leading+trailing <= e.leading+e.trailing+price {
		e.put(keep, keepBits)
		e.put(x>>(e.trailing%64), 64-e.leading-e.trailing)
		return
	}
	// A window that also covers the old one may spare the next replacement.
	unionLeading, unionTrailing := min(leading, e.leading), min(trailing, e.trailing)
	if e.leading != noWindow && leading+trailing-unionLeading-unionTrailing <= price/2 {
		leading, trailing = unionLeading, unionTrailing
	}
	e.leading, e.trailing = leading, trailing
	width := 64 - leading - trailing
	e.put(replace<<11|uint64(leading<<6|width%64), replaceBits)
	e.put(x>>(trailing%64), width)
}

// put writes v, which has n bits, from 1 to 64.
func (e *StartEncoder) put(v uint64, n uint) {
	e.word |= v << (-n % 64) >> (e.used % 64)
	e.used += n
	if e.used >= 64 {
		e.data = binary.BigEndian.AppendUint64(e.data, e.word)
		e.used -= 64
		e.word = v << (64 - e.used)
	}
}
