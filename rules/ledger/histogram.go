package ledger

import (
	"math"
	"math/bits"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"
)

// HistogramBits returns what stands for the value of a histogram in a Count. A stale marker keeps its bits.
// Empty buckets do not count, because a chunk adds them when a later sample has more buckets.
func HistogramBits(h *histogram.FloatHistogram) uint64 {
	sum := math.Float64bits(h.Sum)
	if sum == value.StaleNaN {
		return sum
	}
	add := func(v float64) { sum = bits.RotateLeft64(sum, 29)*0x9e3779b97f4a7c15 + math.Float64bits(v) }
	add(h.Count)
	for it := h.AllBucketIterator(); it.Next(); {
		if b := it.At(); b.Count != 0 {
			add(b.Lower)
			add(b.Upper)
			add(b.Count)
		}
	}
	return sum
}
