package column

import (
	"math"

	"github.com/varve-db/varve/internal/vector"
)

// A decimal column writes a value v as an integer x and a correction ulp:
//
//	v = frombits(bits(q) + ulp)    q = scaled(x)
//
// where ulp is added modulo 2^64, so any v can be written with any x. How x is
// scaled is the column's rule:
//
//	quotient  float64(x) / 10^e, correctly rounded; float64(x) if e is 0
//	product   float64(x) * inverse(10^e), for exporters that multiply by 0.001
//	twice     float64(x) / 1000 / 1000 (e is 6), for exporters that divide twice
//
// The quotient is computed from the reciprocal by two fused operations:
//
//	q = f*inverse;  q = FMA(FMA(-q, 10^e, f), inverse, q)
//
// For every integer x and e up to 15 that is the correctly rounded quotient: the
// inner remainder is exact, as 10^e = 5^e*2^e has at most 35 significant bits,
// and no quotient is so near to the middle between two floats (they keep a
// distance of 2^-36 of their spacing, and are never the middle itself, as the
// middle has 54 significant bits) that the reciprocal's error could matter.
const (
	ruleQuotient = 0
	ruleProduct  = 1
	ruleTwice    = 2

	decimalExponent = 0x0f
	decimalRule     = 4 // shift of the rule, 2 bits
	decimalExcept   = 0x40
	decimalUlps     = 0x80

	exponentMax   = 15
	twiceExponent = 6
)

// powers are 10^0 to 10^15, all exact.
var powers = [exponentMax + 1]float64{
	1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15,
}

// inverses are the floats nearest to 10^0 to 10^-15; constants of the format.
var inverses = [exponentMax + 1]float64{
	1, 1e-1, 1e-2, 1e-3, 1e-4, 1e-5, 1e-6, 1e-7, 1e-8, 1e-9, 1e-10, 1e-11, 1e-12, 1e-13, 1e-14, 1e-15,
}

// scaling is a rule with its exponent.
type scaling struct {
	exponent uint8
	rule     uint8
}

// scaled returns the float that x stands for without correction.
func (s scaling) scaled(x int64) float64 {
	f := float64(x)
	switch {
	case s.rule == ruleTwice:
		return f / 1000 / 1000
	case s.rule == ruleProduct:
		return float64(f * inverses[s.exponent])
	case s.exponent == 0:
		return f
	default:
		inverse := inverses[s.exponent]
		q := float64(f * inverse)
		return math.FMA(math.FMA(-q, powers[s.exponent], f), inverse, q)
	}
}

// valid reports whether the format knows s.
func (s scaling) valid() bool {
	switch s.rule {
	case ruleQuotient:
		return true
	case ruleProduct:
		return s.exponent > 0
	default:
		return s.rule == ruleTwice && s.exponent == twiceExponent
	}
}

// decimal is the head of a decimal column.
type decimal struct {
	scaling
	ulps       bool
	exceptions int // where the exceptions start, or 0 if there are none
}

func readDecimal(c *cursor, n int) decimal {
	head := c.u8()
	d := decimal{scaling: scaling{exponent: head & decimalExponent, rule: head >> decimalRule & 3}}
	d.ulps = head&decimalUlps != 0
	if !d.valid() {
		c.fail("unknown scaling of a decimal column")
	}
	if head&decimalExcept != 0 {
		d.exceptions = c.off
		c.skipExceptions(n)
	}
	return d
}

