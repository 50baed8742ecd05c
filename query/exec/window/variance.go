package window

import (
	"math"

	"github.com/prometheus/prometheus/util/kahansum"

	"github.com/varve-db/varve/internal/vector"
)

func stddev(dst []float64, s Samples, b *Bounds, params [][]float64, scratch *Scratch) bool {
	stdvar(dst, s, b, params, scratch)
	for i, to := range b.To {
		if b.From[i] < to {
			dst[i] = math.Sqrt(dst[i])
		}
	}
	return true
}

// stdvar computes several windows at a time: each operation waits for the one before it,
// and there is time for those of other windows.
func stdvar(dst []float64, s Samples, b *Bounds, _ [][]float64, _ *Scratch) bool {
	b.inGroups(dst, vector.Lanes, func(steps stepGroup) { variances(dst, s.Values, b, steps.at[:steps.n]) })
	return true
}

// lanesMin is the number of windows from which vector instructions pay.
const lanesMin = 3

// variances computes up to vector.Lanes steps: together as far as all their windows reach, the rest in pairs.
func variances(dst, values []float64, b *Bounds, steps []int) {
	var all vector.Spreads
	seen := 0
	if len(steps) >= lanesMin {
		var starts [vector.Lanes]int
		shortest := math.MaxInt
		for lane := range starts {
			i := steps[min(lane, len(steps)-1)]
			starts[lane] = int(b.From[i])
			shortest = min(shortest, int(b.To[i]-b.From[i]))
		}
		seen = vector.Welford(&all, values, &starts, shortest)
	}
	begun := func(lane int) (spread, []float64) {
		i := steps[lane]
		return spread{all.Mean[lane], all.MeanC[lane], all.Squares[lane], all.SquaresC[lane]}, values[b.From[i]:b.To[i]]
	}
	for lane := 0; lane < len(steps); lane += 2 {
		p, one := begun(lane)
		if lane+1 == len(steps) {
			dst[steps[lane]] = p.of(one, seen)
			break
		}
		q, other := begun(lane + 1)
		dst[steps[lane]], dst[steps[lane+1]] = twoVariances(p, q, one, other, seen)
	}
}

// spread is the mean and the squared distances from it, with compensated sums,
// after Welford.
type spread struct{ mean, meanC, squares, squaresC float64 }

// of returns the variance of values, of which p has seen so many.
func (p spread) of(values []float64, seen int) float64 {
	n := float64(seen)
	for _, v := range values[seen:] {
		n++
		away := v - (p.mean + p.meanC)
		p.mean, p.meanC = add(away/n, p.mean, p.meanC)
		p.squares, p.squaresC = add(away*(v-(p.mean+p.meanC)), p.squares, p.squaresC)
	}
	if finite(p.mean) && finite(p.meanC) && finite(p.squares) && finite(p.squaresC) {
		return (p.squares + p.squaresC) / n
	}
	return unboundedVariance(values)
}

// twoVariances returns the variances of two windows, of which p and q have seen so many values.
func twoVariances(p, q spread, a, b []float64, seen int) (float64, float64) {
	common := min(len(a), len(b))
	n := float64(seen)
	others := b[seen:common]
	for k, v := range a[seen:common] {
		n++
		w := others[k]
		awayV, awayW := v-(p.mean+p.meanC), w-(q.mean+q.meanC)
		p.mean, p.meanC = add(awayV/n, p.mean, p.meanC)
		q.mean, q.meanC = add(awayW/n, q.mean, q.meanC)
		p.squares, p.squaresC = add(awayV*(v-(p.mean+p.meanC)), p.squares, p.squaresC)
		q.squares, q.squaresC = add(awayW*(w-(q.mean+q.meanC)), q.squares, q.squaresC)
	}
	return p.of(a, common), q.of(b, common)
}

// unboundedVariance is the variance where a sum is not finite on the way.
func unboundedVariance(values []float64) float64 {
	var n, mean, meanC, squares, squaresC float64
	for _, v := range values {
		n++
		away := v - (mean + meanC)
		mean, meanC = kahansum.Inc(away/n, mean, meanC)
		squares, squaresC = kahansum.Inc(away*(v-(mean+meanC)), squares, squaresC)
	}
	return (squares + squaresC) / n
}
