package window

import (
	"math"

	"github.com/prometheus/prometheus/util/kahansum"

	"github.com/varve-db/varve/internal/vector"
)

// A regression needs four compensated sums of each window, where x is a sample's time in
// seconds from an origin and y its value:
//
//   - The sum of y is sum_over_time.
//   - The sums of x and of x squared depend on the times alone. Series with the same times
//     share them, and so do windows whose samples lie alike.
//   - Each product of x and y is rounded, and x differs from window to window. No running sum
//     gives these bits, so each window is added up, four at a time.

// The times that regressions count from.
const (
	fromFirst      = iota // sample of the window: deriv
	fromEvaluation        // of the step: predict_linear
)

// fit is what the times of a window contribute to its regression: the compensated
// sums of x and of x squared.
type fit struct{ x, squares float64 }

// lanes are four windows side by side. Shorter ones go on with an x of 0, which changes no
// sum unless y is not finite there.
type lanes struct {
	x, y, ones [4][]float64
	lengths    [4]int
	firsts     [4]int64 // the first x, in milliseconds
	n          int      // the longest, up to a multiple of four
	fits       [4]fit
	values     []float64 // from base on, with zeros behind them
	base       int
}

func deriv(dst []float64, s Samples, b *Bounds, _ [][]float64, scratch *Scratch) bool {
	regress(dst, s, b, nil, scratch)
	return true
}

// predict is predict_linear; its parameter is how many seconds it looks ahead.
func predict(dst []float64, s Samples, b *Bounds, params [][]float64, scratch *Scratch) bool {
	if len(params) < 1 {
		return false
	}
	regress(dst, s, b, params[0], scratch)
	return true
}

// regress finds for each window the line with the least squares. It sets dst to the line's value so
// many seconds ahead of the step, or to its slope per second if ahead is nil.
func regress(dst []float64, s Samples, b *Bounds, ahead []float64, scratch *Scratch) {
	from := fromEvaluation
	if ahead == nil {
		from = fromFirst
	}
	sum(dst, s, b, nil, scratch)
	known := len(b.fits[from]) == len(dst)
	fits := grown(&b.fits[from], len(dst))
	var l lanes
	l.prepare(s, b, scratch)
	changes := 0 // the first sample behind a window's first one that may differ from it
	for first := 0; first < len(dst); first += 4 {
		if moved := l.load(&s, b, first, from); moved && !known {
			l.fit()
		}
		if !known {
			copy(fits[first:], l.fits[:])
		}
		var xy [4]float64
		added := false
		for i := first; i < min(first+4, len(dst)); i++ {
			begin, end := int(b.From[i]), int(b.To[i])
			if end-begin < 2 {
				dst[i] = Absent
				continue
			}
			for changes = max(changes, begin+1); changes < end && s.Values[changes] == s.Values[changes-1]; {
				changes++
			}
			slope, intercept := 0.0, s.Values[begin]
			if changes < end {
				if !added {
					l.products(&xy, &l.x, &l.y)
					added = true
				}
				slope, intercept = fits[i].line(dst[i], xy[i-first], float64(end-begin))
			} else if math.IsInf(intercept, 0) {
				slope = math.NaN()
				intercept = slope
			}
			dst[i] = slope
			if ahead != nil {
				dst[i] = along(ahead[i], slope, intercept)
			}
		}
	}
}

// along returns the value of a line after so many seconds.
func along(seconds, slope, intercept float64) float64 { return slope*seconds + intercept }

// line returns the slope, and the value at the origin, from the sums of n values and of x times them.
func (f fit) line(y, xy, n float64) (slope, intercept float64) {
	covariance := xy - f.x*y/n
	variance := f.squares - f.x*f.x/n
	slope = covariance / variance
	return slope, y/n - slope*f.x/n
}

// prepare gives the lanes their memory.
func (l *lanes) prepare(s Samples, b *Bounds, scratch *Scratch) {
	base, end := b.span()
	width := (b.longestWindow() + 3) &^ 3
	used := min(len(l.x), len(b.From))
	room := grown(&scratch.floats, (used+2)*width+end-base)
	ones := room[used*width:][:width]
	l.base = base
	l.values = room[(used+1)*width:]
	clear(room[:used*width])
	clear(l.values[copy(l.values, s.Values[base:end]):])
	for k := range ones {
		ones[k] = 1
	}
	for i := range l.x {
		l.x[i] = room[min(i, used)*width:][:width] // lanes without a window only read
		l.ones[i] = ones
	}
}

// load puts the windows from step first on into the lanes, and reports whether any x has changed.
func (l *lanes) load(s *Samples, b *Bounds, first, from int) (moved bool) {
	for lane := range l.x {
		i := first + lane
		if i >= len(b.From) {
			l.y[lane] = l.values
			continue
		}
		times := s.Times[b.From[i]:b.To[i]]
		l.y[lane] = l.values[int(b.From[i])-l.base:]
		if len(times) < 2 {
			continue
		}
		origin := times[0]
		if from == fromEvaluation {
			origin = b.evalStart + int64(i)*b.evalStep
		}
		if s.Rhythm.Exact() && l.lengths[lane] == len(times) && l.firsts[lane] == times[0]-origin {
			continue
		}
		x := l.x[lane]
		for k := vector.Seconds(x, times, origin); k < len(times); k++ {
			x[k] = float64(times[k]-origin) / 1e3
		}
		clear(x[len(times):max(l.lengths[lane], len(times))])
		l.lengths[lane] = len(times)
		l.firsts[lane] = times[0] - origin
		moved = true
	}
	l.n = (max(l.lengths[0], l.lengths[1], l.lengths[2], l.lengths[3]) + 3) &^ 3
	return moved
}

// fit computes the fits of the lanes.
func (l *lanes) fit() {
	var x, squares [4]float64
	l.products(&x, &l.x, &l.ones)
	l.products(&squares, &l.x, &l.x)
	for i := range l.fits {
		l.fits[i] = fit{x[i], squares[i]}
	}
}

// products sets sums to the compensated sum of x times y in each lane.
func (l *lanes) products(sums *[4]float64, x, y *[4][]float64) {
	done := vector.Products(sums, x, y, l.n)
	for i, n := range l.lengths {
		if !done || !finite(sums[i]) {
			sums[i] = sumOfProducts(x[i][:n], y[i][:n])
		}
	}
}

// sumOfProducts returns the compensated sum of x times y.
func sumOfProducts(x, y []float64) float64 {
	var t, c float64
	y = y[:len(x)]
	for k, at := range x {
		t, c = add(at*y[k], t, c)
	}
	if finite(t) && finite(c) {
		return t + c
	}
	t, c = 0, 0
	for k, at := range x {
		t, c = kahansum.Inc(at*y[k], t, c)
	}
	return t + c
}
