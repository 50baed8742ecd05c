package column

import "math"

// Most columns are constant, or have only integers. They take fewer passes, and give the same bytes.

// isConstant reports whether all values have the same bits.
func isConstant(v []float64) bool { return sameBits(v[1:], v) }

// wholeMax bounds the integers of examineWhole, so that the sum of a column is exact.
const wholeMax = exactIntMax / SamplesMax

// examineWhole is examine, and scale without an exponent. It returns false unless all values are small integers.
func (e *Encoder) examineWhole(v []float64) (s survey, ok bool) {
	x := e.x[:len(v)]
	last := int64(v[0])
	least, most := last, last
	var sum int64
	var resets uint64
	for i, f := range v {
		n := int64(f)
		if math.Float64bits(float64(n)) != math.Float64bits(f) {
			return s, false
		}
		x[i] = n
		sum += n
		resets += uint64(n-last) >> 63
		last, least, most = n, min(least, n), max(most, n)
	}
	if least < -wholeMax || most > wholeMax {
		return s, false
	}
	e.except = e.except[:0]
	s = survey{same: least == most, integers: true, numbers: true, resets: int(resets), sum: sum, sumExact: true}
	s.Count, s.First, s.Last, s.Min, s.Max = len(v), v[0], float64(last), float64(least), float64(most)
	return s, true
}
