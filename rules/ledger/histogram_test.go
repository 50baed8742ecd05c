package ledger

import (
	"math"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"
)

func TestHistogramBitsFollowTheFilledBuckets(t *testing.T) {
	of := func(sum float64, offset int32, buckets ...float64) uint64 {
		spans := []histogram.Span{{Offset: offset, Length: uint32(len(buckets))}}
		return HistogramBits(&histogram.FloatHistogram{Sum: sum, Count: 3, PositiveSpans: spans, PositiveBuckets: buckets})
	}
	base := of(9, 1, 1, 2)
	if of(9, 0, 0, 1, 2, 0) != base {
		t.Error("empty buckets change the bits")
	}
	for name, other := range map[string]uint64{"sum": of(8, 1, 1, 2), "counts": of(9, 1, 2, 1), "bounds": of(9, 2, 1, 2)} {
		if other == base {
			t.Errorf("the bits ignore the %s", name)
		}
	}
	if of(math.Float64frombits(value.StaleNaN), 0) != value.StaleNaN {
		t.Error("a stale marker has lost its bits")
	}
}
