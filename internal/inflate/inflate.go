package inflate

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"sync"
)

const (
	// plainHeader begins a member that has no name, comment or extra field.
	plainHeader  = "\x1f\x8b\x08\x00"
	headerBytes  = 10
	trailerBytes = 8
	// ratioMax is the most that deflate can compress.
	ratioMax = 1032
	// slack is how many bytes a copy may write behind its end.
	slack = 32
)

// decoder is the state of one stream.
type decoder struct {
	src  []byte
	in   int    // bytes of src that were loaded; zeros are loaded beyond its end
	bits uint64 // the next ones, from the lowest
	have uint   // how many of them count
	dst  []byte // of the whole size, and slack
	out  int

	literals, distances code
}

var decoders = sync.Pool{New: func() any { return new(decoder) }}

// Gzip unpacks src into the memory of dst, or into new memory if that is too small. It reports
// false unless src is one sound member with a plain header, of at most limit bytes unpacked.
// It trusts the size that src claims only up to that limit.
func Gzip(dst, src []byte, limit int) ([]byte, bool) {
	if len(src) < headerBytes+trailerBytes || string(src[:len(plainHeader)]) != plainHeader {
		return nil, false
	}
	trailer := src[len(src)-trailerBytes:]
	claimed := int64(binary.LittleEndian.Uint32(trailer[4:]))
	if claimed > int64(limit)-slack || claimed > ratioMax*int64(len(src)) {
		return nil, false
	}
	size := int(claimed)
	dst = slices.Grow(dst[:0], size+slack)
	d := decoders.Get().(*decoder)
	d.src = src
	d.dst = dst[:size+slack]
	d.out = 0
	d.seek(headerBytes)
	ok := d.blocks() && d.out == size && d.position() == len(src)-trailerBytes
	d.src, d.dst = nil, nil
	decoders.Put(d)
	if !ok || crc32.ChecksumIEEE(dst[:size]) != binary.LittleEndian.Uint32(trailer) {
		return nil, false
	}
	return dst[:size], true
}

// blocks declines a stream of many tiny blocks, whose codes would cost more than their bytes.
func (d *decoder) blocks() bool {
	for range 64 + len(d.src)/256 {
		last, ok := d.take(1) == 1, false
		switch d.take(2) {
		case 0:
			ok = d.stored()
		case 1:
			ok = d.fixedCodes() && d.compressed()
		case 2:
			ok = d.readCodes() && d.compressed()
		}
		if last || !ok {
			return ok
		}
	}
	return false
}

// position returns the first byte of src of which no bit was taken.
func (d *decoder) position() int { return d.in - int(d.have/8) }

func (d *decoder) seek(position int) {
	d.in = position
	d.bits = 0
	d.have = 0
}

// load returns the eight bytes of src from a position on, with zeros beyond its end.
func load(src []byte, at int) uint64 {
	if at+8 <= len(src) {
		return binary.LittleEndian.Uint64(src[at:])
	}
	var last [8]byte
	copy(last[:], src[min(at, len(src)):])
	return binary.LittleEndian.Uint64(last[:])
}

// refill makes at least 56 bits count.
func (d *decoder) refill() {
	d.bits |= load(d.src, d.in) << d.have
	d.in += int(63-d.have) / 8
	d.have |= 56
}

func (d *decoder) take(n uint) int {
	if d.have < n {
		d.refill()
	}
	v := int(d.bits & (1<<n - 1))
	d.bits >>= n
	d.have -= n
	return v
}

func (d *decoder) stored() bool {
	d.take(d.have % 8)
	n, inverse := d.take(16), d.take(16)
	from := d.position()
	if n^inverse != 0xffff || from+n > len(d.src) || d.out+n > len(d.dst)-slack {
		return false
	}
	d.out += copy(d.dst[d.out:], d.src[from:from+n])
	d.seek(from + n)
	return true
}