// decimal decodes the integers (and corrections) that c is at into dst.
func (d *Decoder) decimal(c *cursor, head decimal, dst []float64) {
	d.pass, d.direct = d.passable(c), head.scaling == scaling{} && d.part.Sieve.Every == 0 || d.wantsFew()
	d.narrows = d.direct && d.sums.Sums && d.pass == 0
	p := d.readInts(c, len(dst))
	d.pass, d.direct, d.narrows = 0, false, false
	if c.err != nil {
		return
	}
	summable := d.sums.Sums && d.Facts().Whole && !head.ulps
	switch {
	case d.wantsFew() && !p.steps():
		d.pickFew(dst, p, head.scaled)
	case p.tokens != nil && summable && d.sumTokens(p, dst):
	case p.tokens != nil && d.walk(p, dst):
	case p.steps() && d.wantsFew():
		d.pickSteps(dst, p, head.scaling)
	case p.steps():
		d.decimalSteps(p, head.scaling, dst)
	case head.rule == ruleTwice:
		x := d.x[:len(dst)]
		d.ints(x, p)
		for i, v := range x {
			dst[i] = head.scaled(v)
		}
	default:
		if d.part.Sieve.Every > 0 {
			// What takes more than half of them takes as much as all.
			if places := d.placesOf(len(dst)); places != nil && len(places.at) < len(dst)/2 {
				head.scaleTo(dst, d.intsAt(p, places), places)
				d.left = true
				break
			}
		}
		d.dense(p, len(dst))
		p.divisor, p.inverse = powers[head.exponent], inverses[head.exponent]
		loops := &predictQuotient
		switch {
		case head.rule == ruleProduct:
			loops = &predictProduct
		case head.exponent == 0:
			loops = &predictWhole
		}
		part := d.part.within(len(dst))
		from := 0
		if p.passed > 0 {
			from = part.From
			p.first = lastUnits(c, len(dst)) - p.sum(d.u[from:len(dst)])
		} else {
			from = p.skip(d.u[:part.From])
		}
		from += p.deltas(dst[from:part.To], d.u[from:part.To], head.scaling)
		loops[p.predictor][p.zigzag](dst[from:part.To], d.u[from:part.To], &p.prediction)
	}
	if head.ulps {
		d.correct(c, dst)
	}
}

// deltas does what the loops of predict_gen.go do with a part at the beginning of the
// residuals u, makes p go on behind it, and returns its length.
func (p *prediction) deltas(dst []float64, u []uint64, s scaling) (n int) {
	if p.predictor != predictDelta || s.rule == ruleTwice {
		return 0
	}
	d := vector.Deltas{Sum: p.first, Base: p.base, Scale: s.vector()}
	if p.zigzag == 1 {
		n = d.Zigzag(dst, u)
	} else {
		n = d.Offset(dst, u)
	}
	p.first = d.Sum
	return n
}

// vector returns the scaling for package vector, which does not know ruleTwice.
func (s scaling) vector() vector.Scale {
	scale := vector.Scale{Inverse: inverses[s.exponent], Power: powers[s.exponent], Correction: inverses[s.exponent]}
	if s.rule == ruleProduct {
		scale.Correction = 0
	}
	return scale
}

// passable returns how many values at the beginning of the column behind whose head c
// is may be passed over: those before the wanted ones, if the last integer is known
// from the summary.
func (d *Decoder) passable(c *cursor) int {
	if d.part.Sieve.Every > 0 || !d.plain || c.flags&flagSummary == 0 || c.src[c.summarized]&summaryForm != summaryDecimal {
		return 0
	}
	return d.part.From
}

// lastUnits returns the last integer of the column of n values behind whose head c is,
// from its summary.
func lastUnits(c *cursor, n int) int64 {
	summary := cursor{src: c.src, off: c.summarized}
	s := summary.summary(n)
	return s.units[1]
}

// decimalSteps fills dst with the runs of a column that changes seldom.
func (d *Decoder) decimalSteps(p *ints, s scaling, dst []float64) {
	x, at := p.first, 0
	for i := range p.entries {
		end := int(d.at[i])
		fillRun(dst, at, end, s.scaled(x))
		x += p.residual(d.u[i])
		at = end
	}
	fill(dst[at:], s.scaled(x))
}

// correct adds the corrections that c is at to dst.
func (d *Decoder) correct(c *cursor, dst []float64) {
	p := d.readInts(c, len(dst))
	if c.err != nil {
		return
	}
	if p.sparse && p.predictor == predictNone && p.base == 0 {
		for i, at := range d.at[:p.entries] {
			dst[at] = addUlps(dst[at], p.residual(d.u[i]))
		}
		return
	}
	d.ints(d.x[:len(dst)], p)
	for i, ulps := range d.x[:len(dst)] {
		dst[i] = addUlps(dst[i], ulps)
	}
}

func addUlps(q float64, ulps int64) float64 {
	return math.Float64frombits(math.Float64bits(q) + uint64(ulps))
}
