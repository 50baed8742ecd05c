package digitzip

import (
	"math/bits"
	"strings"
)

// The alphabets of RFC 1951: bytes, the end of a block and lengths share one, distances have another.
const (
	endOfBlock     = 256
	firstLength    = 257
	literalSymbols = 286
	distances      = 30

	lengthMax   = 258
	distanceMax = 32 << 10
)

// literalBits returns the length of a symbol's code, at most 14. The lengths use up all codes, as inflaters demand.
// Digits alone have the shortest, so the code of each is its value: digitCodes relies on that.
func literalBits(symbol int) int {
	switch c := symbol; {
	case '0' <= c && c <= '9':
		return 4
	case c == '"' || c == ',' || firstLength+8 <= c && c < firstLength+11: // 11 to 16 bytes lie between two numbers
		return 5
	case c == '.' || firstLength+5 <= c && c < firstLength+16 || c == literalSymbols-1:
		return 7
	case strings.ContainsRune("acdeilmnoprstu", rune(c)):
		return 8
	case 'a' <= c && c <= 'z' || strings.ContainsRune("-_:[]", rune(c)) || firstLength+16 <= c:
		return 9
	case 'A' <= c && c <= 'Z':
		return 11
	case ' ' <= c && c <= '~':
		return 12
	case '\t' <= c && c <= '\r':
		return 13
	}
	return 14
}

// distanceBits is literalBits for distances. Many lead to the point before.
func distanceBits(symbol int) int {
	switch {
	case symbol == 8 || symbol == 10: // 17 to 24 bytes, 33 to 48
		return 3
	case symbol == 9:
		return 4
	case symbol < 4:
		return 7
	case symbol < 8:
		return 6
	}
	return 5
}

// code is bits in the order in which they are written, and their number in the lowest byte.
type code uint32

func newCode(value, size int) code { return code(value<<8 | size) }

func (c code) size() uint { return uint(c & 63) }

// then returns c followed by more bits.
func (c code) then(value, size int) code { return c + newCode(value<<c.size(), size) }

// canonical fills codes with the Huffman code that has the given lengths.
func canonical(codes []code, length func(symbol int) int) {
	next := uint16(0)
	for size := 1; size <= 15; size++ {
		next <<= 1
		for symbol := range codes {
			if length(symbol) == size {
				codes[symbol] = newCode(int(bits.Reverse16(next)>>(16-size)), size)
				next++
			}
		}
	}
}

// codebook is the code of all streams.
type codebook struct {
	literals  [literalSymbols]code
	lengths   [lengthMax + 1]code // with their extra bits
	distances [32]code
	start     Stream // behind the headers
	headers   []byte
}

var book = *newCodebook()

func newCodebook() *codebook {
	b := new(codebook)
	canonical(b.literals[:], literalBits)
	canonical(b.distances[:distances], distanceBits)
	for n := 3; n < lengthMax; n++ {
		extra := max(bits.Len(uint(n-3))-3, 0)
		b.lengths[n] = b.literals[firstLength+4*extra+(n-3)>>extra].then((n-3)&(1<<extra-1), extra)
	}
	b.lengths[lengthMax] = b.literals[literalSymbols-1]
	b.writeHeaders()
	return b
}

// writeHeaders writes the header of gzip, and that of the stream's only block, which lists the lengths of all codes.
func (b *codebook) writeHeaders() {
	const repeat = 16 // the length before, 3 to 6 times
	b.headers = []byte{0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff}
	put := func(c code) { b.headers = b.start.append(b.headers, c) }
	put(newCode(1, 1).then(2, 2)) // the last block, with codes of its own
	put(newCode(literalSymbols-257, 5).then(distances-1, 5).then(19-4, 4))
	headerBits := func(symbol int) int {
		if symbol == 0 || symbol > repeat {
			return 0
		}
		return 4
	}
	var codes [19]code
	canonical(codes[:], headerBits)
	for _, symbol := range []int{16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15} {
		put(newCode(headerBits(symbol), 3))
	}
	all := append(b.literals[:], b.distances[:distances]...)
	for i := 0; i < len(all); {
		same := 0
		for i > 0 && same < 6 && i+same < len(all) && all[i+same].size() == all[i-1].size() {
			same++
		}
		if same >= 3 {
			put(codes[repeat].then(same-3, 2))
			i += same
		} else {
			put(codes[all[i].size()])
			i++
		}
	}
}
