package digitzip

import (
	"encoding/binary"
	"hash/crc32"
	"math/bits"
	"slices"
)

// Stream is a gzip stream under way. Begin makes one.
type Stream struct {
	pending uint64 // bits that fill no byte yet
	count   uint   // of them
	sum     uint32 // CRC-32 of the text
	size    uint32
}

// Begin appends the beginning of a stream to dst.
func Begin(dst []byte) ([]byte, Stream) { return append(dst, book.headers...), book.start }

// Append compresses text and appends it to dst. Matches lie within one text, so longer ones compress better.
func (s *Stream) Append(dst, text []byte) []byte {
	s.sum = crc32.Update(s.sum, crc32.IEEETable, text)
	s.size += uint32(len(text))
	var seen table
	for from := 0; from < len(text); {
		to := min(from+pieceBytes, len(text))
		// No byte takes more than 14 bits, and bits are stored eight bytes at a time.
		dst = slices.Grow(dst, 2*(to-from)+16)
		dst = s.compress(dst, text[:to], from, &seen)
		from = to
	}
	return dst
}

// End appends the end of the stream to dst.
func (s *Stream) End(dst []byte) []byte {
	dst = s.append(dst, book.literals[endOfBlock])
	dst = s.append(dst, newCode(0, int(-s.count&7)))
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(dst, s.sum), s.size)
}

// append writes one code.
func (s *Stream) append(dst []byte, c code) []byte {
	s.pending |= uint64(c>>8) << s.count
	for s.count += c.size(); s.count >= 8; s.count -= 8 {
		dst = append(dst, byte(s.pending))
		s.pending >>= 8
	}
	return dst
}

const (
	// pieceBytes is for how much text at a time there must be room at its worst.
	pieceBytes = 32 << 10
	// matchMin is the length of the shortest match, a word: fewer digits take hardly more bits than a match does.
	matchMin  = 8
	tableBits = 12
)

// table has, by the hash of matchMin bytes, the lower bits of the position where they stood last.
type table [1 << tableBits]uint16

// compress writes text from a position on into the room behind dst. Each round writes a match, or
// one byte and the digits behind it, and leaves fewer than eight bits pending.
func (s *Stream) compress(dst, text []byte, from int, seen *table) []byte {
	const each = 0x01_01_01_01_01_01_01_01
	out, at := dst[:cap(dst)], len(dst)
	pending, count := s.pending, s.count
	for from+8 <= len(text) {
		here := binary.LittleEndian.Uint64(text[from : from+8])
		slot := &seen[here*0x9e3779b97f4a7c15>>(64-tableBits)]
		distance := int(uint16(from) - *slot)
		*slot = uint16(from)
		var first code
		var rest uint64
		var restSize uint
		back := from - distance
		if uint(distance-1) < distanceMax && back >= 0 && binary.LittleEndian.Uint64(text[back:back+8]) == here {
			n := matchEnd(text[:min(len(text), from+lengthMax)], from+matchMin, distance) - from
			first = book.lengths[n]
			c := distanceCode(distance)
			rest = uint64(c >> 8)
			restSize = c.size()
			from += n
		} else {
			first = book.literals[byte(here)]
			// Digits become their values, and other bytes have bits in their upper halves.
			values := here>>8 ^ '0'*each
			n := bits.TrailingZeros64((values|(values+6*each))&(0xf0*each)) >> 3
			restSize = uint(4 * n)
			rest = digitCodes(values) & (1<<(restSize&63) - 1)
			from += 1 + n
		}
		pending |= (uint64(first>>8) | rest<<first.size()) << (count & 63)
		count += first.size() + restSize
		binary.LittleEndian.PutUint64(out[at:at+8], pending)
		at += int(count >> 3)
		pending >>= count & 56
		count &= 7
	}
	s.pending = pending
	s.count = count
	dst = out[:at]
	for _, b := range text[from:] {
		dst = s.append(dst, book.literals[b])
	}
	return dst
}

// digitCodes returns the codes of eight digits, each of which is its value with the bits in reverse.
func digitCodes(values uint64) uint64 {
	x := values & 0x0f0f0f0f_0f0f0f0f
	x = (x | x>>4) & 0x00ff00ff_00ff00ff
	x = (x | x>>8) & 0x0000ffff_0000ffff
	y := uint32(x | x>>16)
	y = y&0x55555555<<1 | y>>1&0x55555555
	return uint64(y&0x33333333<<2 | y>>2&0x33333333)
}

// distanceCode returns the code of a distance, with its extra bits.
func distanceCode(distance int) code {
	d := uint(distance - 1)
	extra := uint(bits.Len(d|2)-2) & 15
	return book.distances[(2*extra+d>>extra)&31].then(int(d&(1<<extra-1)), int(extra))
}

// matchEnd returns the first position from at on where text differs from what stood at a distance before.
func matchEnd(text []byte, at, distance int) int {
	for ; at+8 <= len(text); at += 8 {
		differ := binary.LittleEndian.Uint64(text[at:at+8]) ^ binary.LittleEndian.Uint64(text[at-distance:at-distance+8])
		if differ != 0 {
			return at + bits.TrailingZeros64(differ)>>3
		}
	}
	return at
}