// fixedCodes sets the codes of RFC 1951, 3.2.6.
func (d *decoder) fixedCodes() bool {
	var lengths [literalsMax + distancesMax]uint8
	for i := range lengths {
		switch {
		case i >= literalsMax:
			lengths[i] = 5
		case i < 144 || i >= 280:
			lengths[i] = 8
		case i < endOfBlock:
			lengths[i] = 9
		default:
			lengths[i] = 7
		}
	}
	return d.setCodes(lengths[:], literalsMax)
}

func (d *decoder) setCodes(lengths []uint8, literals int) bool {
	return d.literals.build(lengths[:literals], literalSymbols[:]) && d.distances.build(lengths[literals:], distanceSymbols[:])
}

// readCodes reads the codes of RFC 1951, 3.2.7.
func (d *decoder) readCodes() bool {
	literals, distances, given := d.take(5)+257, d.take(5)+1, d.take(4)+4
	order := [...]uint8{16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15}
	var ofLengths [len(order)]uint8
	for _, i := range order[:given] {
		ofLengths[i] = uint8(d.take(3))
	}
	if literals > literalsUsed || distances > distancesUsed || !d.literals.build(ofLengths[:], literalSymbols[:]) {
		return false
	}
	var memory [literalsUsed + distancesUsed]uint8
	lengths := memory[:literals+distances]
	for i := 0; i < len(lengths); {
		d.refill()
		s := d.literals.table[d.bits%(1<<tableBits)]
		d.take(s.length())
		length, count := uint8(0), 1
		switch v := s.value(); {
		case s == 0, v == 16 && i == 0:
			return false
		case v < 16:
			length = uint8(v)
		case v == 16:
			length, count = lengths[i-1], 3+d.take(2)
		case v == 17:
			count = 3 + d.take(3)
		default:
			count = 11 + d.take(7)
		}
		if i+count > len(lengths) {
			return false
		}
		for range count {
			lengths[i] = length
			i++
		}
	}
	return d.setCodes(lengths, literals)
}

// compressed decodes the symbols of a block. Each writes a byte or ends the block, so a stream
// that is cut off ends at the claimed size. A length with its distance takes at most 48 bits.
func (d *decoder) compressed() bool {
	src, in, bits, have := d.src, d.in, d.bits, d.have
	dst, out := d.dst, d.out
	for out <= len(dst)-slack {
		bits |= load(src, in) << (have & 63)
		in += int((63 - have) >> 3)
		have |= 56
		s := d.literals.table[bits%(1<<tableBits)]
		for s&literal != 0 && have >= 48 { // at most 16 turns, for which there is slack
			dst[out] = byte(s >> 16)
			out++
			bits >>= s.length()
			have -= s.length()
			s = d.literals.table[bits%(1<<tableBits)]
		}
		if have < 48 {
			continue
		}
		if s == 0 {
			s = d.literals.long(bits)
		}
		bits >>= s.length()
		have -= s.length()
		if s&(literal|end|invalid) != 0 {
			if s&literal == 0 {
				d.in, d.bits, d.have, d.out = in, bits, have, out
				return s&end != 0
			}
			dst[out] = byte(s >> 16)
			out++
			continue
		}
		length := s.value() + int(bits&(1<<s.extra()-1))
		bits >>= s.extra()
		have -= s.extra()
		s = d.distances.table[bits%(1<<tableBits)]
		if s == 0 {
			s = d.distances.long(bits)
		}
		bits >>= s.length()
		distance := s.value() + int(bits&(1<<s.extra()-1))
		bits >>= s.extra()
		have -= s.length() + s.extra()
		stop := out + length
		if s&invalid != 0 || distance > out || stop > len(dst)-slack {
			return false
		}
		if distance >= 16 {
			for ; out < stop; out += 32 {
				from, to := dst[out-distance:][:32], dst[out:][:32]
				*(*[16]byte)(to) = [16]byte(from)
				*(*[16]byte)(to[16:]) = [16]byte(from[16:])
			}
		} else {
			for ; out < stop; out++ {
				dst[out] = dst[out-distance]
			}
		}
		out = stop
	}
	return false
}
