package series

import (
	"cmp"
	"math"

	"github.com/prometheus/prometheus/model/value"
)

// Check says how far the storage looks for another value at a sample's time. A sample that loses to that value
// is refused with ReasonDuplicate. A stale marker never is.
type Check uint8

const (
	// CheckNone refuses no duplicate, and the greater value wins. It is for all that no client can send again in
	// a better way: what Varve computes or adds, and copies of stored samples.
	CheckNone Check = iota
	// CheckNewest compares with the series' newest sample in memory, which costs no read.
	CheckNewest
	// CheckStored also reads older samples, where the series has any.
	CheckStored
)

// CompareFloat compares the bits of two floats in the order of the join: two
// versions of a sample are joined to the greater. Stale markers come first, then
// other NaN by bits, then numbers by value and bits, -0 below +0. Histograms,
// compared by their own package, are above all floats.
func CompareFloat(a, b uint64) int {
	if a == b {
		return 0
	}
	if c := cmp.Compare(floatClass(a), floatClass(b)); c != 0 {
		return c
	}
	if floatClass(a) == classNumber {
		x, y := math.Float64frombits(a), math.Float64frombits(b)
		switch {
		case x < y:
			return -1
		case x > y:
			return 1
		default: // -0 and +0: the sign bit makes -0's bits the greater
			return -cmp.Compare(a, b)
		}
	}
	return cmp.Compare(a, b)
}

// Newer reports whether a float at time t is newer than another one at time than. At the
// same time the version that the join keeps is the newer one.
func Newer(t int64, bits uint64, than int64, other uint64) bool {
	return t > than || t == than && CompareFloat(bits, other) > 0
}

const (
	classStale = iota
	classNaN
	classNumber
)

func floatClass(bits uint64) int {
	switch {
	case bits == value.StaleNaN:
		return classStale
	case bits&^(1<<63) > 0x7ff0000000000000:
		return classNaN
	default:
		return classNumber
	}
}
