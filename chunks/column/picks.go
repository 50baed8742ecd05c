package column

import (
	"iter"

	"github.com/varve-db/varve/internal/vector"
)

// FewEvery is the distance from which a sieve wants few values, as a graph does of samples at 1 s.
// Such a series has too many columns for the decoder to keep their places.
const FewEvery = 48

func (d *Decoder) wantsFew() bool { return d.part.Sieve.Every >= FewEvery }

// wanted yields the positions that p wants of a column of n values, in order. Its sieve must have an Every.
func (p Part) wanted(n int) iter.Seq[int] {
	return func(yield func(int) bool) {
		part := p.within(n)
		stops := part.Sieve.stops(part.From+1, part.To-1)
		for at, before := part.From, -1; before < at && at < part.To && yield(at); {
			before, at = at, stops.next()
		}
	}
}

// pickSteps is pickFew for a column that changes seldom.
func (d *Decoder) pickSteps(dst []float64, p *ints, s scaling) {
	d.left = true
	x, changes := p.first, 0
	v := s.scaled(x)
	for at := range d.part.wanted(len(dst)) {
		for ; changes < p.entries && int(d.at[changes]) <= at; changes++ {
			x += p.residual(d.u[changes])
			v = s.scaled(x)
		}
		dst[at] = v
	}
}

// pickFew sets the wanted places of dst to the floats of a column. Between them it only adds up differences.
func (d *Decoder) pickFew(dst []float64, p *ints, floatOf func(x int64) float64) {
	d.dense(p, len(dst))
	if p.predictor != predictDelta {
		d.ints(d.x[:len(dst)], p)
	}
	d.left = true
	x, from := p.first, 0
	for at := range d.part.wanted(len(dst)) {
		switch {
		case p.predictor != predictDelta:
			x = d.x[at]
		case p.tokens != nil:
			x, _ = p.addUp(p.tokens[from:at+1], x, 0)
		default:
			x += d.longSum(p, d.u[from:at+1])
		}
		dst[at] = floatOf(x)
		from = at + 1
	}
}

// longSum is p.sum for many residuals. It overwrites d.x.
func (d *Decoder) longSum(p *ints, u []uint64) int64 {
	if p.zigzag == 1 {
		n, sum := vector.FoursZigzag(d.x[:], u, 0)
		return sum + p.sum(u[4*n:])
	}
	n, sum := vector.FoursOffset(d.x[:], u, 0)
	return sum + int64(4*n)*p.base + p.sum(u[4*n:])
}
