package column

import "github.com/varve-db/varve/internal/vector"

// FewEvery is the distance from which a sieve wants few values, as a graph does of samples at 1 s.
// Such a series has too many columns for the decoder to keep their places.
const FewEvery = 48

func (d *Decoder) wantsFew() bool { return d.part.Sieve.Every >= FewEvery }

// pickFew sets the wanted places of dst to the floats of a column. Between them it only adds up differences.
func (d *Decoder) pickFew(dst []float64, p *ints, floatOf func(x int64) float64) {
	d.dense(p, len(dst))
	if p.predictor != predictDelta {
		d.ints(d.x[:len(dst)], p)
	}
	d.left = true
	part := d.part.within(len(dst))
	stops := part.Sieve.stops(part.From+1, part.To-1)
	x, from := p.first, 0
	for at := part.From; from <= at && at < part.To; at = stops.next() {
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
