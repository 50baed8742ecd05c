package column

import (
	"encoding/binary"
	"math"

	"github.com/varve-db/varve/internal/vector"
)

// A column of values:
//
//	u8         bits 0-3 kind; bit 4 integers; bit 5 resets; bit 6 summary; bit 7 is 0
//	[uvarint]  number of resets, if bit 5 is set
//	[summary]  if bit 6 is set, see summary.go
//	body       by kind:
//	  const       u64 bits
//	  constInt    varint x, the value is float64(x)
//	  decimal     u8 scaling (decimal.go); [exceptions]; integers x; [integers ulp]
//	  bits        integers: the ordered bits of each value
//	  dict        u8 entries-1; entries*u64 bits; u8 form and stream of indices
//	  bucketDiff  uvarint back; u8 0 or decimalExcept; [exceptions]; integers:
//	              the difference to the integers of the column that lies back
//	              columns before this one in the cell
//	  raw         n*u64 bits
//	  ref         uvarint back; the column is equal to that one

// Decoder decodes columns. Its zero value is ready; it keeps about 20 KiB of
// scratch, and up to 64 KiB of codebooks, and allocates nothing more once the entropy
// coders have been used.
type Decoder struct {
	streams
	x     [SamplesMax]int64
	plain bool // the values decoded last are known to be plain (Facts)
	flags byte // of their column
	part  Part // what is wanted of the column being decoded
	left  bool // something between the first and last wanted was left out

	sums   Sieve // of the places at which sums are wanted, if they are
	summed bool  // there they are
	total  Total // up to the last of them

	kept   [placesKept]*places
	placed uint64 // how many were made
}

// Facts is what is known of values without a look at them.
type Facts struct {
	Plain  bool // all are finite, none is a stale marker, no 0 has a sign
	Rising bool // Plain, and none is below the one before
	Whole  bool // Plain, and all are integers of at most 2^53 in magnitude
	Summed bool // Whole, and there are sums in place of values: see Sieve
}

// FactsOf finds out what there is to know of values.
func FactsOf(values []float64) Facts {
	if rising, whole, ok := vector.Survey(values); ok {
		return Facts{Plain: true, Rising: rising, Whole: whole}
	}
	if risingIntegers(values) {
		return Facts{Plain: true, Rising: true, Whole: true}
	}
	f, last := Facts{Plain: true, Rising: true, Whole: true}, math.Inf(-1)
	for _, v := range values {
		if v-v != 0 || v == 0 && math.Signbit(v) {
			return Facts{}
		}
		f.Rising = f.Rising && v >= last
		f.Whole = f.Whole && math.Abs(v) <= exactIntMax && v == float64(int64(v))
		last = v
	}
	return f
}

// risingIntegers recognizes a counter with one branch a value.
func risingIntegers(values []float64) bool {
	last := int64(0)
	for _, v := range values {
		n := int64(v)
		if (math.Float64bits(float64(n))^math.Float64bits(v))|uint64(n|(n-last))>>63 != 0 {
			return false
		}
		last = n
	}
	return last <= exactIntMax
}

// Before returns what is known of values that f is about, last being the last of
// them, followed by those that next is about, of which first is the first.
func (f Facts) Before(next Facts, last, first float64) Facts {
	return Facts{f.Plain && next.Plain, f.Rising && next.Rising && first >= last, f.Whole && next.Whole, f.Summed && next.Summed}
}

// Facts returns what is known of the values decoded last.
func (d *Decoder) Facts() Facts {
	return Facts{d.plain, d.plain && d.flags&flagResets == 0, d.plain && d.flags&flagIntegers != 0, d.summed}
}

// Values decodes src, a column of len(dst) values, into dst. Columns of a cell
// that refer to others are decoded by CellReader.
func (d *Decoder) Values(dst []float64, src []byte) error {
	c := cursor{src: src}
	kind := c.head(len(dst))
	d.body(&c, kind, dst)
	c.end()
	return c.result()
}

// head reads the head of a column of n values, which the body follows.
func (c *cursor) head(n int) (kind byte) {
	if n < 1 || n > SamplesMax {
		c.fail("number of values outside of 1 to 1024")
		return 0
	}
	flags := c.u8()
	c.flags = flags
	if flags&flagReserved != 0 {
		c.fail("reserved flag is set")
	}
	if flags&flagResets != 0 {
		c.count(n-1, "more resets than values")
	}
	if flags&flagSummary != 0 {
		c.summarized = c.off
		c.skipSummary()
	}
	return flags & kindMask
}

