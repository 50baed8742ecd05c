package column

import (
	"math"
	"testing"
)

func TestRisingIntegers(t *testing.T) {
	values := []float64{0, math.Copysign(0, -1), 1, 1.5, -1, exactIntMax, exactIntMax + 2, 1 << 63, -(1 << 63), 1e300, math.Inf(1), math.Inf(-1), math.NaN()}
	count := func(v float64) bool { return !math.Signbit(v) && v <= exactIntMax && v == math.Trunc(v) }
	for _, a := range values {
		for _, b := range values {
			if got := risingIntegers([]float64{a, b}); got != (count(a) && count(b) && a <= b) {
				t.Errorf("%v, %v: %t", a, b, got)
			}
		}
	}
}
