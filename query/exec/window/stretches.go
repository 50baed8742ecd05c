package window

import (
	"slices"

	"github.com/varve-db/varve/internal/vector"
)

// stretch is steps [from, to) whose windows hold equally many samples, at least two, and
// advance by stride samples. A series that missed scrapes has one between two gaps.
type stretch struct{ from, to, stride int }

// stretchMin is the number of steps from which vector instructions pay.
const stretchMin = 8

// findStretches returns the stretches of the bounds, in order.
func (b *Bounds) findStretches(dst []stretch) []stretch {
	from, to := b.From, b.To[:len(b.From)]
	for i := 0; i+stretchMin <= len(from); {
		stride, end := from[i+1]-from[i], i+1
		for end < len(from) && from[end]-from[end-1] == stride && to[end]-to[end-1] == stride {
			end++
		}
		if end-i >= stretchMin && stride > 0 && to[i]-from[i] >= 2 {
			dst = append(dst, stretch{i, end, int(stride)})
		}
		i = end
	}
	return dst
}

// stretchIncreases computes all steps of a series without one rhythm, stretch by stretch.
func (c *counter) stretchIncreases(dst []float64) {
	b, done := c.bounds, 0
	for _, s := range b.growth.stretches {
		from, last := int(b.From[s.from]), int(b.To[s.from])-1
		if next, _ := slices.BinarySearch(c.resets, int32(from+1)); next < len(c.resets) && c.resets[next] < b.To[s.to-1] {
			continue
		}
		c.increases(dst, done, s.from)
		// For the limit see increases.
		w := vector.Windows{Apart: last - from, Stride: s.stride, High: float64(last - from), Low: 1.2}
		done = s.from + vector.Increases(dst[s.from:s.to], c.samples.Values[from:], c.factors[s.from:], &w)
	}
	c.increases(dst, done, len(dst))
}
