package chunks

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// PutFloats is PutFloat for samples behind a chunk's first. It stops before a sample that is not
// later than the last one, or that may not fit. It returns the number of samples, and their bytes.
func PutFloats(dst []byte, s *FloatState, times []int64, values []float64) (n, size int) {
	values = values[:len(times)]
	for n < len(times) && times[n] > s.Time && size+FloatBytesMax <= len(dst) {
		size += PutFloat((*[FloatBytesMax]byte)(dst[size:]), s, false, times[n], bitsOf(values[n]))
		n++
		steady, bytes := putSteady(dst[size:], s, times[n:], values[n:])
		n += steady
		size += bytes
	}
	return n, size
}

// putSteady is PutFloats for samples that keep the interval. Their timestamps take no bytes.
func putSteady(dst []byte, s *FloatState, times []int64, values []float64) (n, size int) {
	const steadyBytesMax = 1 + 8
	values = values[:len(times)]
	time, delta, last := s.Time, s.Delta, s.Bits
	for ; n < len(times) && size+steadyBytesMax <= len(dst); n++ {
		if times[n]-time != delta || times[n] <= time {
			break
		}
		time = times[n]
		x := math.Float64bits(values[n]) ^ last
		if x == 0 {
			dst[size] = 0
			size++
			continue
		}
		last ^= x
		class := classOf[bits.LeadingZeros64(x)>>3&7][bits.TrailingZeros64(x)>>3&7]
		v, sample := valueClasses[class&31], dst[size:size+steadyBytesMax]
		sample[0] = class << 3
		binary.LittleEndian.PutUint64(sample[1:], x>>(8*v.shift&63))
		size += 1 + int(v.width)
	}
	s.Time, s.Bits = time, last
	return n, size
}

// FloatPlace is a place between two samples of a chunk. The zero value precedes the first sample.
type FloatPlace struct {
	FloatState
	Before int   // samples
	Next   int64 // the timestamp at which Skip has stopped last
}

// Skip moves p over the samples of src that lie before until, and returns their bytes. Src has
// whole samples, and begins at p.
func (p *FloatPlace) Skip(src []byte, until int64) (size int, err error) {
	for size < len(src) {
		s, end := p.FloatState, size+1
		if src[size] != 0 { // A zero repeats the interval and the value.
			var u, x uint64
			if u, x, end, err = decodeNear(src, size); err != nil {
				return size, err
			}
			s.Delta += int64(u>>1) ^ -int64(u&1)
			s.Bits ^= x
		}
		s.Time += s.Delta
		if s.Time >= until {
			p.Next = s.Time
			break
		}
		if p.Before == 0 { // The first delta of delta is the timestamp.
			s.Delta = 0
		}
		p.FloatState, size = s, end
		p.Before++
	}
	return size, nil
}
