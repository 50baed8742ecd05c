package remotewrite

import (
	"encoding/binary"

	"github.com/klauspost/compress/snappy"
)

// Unpack is snappy.Decode. It is faster for requests with long labels, if dst has the length that
// snappy.DecodedLen tells.
func Unpack(dst, block []byte) ([]byte, error) {
	if len(dst) >= unpackRatioMin*len(block) && unpackUsual(dst, block) {
		return dst, nil
	}
	return snappy.Decode(dst, block)
}

const (
	// unpackRatioMin is the compression below which most copies are short. The library is good at those.
	unpackRatioMin = 6
	// copyBytesMax is the longest copy of the format.
	copyBytesMax = 64
)

// unpackUsual fills dst from a block, and reports whether that gave exactly its bytes. It leaves
// huge literals and the wording of all errors to the library.
//
// A request with long labels consists of long copies, which the library moves eight bytes at a
// time. Here each element moves copyBytesMax bytes without a loop, and the next overwrites the excess.
func unpackUsual(dst, block []byte) bool {
	size, at := binary.Uvarint(block)
	if at <= 0 || at > binary.MaxVarintLen32 || size != uint64(len(dst)) {
		return false
	}
	done := 0
	for at+1 < len(block) {
		tag := int(block[at])
		length := 1 + tag>>2
		var from []byte
		switch {
		case tag&3 == 2 && at+2 < len(block):
			distance := int(block[at+1]) | int(block[at+2])<<8
			if distance > done {
				return false
			}
			from = dst[done-distance : done]
			at += 3
		case tag&3 == 1:
			distance := tag>>5<<8 | int(block[at+1])
			if distance > done {
				return false
			}
			length = 4 + tag>>2&7
			from = dst[done-distance : done]
			at += 2
		case tag&3 == 3 && at+4 < len(block):
			distance := binary.LittleEndian.Uint32(block[at+1:])
			if uint64(distance) > uint64(done) {
				return false
			}
			from = dst[done-int(distance) : done]
			at += 5
		case tag&3 == 0:
			at++
			if length > 60 {
				length, at = longLiteral(block, at, length-60)
			}
			from = block[at:]
			at += length
		}
		if length <= copyBytesMax && len(from) >= copyBytesMax && len(dst)-done >= copyBytesMax {
			// The compiler calls memmove for more than 16 bytes that might overlap.
			a, b := (*[copyBytesMax]byte)(dst[done:]), (*[copyBytesMax]byte)(from)
			*(*[16]byte)(a[0:]) = [16]byte(b[0:])
			*(*[16]byte)(a[16:]) = [16]byte(b[16:])
			*(*[16]byte)(a[32:]) = [16]byte(b[32:])
			*(*[16]byte)(a[48:]) = [16]byte(b[48:])
			done += length
			continue
		}
		if len(from) == 0 || at > len(block) || length > len(dst)-done {
			return false
		}
		for end := done + length; done < end; { // A copy that is longer than its distance repeats.
			done += copy(dst[done:end], from)
		}
	}
	return at == len(block) && done == len(dst)
}

// longLiteral reads a length of width bytes at block[at:], and returns where the literal begins.
// That is the block's end if it declines.
func longLiteral(block []byte, at, width int) (length, next int) {
	if width > 2 || len(block)-at < 2 {
		return 0, len(block)
	}
	return 1 + int(binary.LittleEndian.Uint16(block[at:]))&(1<<(8*width)-1), at + width
}
