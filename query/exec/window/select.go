package window

import (
	"math"
	"math/bits"
	"slices"
)

// selectMin is up to how many values are sorted to find one of them.
const selectMin = 12

// selectPair puts those values at k and k+1 that sorting would put there, in linear time. None is NaN.
func selectPair(values []float64, k int) {
	rest, at := values, k
	// Unlucky pivots end in a sort, so that no input takes quadratic time.
	for tries := 2 * bits.Len(uint(len(values))); len(rest) > selectMin && tries > 0; tries-- {
		a, b, c := rest[len(rest)/4], rest[len(rest)/2], rest[len(rest)/4*3]
		pivot := max(min(a, b), min(max(a, b), c))
		below := moveBelow(rest, pivot)
		if at < below {
			rest = rest[:below]
			continue
		}
		if below < len(rest)/4 { // Many values may equal the pivot.
			below += moveBelow(rest[below:], math.Nextafter(pivot, math.Inf(1)))
			if at < below {
				rest = nil
				break
			}
		}
		rest = rest[below:]
		at -= below
	}
	slices.Sort(rest)
	least := k + 1
	for i := least + 1; i < len(values); i++ {
		if values[i] < values[least] {
			least = i
		}
	}
	if least < len(values) {
		values[k+1], values[least] = values[least], values[k+1]
	}
}

// moveBelow moves the values below a bound to the front, and counts them. As in place, no branch depends on values.
func moveBelow(values []float64, bound float64) (n int) {
	for i, v := range values {
		values[i], values[n] = values[n], v
		below := 0
		if v < bound {
			below = 1
		}
		n += below
	}
	return n
}
