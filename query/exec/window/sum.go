package window

import (
	"math"

	"github.com/prometheus/prometheus/util/kahansum"

	"github.com/varve-db/varve/internal/vector"
)

// sum is sum_over_time: a compensated sum, from the first sample to the last.
func sum(dst []float64, s Samples, b *Bounds, _ [][]float64, scratch *Scratch) bool {
	if s.Known.Summed {
		fromSums(dst, s.Values, b)
		return true
	}
	switch how := b.summing(s.Values, sumGain); how.kind {
	case sumWhole:
		wholeSums(dst, s.Values, b, scratch)
	case sumFixed:
		fixedSums(dst, s.Values, b, scratch, how.scale)
	default:
		if s.Known.Whole {
			eachWindow(dst, s, b, wholeSum)
		} else {
			eachSum(dst, s, b, compensated, finishSum)
		}
	}
	return true
}

// average is avg_over_time: the running sum divided by the number of samples, plus
// the compensation divided by it.
func average(dst []float64, s Samples, b *Bounds, _ [][]float64, scratch *Scratch) bool {
	if s.Known.Summed {
		fromSums(dst, s.Values, b)
		b.divide(dst)
		return true
	}
	gain := int64(meanGain)
	if vector.Available() && b.Looked >= 8*vectorWindowMin*int64(len(dst)) {
		gain = longMeanGain
	}
	switch how := b.summing(s.Values, gain); how.kind {
	case sumWhole:
		wholeSums(dst, s.Values, b, scratch)
		b.divide(dst)
	case sumFixed:
		fixedMeans(dst, s.Values, b, scratch, how.scale)
	default:
		if s.Known.Whole {
			eachWindow(dst, s, b, wholeMean)
		} else {
			eachSum(dst, s, b, mean, finishMean)
		}
	}
	return true
}

// vectorWindowMin is the mean length of windows from which vector instructions pay.
const vectorWindowMin = 16

// eachSum is eachWindow for a compensated sum. Its order decides its bits, so vectors take four windows at a time, and
// finish completes each.
func eachSum(dst []float64, s Samples, b *Bounds, alone func([]float64) float64, finish func([]float64, int, float64, float64) float64) {
	if len(b.To) == 1 || b.Looked < vectorWindowMin*int64(len(b.To)) {
		eachWindow(dst, s, b, alone)
		return
	}
	b.inGroups(dst, 4, func(steps stepGroup) {
		var windows [4][]float64
		for lane := range windows {
			i := steps.at[min(lane, steps.n-1)]
			windows[lane] = s.Values[b.From[i]:b.To[i]]
		}
		var totals vector.Totals
		seen := vector.Sums(&totals, &windows)
		for lane, i := range steps.at[:steps.n] {
			dst[i] = finish(windows[lane], seen, totals.Sum[lane], totals.Compensation[lane])
		}
	})
}

// fromSums gives the sums of windows over samples that hold sums from the first on.
func fromSums(dst, sums []float64, b *Bounds) {
	for i, to := range b.To {
		switch from := b.From[i]; {
		case from >= to:
			dst[i] = Absent
		case from == 0:
			dst[i] = sums[to-1]
		default:
			dst[i] = sums[to-1] - sums[from-1]
		}
	}
}

// divide makes the sums of windows averages.
func (b *Bounds) divide(sums []float64) {
	for i, to := range b.To {
		if from := b.From[i]; from < to {
			sums[i] /= float64(to - from)
		}
	}
}

// add adds v to a compensated sum t + c, as long as all of it stays finite; if
// something does not, c is not finite from then on. It finds the error of the
// addition exactly, as kahansum.Inc does, but without a branch. The conversion keeps
// v from being fused with the product it may be.
func add(v, t, c float64) (float64, float64) {
	v = float64(v)
	next := t + v
	part := next - t
	return next, c + ((t - (next - part)) + (v - part))
}

// finite reports whether v is neither infinite nor NaN.
func finite(v float64) bool { return v-v == 0 }

// compensated returns the sum of values.
func compensated(values []float64) float64 { return finishSum(values, 0, 0, 0) }

// finishSum is compensated where the first seen values have added up to t + c.
func finishSum(values []float64, seen int, t, c float64) float64 {
	for _, v := range values[seen:] {
		t, c = add(v, t, c)
	}
	if finite(t) && finite(c) {
		return t + c
	}
	return unboundedSum(values)
}

// wholeSum is compensated for whole numbers.
func wholeSum(values []float64) float64 {
	if sum, ok := exactSum(values); ok {
		return sum
	}
	return compensated(values)
}

// wholeMean is mean for whole numbers.
func wholeMean(values []float64) float64 {
	if sum, ok := exactSum(values); ok {
		return sum / float64(len(values))
	}
	return mean(values)
}

// exactSum adds whole numbers. If their magnitudes add up to less than 2^53, every
// sum of some of them is exact, and so is that of all. The square of that sum is at
// most their number times the sum of their squares, which takes no look at signs; what
// rounding takes from the squares is far less than what the bound leaves.
func exactSum(values []float64) (sum float64, ok bool) {
	var a, b, p, q float64
	k := 0
	for ; k+4 <= len(values); k += 4 {
		v := values[k : k+4 : k+4]
		a += v[0] + v[1]
		b += v[2] + v[3]
		p += v[0]*v[0] + v[1]*v[1]
		q += v[2]*v[2] + v[3]*v[3]
	}
	for _, v := range values[k:] {
		a += v
		p += v * v
	}
	return a + b, (p+q)*float64(len(values)) < 1<<104
}

// unboundedSum is compensated where a sum is not finite on the way.
func unboundedSum(values []float64) float64 {
	var t, c float64
	for _, v := range values {
		t, c = kahansum.Inc(v, t, c)
	}
	if math.IsInf(t, 0) {
		return t
	}
	return t + c
}

// mean returns the average of values: that of their sum or, once that overflows,
// the running one.
func mean(values []float64) float64 { return finishMean(values, 1, values[0], 0) }

// finishMean is mean where the first seen values have added up to t + c.
func finishMean(values []float64, seen int, t, c float64) float64 {
	for _, v := range values[seen:] {
		t, c = add(v, t, c)
	}
	if finite(t) && finite(c) {
		n := float64(len(values))
		return t/n + c/n
	}
	return unboundedMean(values)
}

// unboundedMean is mean where a sum is not finite on the way.
func unboundedMean(values []float64) float64 {
	var mean, c float64
	t, n, running := values[0], 1.0, false
	for _, v := range values[1:] {
		n++
		if !running {
			next, nextC := kahansum.Inc(v, t, c)
			if !math.IsInf(next, 0) {
				t, c = next, nextC
				continue
			}
			running = true
			mean = t / (n - 1)
			c /= n - 1
		}
		q := (n - 1) / n
		mean, c = kahansum.Inc(v/n, q*mean, q*c)
	}
	if running {
		return mean + c
	}
	return t/n + c/n
}
