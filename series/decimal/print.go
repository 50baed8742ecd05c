package decimal

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
	"strconv"
)

// Append appends the fewest digits that give v back, as strconv.AppendFloat does: with an
// exponent below 1e-6 and from 1e21.
func Append(dst []byte, v float64) []byte {
	at := len(dst)
	dst = slices.Grow(dst, Room)[:at+Room]
	return dst[:at+putFloat((*[Room]byte)(dst[at:]), v)]
}

// Room is how much room a number is written in: more than its text takes.
const Room = 64

// putFloat is Append in place: it returns how many bytes of b the text takes.
func putFloat(b *[Room]byte, v float64) int {
	const (
		exactMax = 1 << 53
		mantissa = 1<<52 - 1
	)
	abs := math.Abs(v)
	if abs < exactMax {
		b[0] = '-'
		size := int(math.Float64bits(v) >> 63)
		whole := uint64(int64(abs))
		if float64(int64(whole)) == abs {
			return size + PutDigits(b[size:], whole)
		}
		if n, ok := fourPlaces(abs); ok {
			size += PutDigits(b[size:], whole)
			b[size] = '.'
			digits := digits8(uint32(n-whole*1e4) * 1e4)
			binary.LittleEndian.PutUint64(b[size+1:], digits|asciiZeros)
			return size + 9 - bits.LeadingZeros64(digits)/8
		}
		if x := math.Float64bits(abs); abs >= 1e-6 && x&mantissa != 0 {
			if n, places, ok := shortest(x); ok {
				size += PutDigits(b[size:], whole)
				return size + putFraction((*[fractionRoom]byte)(b[size:]), n-whole*tenTo[places&31], places)
			}
		}
	}
	format := byte('f')
	if !(abs >= 1e-6 && abs < 1e21) { // NaN is one
		format = 'e'
	}
	return len(strconv.AppendFloat(b[:0], v, format, -1, 64))
}

// PutGeneral writes what strconv.AppendFloat does with the format 'g' and the fewest digits: an
// exponent below 1e-4 and from 1e6. It returns how many bytes of b the text takes.
func PutGeneral(b *[Room]byte, v float64) int {
	abs := math.Abs(v)
	if abs >= 1e-4 && abs < 1e6 || abs == 0 {
		return putFloat(b, v)
	}
	if !(abs >= 1e6 && abs < 1<<53) {
		return len(strconv.AppendFloat(b[:0], v, 'g', -1, 64))
	}
	first := int(math.Float64bits(v) >> 63)
	whole := uint64(int64(abs))
	end := 0
	if float64(int64(whole)) != abs {
		end = putFloat(b, v)
	}
	// The whole part moves up by one byte, over the point if there is one.
	var digits [24]byte
	n := PutDigits(digits[:], whole)
	if end == 0 {
		b[0] = '-'
		*(*[16]byte)(b[first+1:]) = [16]byte(digits[:])
		for end = first + 1 + n; b[end-1] == '0'; {
			end--
		}
	} else {
		copy(b[first+1:], digits[:n])
	}
	b[first] = digits[0]
	b[first+1] = '.'
	if end == first+2 {
		end--
	}
	exponent := uint32(n - 1)
	binary.LittleEndian.PutUint32(b[end:], 'e'|'+'<<8|('0'+exponent/10)<<16|('0'+exponent%10)<<24)
	return end + 4
}

// fourPlaces returns n if v, which is not negative, is n/10^4 and has at most 15 digits:
// two decimals of so few are never the same float, so that this is the shortest once
// its last zeros are cut off.
func fourPlaces(v float64) (n uint64, ok bool) {
	const (
		digitsMax = 1e15
		// near is more than what rounding v and the product, by half a unit in
		// the last place each, can move an integer by.
		near = 1.0 / (1 << 51)
	)
	product := v * 1e4
	integer := int64(product + 0.5)
	f := float64(integer)
	return uint64(integer), math.Abs(product-f) <= product*near && product < digitsMax && f/1e4 == v
}

// fractionRoom is how much room a fraction is written in.
const fractionRoom = 32

// putFraction writes a point and what n, divided by ten to the power of places, has
// behind it, without zeros at the end. n has at most 17 digits, and there is a
// fraction. It returns how many bytes that takes.
func putFraction(b *[fractionRoom]byte, n uint64, places int) int {
	b[0] = '.'
	size := 1
	if places <= 16 {
		n *= tenTo[(16-places)&31]
	} else {
		binary.LittleEndian.PutUint64(b[1:], asciiZeros)
		size = (places - 16) & 7
		b[size] = byte('0' + n/tenTo16)
		size++
		n %= tenTo16
	}
	first, last := digits8(uint32(n/tenTo8)), digits8(uint32(n%tenTo8))
	to := (*[16]byte)(b[size:])
	binary.LittleEndian.PutUint64(to[:], first|asciiZeros)
	binary.LittleEndian.PutUint64(to[8:], last|asciiZeros)
	size += 16
	if last == 0 {
		size, last = size-8, first
	}
	return size - bits.LeadingZeros64(last)/8
}

// tenTo are the powers of ten up to tenTo16.
var tenTo = [...]uint64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 31: 0}

const (
	tenTo8  = 100_000_000
	tenTo16 = tenTo8 * tenTo8
)

// PutDigits writes n and returns how many digits it has. It may write up to 8
// bytes beyond them.
func PutDigits(b []byte, n uint64) int {
	switch {
	case n < 10:
		b[0] = byte('0' + n)
		return 1
	case n < tenTo8:
		return putLeading(b, uint32(n))
	case n < tenTo16:
		size := putLeading(b, uint32(n/tenTo8))
		PutEight(b[size:], uint32(n%tenTo8))
		return size + 8
	default:
		size := PutDigits(b, n/tenTo16)
		rest := n % tenTo16
		PutEight(b[size:], uint32(rest/tenTo8))
		PutEight(b[size+8:], uint32(rest%tenTo8))
		return size + 16
	}
}

const asciiZeros = 0x3030303030303030

// putLeading writes n, which is above 0 and below 10^8, without leading zeros.
func putLeading(b []byte, n uint32) int {
	digits := digits8(n)
	zeros := bits.TrailingZeros64(digits) / 8
	binary.LittleEndian.PutUint64(b, digits>>(8*zeros)|asciiZeros)
	return 8 - zeros
}

// PutEight writes n, which is below 10^8, with eight digits.
func PutEight(b []byte, n uint32) { binary.LittleEndian.PutUint64(b, digits8(n)|asciiZeros) }

// digits8 returns the eight digits of n, the first in the lowest byte. It halves
// the number in each step: in all lanes at once, the quotient stays and the rest
// moves one lane up; quotients are multiplications with a rounded inverse.
func digits8(n uint32) uint64 {
	x := uint64(n/10000) | uint64(n%10000)<<32
	q := x * 10486 >> 20 & 0x0000007f_0000007f // x/100
	x = q | (x-100*q)<<16
	q = x * 103 >> 10 & 0x000f_000f_000f_000f // x/10
	return q | (x-10*q)<<8
}
