package chunks

import "github.com/prometheus/prometheus/model/histogram"

// Dense is a histogram that has a count for every bucket from the lowest to the highest of
// each side, so that arithmetic on histograms of different layouts needs no search. Its
// Class says what the buckets stand for.
type Dense struct {
	Count, Sum, Zero float64
	Sides            [2]Side // positive, negative
}

// Side is the counts of neighbouring buckets, from the one with index First on. All other
// buckets are empty.
type Side struct {
	First  int
	Counts []float64
}

// End returns the index behind the last bucket.
func (s Side) End() int { return s.First + len(s.Counts) }

// Shared returns the counts that s and o have for the buckets that both have.
func (s Side) Shared(o Side) (own, other []float64) {
	first, end := max(s.First, o.First), min(s.End(), o.End())
	if first >= end {
		return nil, nil
	}
	return s.Counts[first-s.First : end-s.First], o.Counts[first-o.First : end-o.First]
}

// at returns the count of any bucket.
func (s Side) at(index int) float64 {
	i := uint(index - s.First)
	if i < uint(len(s.Counts)) {
		return s.Counts[i]
	}
	return 0
}

// fallsFrom reports whether a count of d is below that of before, which is a counter reset.
func (d *Dense) fallsFrom(before *Dense) bool {
	if d.Count < before.Count || d.Zero < before.Zero {
		return true
	}
	for k, was := range before.Sides {
		side := d.Sides[k]
		if side.First == was.First && len(side.Counts) == len(was.Counts) {
			for i, v := range was.Counts {
				if side.Counts[i] < v {
					return true
				}
			}
			continue
		}
		for i, v := range was.Counts {
			if side.at(was.First+i) < v {
				return true
			}
		}
	}
	return false
}

// Filled returns how many buckets are not empty, and how many spans they make.
func (d *Dense) Filled() (buckets, spans int) {
	for k := range d.Sides {
		before := uint64(0)
		for _, v := range d.Sides[k].Counts {
			filled := -bitsOf(v) >> 63 // no count is negative
			buckets += int(filled)
			spans += int(filled &^ before)
			before = filled
		}
	}
	return buckets, spans
}

// Extent is the buckets that some dense histograms have. The zero value has none.
type Extent struct{ First, End int }

// Len returns the number of buckets.
func (e Extent) Len() int { return e.End - e.First }

// With returns the least extent that has the buckets of e and o.
func (e Extent) With(o Extent) Extent {
	switch {
	case o.Len() == 0:
		return e
	case e.Len() == 0:
		return o
	}
	return Extent{min(e.First, o.First), max(e.End, o.End)}
}

// Extent returns the buckets of s.
func (s Side) Extent() Extent { return Extent{s.First, s.End()} }

// Class is what histograms must have in common to be added bucket by bucket: schema, zero
// threshold and custom bounds. A copy stays valid, because nobody changes the bounds.
type Class struct{ class runClass }

// Equal reports whether the classes are the same.
func (c *Class) Equal(o *Class) bool { return c.class.equal(&o.class) }

// SchemaOnly returns the class of histograms whose buckets are left out.
func (c *Class) SchemaOnly() Class { return Class{runClass{schema: c.class.schema}} }

// Empty returns a histogram of the class without observations.
func (c *Class) Empty() histogram.FloatHistogram {
	return histogram.FloatHistogram{Schema: c.class.schema, ZeroThreshold: c.class.threshold, CustomValues: c.class.custom}
}

// Slab hands out the counts of dense histograms. Its zero value is ready.
type Slab struct {
	counts []float64
	used   int
}

// Take returns n counts with undefined contents, which are valid until Reset.
func (s *Slab) Take(n int) []float64 {
	if s.used+n > len(s.counts) {
		// Counts that were handed out keep the old memory alive.
		s.counts, s.used = make([]float64, max(2*len(s.counts), n, 64)), 0
	}
	s.used += n
	return s.counts[s.used-n : s.used : s.used]
}

// Reset makes the memory available again.
func (s *Slab) Reset() { s.used = 0 }

// Cap returns how many counts the slab keeps.
func (s *Slab) Cap() int { return len(s.counts) }
