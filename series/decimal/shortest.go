package decimal

import "math/bits"

// shortest returns the decimal, digits divided by ten to the power of places, that
// is the nearest of the shortest ones that round to the float x. x is the bits of a
// float in [1e-6, 2^53) that is no power of two, so that its neighbours are at the
// same distance. Digits are up to 17 and may end in zeros. ok is false for the one in
// a billion of billions that this is too coarse for.
//
// This is Raffaello Giulietti's Schubfach: x is cut into multiples of a power of ten
// of which between one and ten lie in the interval that rounds to x. At most one of
// them is a multiple of ten, and else the nearest is meant. As in Victor
// Zverovich's Zmij, one product tells x and where in its ten it lies, to which half
// of the interval is added.
func shortest(x uint64) (digits uint64, places int, ok bool) {
	c := x&(1<<52-1) | 1<<52
	q := int(x>>52) - 1075 // x is c times 2^q

	places = -(q * 1262611 >> 22)         // -floor(log10(2^q))
	h := uint(q + places*1741647>>19 + 1) // 1 to 4
	power := &widePowers[places]

	// The product with the power, which is rounded up: its last bit may be wrong.
	carry, _ := bits.Mul64(power[1], c<<h)
	whole, fraction := bits.Mul64(power[0], c<<h)
	fraction, over := bits.Add64(fraction, carry, 0)
	whole += over

	// What follows has 60 bits behind the point, the last of which may be wrong.
	const ten = 10 << 60
	tens := whole / 10 * 10
	above := (whole-tens)<<60 | fraction>>4
	half := power[0] >> (5 - h) // of the interval
	upper := above + half
	if above-half+2 <= 4 || upper-ten+4 <= 8 || fraction-1<<63+4 <= 8 {
		return 0, 0, false
	}
	digits = whole + fraction>>63
	if upper > ten {
		digits = tens + 10
	}
	if above < half {
		digits = tens
	}
	return digits, places, true
}

// widePowers are powers of ten from 1 on, shifted to 128 bits and rounded up: upper half
// first.
var widePowers = [...][2]uint64{
	{0x8000000000000000, 0x0000000000000000},
	{0xa000000000000000, 0x0000000000000000},
	{0xc800000000000000, 0x0000000000000000},
	{0xfa00000000000000, 0x0000000000000000},
	{0x9c40000000000000, 0x0000000000000000},
	{0xc350000000000000, 0x0000000000000000},
	{0xf424000000000000, 0x0000000000000000},
	{0x9896800000000000, 0x0000000000000000},
	{0xbebc200000000000, 0x0000000000000000},
	{0xee6b280000000000, 0x0000000000000000},
	{0x9502f90000000000, 0x0000000000000000},
	{0xba43b74000000000, 0x0000000000000000},
	{0xe8d4a51000000000, 0x0000000000000000},
	{0x9184e72a00000000, 0x0000000000000000},
	{0xb5e620f480000000, 0x0000000000000000},
	{0xe35fa931a0000000, 0x0000000000000000},
	{0x8e1bc9bf04000000, 0x0000000000000000},
	{0xb1a2bc2ec5000000, 0x0000000000000000},
	{0xde0b6b3a76400000, 0x0000000000000000},
	{0x8ac7230489e80000, 0x0000000000000000},
	{0xad78ebc5ac620000, 0x0000000000000000},
	{0xd8d726b7177a8000, 0x0000000000000000},
	{0x878678326eac9000, 0x0000000000000000},
}