func (d *Decoder) body(c *cursor, kind byte, dst []float64) {
	d.plain, d.flags = false, c.flags
	if c.err != nil {
		return
	}
	switch kind {
	case kindConst:
		bits := c.u64()
		d.plain = bits&math.MaxInt64 < infBits && bits != 1<<63
		d.constant(c, dst, math.Float64frombits(bits))
	case kindConstInt:
		d.plain = true
		d.constant(c, dst, float64(c.constInt()))
	case kindDecimal:
		head := readDecimal(c, len(dst))
		d.plain = head.exceptions == 0 && (!head.ulps || c.summarizedPlain())
		if done := d.settleSieve(c); done {
			return
		}
		if c.err == nil {
			d.decimal(c, head, dst)
		}
		if c.err == nil && head.exceptions > 0 {
			overlay(c.src, head.exceptions, dst)
		}
	case kindBits:
		d.plain = c.summarizedPlain()
		if done := d.settleSieve(c); !done {
			d.bits(c, dst)
		}
	case kindDict:
		d.dict(c, dst)
	case kindRaw:
		src := c.take(8 * len(dst))
		for i := range len(src) / 8 {
			dst[i] = math.Float64frombits(binary.LittleEndian.Uint64(src[8*i:]))
		}
	case kindBucketDiff, kindRef:
		c.fail("column refers to another one outside of a cell")
	default:
		c.fail("unknown kind of column")
	}
}

// constant sets the wanted places of dst to v. Most series of kube-state-metrics are constant, and a graph of days
// looks at few of their samples.
func (d *Decoder) constant(c *cursor, dst []float64, v float64) {
	if done := d.settleSieve(c); done {
		return
	}
	if !d.wantsFew() {
		fill(dst, v)
		return
	}
	d.left = true
	for at := range d.part.wanted(len(dst)) {
		dst[at] = v
	}
}

// settleSieve drops a sieve that does not suit the column. If the sieve wants no value, it passes over the body.
func (d *Decoder) settleSieve(c *cursor) (done bool) {
	if !d.part.Sieve.Suits(d.Facts()) {
		d.part.Sieve = Sieve{}
	}
	if !d.part.Sieve.Stale || c.err != nil {
		return false
	}
	c.off, d.left = len(c.src), true
	d.flags = flagResets // of values that are not there nothing more is known
	return true
}

func (c *cursor) constInt() int64 {
	x := c.varint()
	if x >= constIntMax || x <= -constIntMax {
		c.fail("constant integer too large")
	}
	return x
}

func (d *Decoder) bits(c *cursor, dst []float64) {
	p := d.readInts(c, len(dst))
	if c.err != nil {
		return
	}
	if d.wantsFew() {
		d.pickFew(dst, p, orderedFloat)
		return
	}
	x, done := d.x[:len(dst)], 0
	if p.predictor == predictDelta && !p.sparse {
		deltas := vector.Deltas{Sum: p.first, Base: p.base}
		done = deltas.Ordered(dst, d.u[:len(dst)], p.zigzag == 1)
		p.first = deltas.Sum
		predictInts[predictDelta][p.zigzag](x[done:], d.u[done:len(dst)], &p.prediction)
	} else {
		d.ints(x, p)
	}
	for i := done; i < len(x); i++ {
		dst[i] = orderedFloat(x[i])
	}
}

func orderedFloat(x int64) float64 { return math.Float64frombits(orderedBits(uint64(x))) }

func (d *Decoder) dict(c *cursor, dst []float64) {
	entries := int(c.u8()) + 1
	table := c.take(8 * entries)
	if c.err != nil {
		return
	}
	var values [256]float64
	for i := range entries {
		values[i] = math.Float64frombits(binary.LittleEndian.Uint64(table[8*i:]))
	}
	d.nested(c, len(dst))
	if c.err != nil {
		return
	}
	for i, index := range d.u[:len(dst)] {
		if index >= uint64(entries) {
			c.fail("index outside of the dictionary")
			return
		}
		dst[i] = values[uint8(index)]
	}
}
