package column

import "slices"

// integers are those of the bucket whose number is entry less 1; of none if entry is
// 0. They are those at places if there are any.
type integers struct {
	entry  int
	places uint64 // serial
	x      []int64
}

// knownBuckets has the integers of the buckets that were decoded last. A bucket is stored as its difference to the one
// below, but series are read in the order of their labels. There +Inf comes first, and the buckets of neighbouring
// histograms take turns.
type knownBuckets struct {
	slots   []integers // a bucket lies at its number modulo their length, which is a power of two
	highest int        // the highest entry that was asked for
}

const (
	// A reader begins with chainMax slots. It takes slotsMax once it is asked for a bucket that it has had to forget.
	slotsMax = 128
	// Longer entries than shortMax use only the first chainMax slots, which bounds the memory.
	shortMax = 256
)

// forget empties the slots.
func (k *knownBuckets) forget() {
	k.highest = 0
	for i := range k.slots {
		k.slots[i].entry = 0
	}
}

// prepare makes room before entry i is decoded.
func (k *knownBuckets) prepare(i int) {
	k.highest = max(k.highest, i)
	if k.slots == nil {
		k.slots = make([]integers, chainMax)
	}
	if hasForgotten := k.highest-i >= chainMax; hasForgotten && len(k.slots) < slotsMax {
		k.slots = append(k.slots, make([]integers, slotsMax-len(k.slots))...)
	}
}

// slotOf returns where the integers of entry i are kept.
func (r *CellReader) slotOf(i int) *integers {
	slots := r.below.slots
	if r.length(i) > shortMax {
		slots = slots[:chainMax]
	}
	return &slots[i&(len(slots)-1)]
}

// bucket decodes entry i, a bucket difference behind whose head c is, from the entries
// below it.
func (r *CellReader) bucket(dst []float64, c cursor, i int) error {
	r.back(&c, i)
	values := c
	d := &r.decoder
	flags := c.u8()
	if c.err != nil {
		return c.result()
	}
	d.plain, d.flags = flags == 0, c.flags
	wanted := d.placesOf(len(dst))
	r.below.prepare(i)
	if err := r.chain(i, wanted); err != nil {
		return err
	}
	d.left = wanted != nil
	x := r.known(i, wanted).x
	bucketValues(dst, x, wanted)
	if !d.plain {
		overlay(values.src, values.off+1, dst)
	}
	return nil
}

// bucketValues sets dst to what the integers x of a bucket stand for but for exceptions.
func bucketValues(dst []float64, x []int64, wanted *places) {
	if wanted == nil {
		x = x[:len(dst)]
		for k := range dst {
			dst[k] = float64(x[k])
		}
		return
	}
	x = x[:len(wanted.at)]
	for k, place := range wanted.at {
		dst[place] = float64(x[k])
	}
}

// number returns the serial of p; without places it is 0.
func (p *places) number() uint64 {
	if p == nil {
		return 0
	}
	return p.serial
}

// known returns the integers of entry i at the wanted places, nil if they are not there.
func (r *CellReader) known(i int, wanted *places) *integers {
	if s := r.slotOf(i); s.entry == i+1 && s.places == wanted.number() {
		return s
	}
	return nil
}

// roomFor returns the place for the integers of entry i at the wanted places. What it
// had stays in front, as it may be that of the bucket below.
func (r *CellReader) roomFor(i int, wanted *places) *integers {
	s := r.slotOf(i)
	n := r.length(i)
	if wanted != nil {
		n = len(wanted.at)
	}
	s.entry, s.places = 0, wanted.number()
	if n > len(s.x) {
		s.x = slices.Grow(s.x, n-len(s.x))
	}
	s.x = s.x[:n]
	return s
}

// chain decodes the integers of entry i, and of what lies below it, as far as they are
// not known.
func (r *CellReader) chain(i int, wanted *places) error {
	var chain [chainMax]uint32
	var c cursor
	n := 0
	for at := i; r.known(at, wanted) == nil; {
		kind := r.plain(&c, at)
		if kind == kindDecimal {
			if r.root(&c, at, wanted); c.err != nil {
				return c.result()
			}
			break
		}
		if kind == kindBucketDiff && n == chainMax {
			c.fail("too many bucket differences on one another")
		}
		if c.err != nil {
			return c.result()
		}
		chain[n] = uint32(at)
		n++
		if at = r.back(&c, at); c.err != nil {
			return c.result()
		}
	}
	for n--; n >= 0; n-- {
		at := int(chain[n])
		r.plain(&c, at)
		below := r.known(r.back(&c, at), wanted)
		sums := r.roomFor(at, wanted)
		if r.decoder.bucketSums(&c, sums.x, below.x, wanted, r.length(at)); c.err != nil {
			return c.result()
		}
		sums.entry = at + 1
	}
	return nil
}

// plain moves c behind the head of entry i, which must be a bucket difference or a decimal.
func (r *CellReader) plain(c *cursor, i int) (kind byte) {
	r.moveTo(c, i)
	kind = c.head(r.length(i))
	if c.err == nil && kind != kindBucketDiff && kind != kindDecimal {
		c.fail("bucket difference to a column without integers")
	}
	return kind
}

// root decodes the integers of entry i, a decimal.
func (r *CellReader) root(c *cursor, i int, wanted *places) {
	n := r.length(i)
	head := readDecimal(c, n)
	if c.err == nil && (head.scaling != scaling{} || head.ulps) {
		c.fail("bucket difference to a column without integers")
	}
	if c.err != nil {
		return
	}
	d, sums := &r.decoder, r.roomFor(i, wanted)
	if wanted == nil {
		d.readSegment(c, sums.x)
	} else if p := d.readInts(c, n); c.err == nil {
		copy(sums.x, d.intsAt(p, wanted))
	}
	if c.end(); c.err == nil {
		sums.entry = i + 1
	}
}

// bucketSums sets x to the sums of the integers below and the differences that c is at,
// at the wanted places of n if there are any.
func (d *Decoder) bucketSums(c *cursor, x, below []int64, wanted *places, n int) {
	switch flags := c.u8(); {
	case c.err != nil:
		return
	case flags == decimalExcept:
		c.skipExceptions(n)
	case flags != 0:
		c.fail("unknown flag of a bucket difference")
	}
	if c.err != nil {
		return
	}
	p := d.readInts(c, n)
	if c.end(); c.err != nil {
		return
	}
	below = below[:len(x)]
	switch {
	case p.steps():
		d.addSteps(x, below, p, wanted)
	case wanted == nil:
		d.ints(d.x[:n], p)
		for k, difference := range d.x[:len(x)] {
			x[k] = below[k] + difference
		}
	default:
		for k, difference := range d.intsAt(p, wanted) {
			x[k] = below[k] + difference
		}
	}
}

// addChanges adds each value of a sparse stream to the change of the next wanted place.
func (d *Decoder) addChanges(changes []int64, p *ints, wanted *places) {
	at, u := d.at[:p.entries], d.u[:p.entries]
	if p.zigzag == 1 {
		for i := range at {
			changes[wanted.before[at[i]]] += unzigzag(u[i] + 1)
		}
		return
	}
	// A range that begins late in a run has most values before its first places. Additions to one
	// place in memory would wait for each other, so those are added up first.
	i := 0
	for place := range min(len(changes), 2) {
		sum := uint64(0)
		for ; i < len(at) && int(wanted.before[at[i]]) == place; i++ {
			sum += u[i] + 1
		}
		changes[place] = int64(sum)
	}
	for ; i < len(at); i++ {
		changes[wanted.before[at[i]]] += int64(u[i] + 1)
	}
}

// addSteps is bucketSums for differences that change where the sparse stream of p says
// so. Runs between changes are short: adding up the changes takes less than filling in
// the runs.
func (d *Decoder) addSteps(x, below []int64, p *ints, wanted *places) {
	n := len(x)
	if wanted != nil {
		n++ // the last changes are those behind all places
	}
	changes := d.x[:n]
	clear(changes)
	switch {
	case wanted == nil:
		for i, at := range d.at[:p.entries] {
			changes[at] = p.residual(d.u[i])
		}
	default:
		d.addChanges(changes, p, wanted)
	}
	difference := p.first
	below = below[:len(x)]
	for k, change := range changes[:len(x)] {
		difference += change
		x[k] = below[k] + difference
	}
}
