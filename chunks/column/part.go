package column

import (
	"math"

	"github.com/varve-db/varve/internal/vector"
)

// Part says which values of a column are wanted: of those in [From, To) the first,
// the last, and what the sieve lets through. The others may get any contents,
// which takes less. The zero value wants all.
type Part struct {
	From, To int // To is the end of the column if it is 0
	Sieve    Sieve
	Total    Total // of what is before the part, where the sieve wants sums
}

// Sieve lets positions through that are First or Second modulo Every; all if Every
// is 0. Steps of a grid look at such positions where samples keep a rhythm.
type Sieve struct {
	Every, First, Second int
	// Rising says that it is for values that never fall: where the column does not
	// say so itself (Facts), it lets all through.
	Rising bool
	// Plain is like Rising, for values without stale markers.
	Plain bool
	// Stale says that only stale markers matter: where the column says itself that it is
	// plain (Facts), it lets nothing through, neither first nor last, else all.
	Stale bool
	// Sums says that places are to hold sums in place of values: of all wanted values up
	// to there and of those before the part. They do where values are whole numbers whose
	// sums are exact (Facts); else it lets all through.
	Sums bool
	// Starts is for the reader of a whole series. Decoders ignore it.
	Starts WantedStarts
}

// WantedStarts says of which series the start timestamps are wanted.
type WantedStarts uint8

// The start timestamps of all series, of those whose values may fall, or of none.
const (
	AllStarts WantedStarts = iota
	StartsIfFalling
	NoStarts
)

// Suits reports whether the sieve may leave out values with these facts.
func (s Sieve) Suits(known Facts) bool {
	if s.Rising {
		return known.Rising
	}
	return known.Plain || !s.Plain && !s.Stale
}

// SkipsMarkers reports whether the sieve is that of a range function, to which a stale marker is no sample.
func (s Sieve) SkipsMarkers() bool { return s.Rising || s.Plain || s.Stale }

// Behind returns what p, a part of columns one after the other, wants of a column of n
// values that lies behind as many as before; p must want something there.
func (p Part) Behind(before, n int) Part {
	return Part{From: max(p.From-before, 0), To: min(p.To-before, n), Sieve: p.Sieve.Behind(before), Total: p.Total}
}

// Behind returns the sieve of the positions behind as many as before.
func (s Sieve) Behind(before int) Sieve {
	if s.Every > 0 {
		s.First, s.Second = modulo(s.First-before, s.Every), modulo(s.Second-before, s.Every)
	}
	return s
}

func modulo(a, b int) int {
	if a %= b; a < 0 {
		a += b
	}
	return a
}

// within returns p with bounds that fit a column of n values.
func (p Part) within(n int) Part {
	if p.To <= 0 || p.To > n {
		p.To = n
	}
	p.From = min(max(p.From, 0), p.To)
	return p
}

// places are the positions that a part of a column of n values wants.
type places struct {
	part   Part
	n      int
	serial uint64   // no other places of the decoder have the same; 0 for none
	at     []uint16 // ascending
	// Places [from, to) lie four behind the one before, as where samples of 15 s are
	// looked at each minute.
	from, to int
	// before tells of every position how many places lie before it.
	before [SamplesMax]uint16
}

// placesKept is how many a decoder remembers: a series' columns take turns.
const placesKept = 4

// placesOf returns the places of d's part of a column of n values whose facts d has;
// nil if there is little that it does not want.
func (d *Decoder) placesOf(n int) *places {
	part := d.part
	if !part.Sieve.Suits(d.Facts()) {
		part.Sieve = Sieve{}
	}
	part.Sieve = Sieve{Every: part.Sieve.Every, First: part.Sieve.First, Second: part.Sieve.Second}
	part.Total = Total{} // each series has its own
	if part == (Part{}) {
		return nil
	}
	part = part.within(n)
	for _, kept := range d.kept {
		if kept != nil && kept.part == part && kept.n == n {
			return kept.unlessMost()
		}
	}
	slot := &d.kept[d.placed%placesKept]
	if *slot == nil {
		*slot = &places{}
	}
	d.placed++
	p := *slot
	p.part, p.n, p.serial = part, n, d.placed
	p.find()
	return p.unlessMost()
}

// find finds the places of the part.
func (p *places) find() {
	p.at = p.at[:0]
	from, to, sieve := p.part.From, p.part.To, p.part.Sieve
	every := max(sieve.Every, 1)
	// The next positions that the sieve lets through.
	first, second := from+modulo(sieve.First-from, every), from+modulo(sieve.Second-from, every)
	behind := 0 // the position behind the last place
	for i := from; i < to; {
		k := len(p.at)
		p.at = append(p.at, uint16(i))
		for ; behind <= i; behind++ {
			p.before[behind] = uint16(k)
		}
		if first <= i {
			first += every
		}
		if second <= i {
			second += every
		}
		if i = min(first, second); i >= to && behind < to {
			i = to - 1
		}
	}
	for k := len(p.at); behind < p.n; behind++ {
		p.before[behind] = uint16(k)
	}
	p.fours()
}

// fours finds from and to.
func (p *places) fours() {
	p.from, p.to = 0, 0
	for k := 1; k < len(p.at); k++ {
		switch four := p.at[k]-p.at[k-1] == 4; {
		case !four && p.from < p.to:
			return
		case four && p.from == p.to:
			p.from, p.to = k, k+1
		case four:
			p.to = k + 1
		}
	}
}

// unlessMost returns p unless most positions are wanted.
func (p *places) unlessMost() *places {
	if len(p.at) > p.n*3/4 {
		return nil
	}
	return p
}

// intsAt decodes the integers of p at the wanted places. The result is d's.
func (d *Decoder) intsAt(p *ints, wanted *places) []int64 {
	n, at := wanted.n, wanted.at
	d.dense(p, n)
	x, u := d.x[:len(at)], d.u[:n]
	switch {
	case p.predictor == predictNone:
		for k, place := range at {
			if x[k] = p.base + int64(u[place]); p.zigzag == 1 {
				x[k] = unzigzag(u[place])
			}
		}
	case p.predictor == predictDelta && p.zigzag == 1:
		zigzagSums(x, p.first, u, wanted)
	case p.predictor == predictDelta:
		offsetSums(x, p, u, wanted)
	default:
		predictInts[p.predictor][p.zigzag](d.x[:n], u, &p.prediction)
		for k, place := range at { // no place is before its number
			x[k] = d.x[place]
		}
	}
	return x
}

// offsetSums sets x to the sums of the residuals up to each place.
func offsetSums(x []int64, p *ints, u []uint64, wanted *places) {
	sum, i := uint64(p.first), 0
	for k, place := range wanted.at[:wanted.from] {
		end := int(place) + 1
		sum += sumOf(u[i:end])
		x[k], i = int64(sum), end
	}
	rest := u[i:]
	done, last := vector.FoursOffset(x[wanted.from:wanted.to], rest, int64(sum))
	rest, sum = rest[4*done:], uint64(last)
	for k := wanted.from + done; k < wanted.to && len(rest) >= 4; k++ {
		w := rest[:4:4]
		sum += w[0] + w[1] + (w[2] + w[3])
		rest = rest[4:]
		x[k] = int64(sum)
	}
	i = len(u) - len(rest)
	for k, place := range wanted.at[wanted.to:] {
		end := int(place) + 1
		for ; i < end; i++ {
			sum += u[i]
		}
		x[wanted.to+k] = int64(sum)
	}
	for k, place := range wanted.at {
		x[k] += p.base * (int64(place) + 1)
	}
}

// zigzagSums is offsetSums for zigzag residuals.
func zigzagSums(x []int64, sum int64, u []uint64, wanted *places) {
	i := 0
	for k, place := range wanted.at[:wanted.from] {
		end := int(place) + 1
		sum += sumZigzag(u[i:end])
		x[k], i = sum, end
	}
	rest := u[i:]
	done, sum := vector.FoursZigzag(x[wanted.from:wanted.to], rest, sum)
	rest = rest[4*done:]
	for k := wanted.from + done; k < wanted.to && len(rest) >= 4; k++ {
		w := rest[:4:4]
		sum += unzigzag(w[0]) + unzigzag(w[1]) + (unzigzag(w[2]) + unzigzag(w[3]))
		rest = rest[4:]
		x[k] = sum
	}
	i = len(u) - len(rest)
	for k, place := range wanted.at[wanted.to:] {
		end := int(place) + 1
		sum += sumZigzag(u[i:end])
		x[wanted.to+k], i = sum, end
	}
}

// scaleTo sets dst at each place to what the integer x stands for.
func (s scaling) scaleTo(dst []float64, x []int64, wanted *places) {
	from, at := wanted.from, wanted.at
	s.scaleAt(dst, x[:from], at[:from])
	if from < wanted.to && s.rule != ruleTwice {
		scale := s.vector()
		from += vector.ScaleFours(dst[at[from]:], x[from:wanted.to], &scale)
	}
	s.scaleAt(dst, x[from:], at[from:])
}

// scaleAt is scaleTo for any places.
func (s scaling) scaleAt(dst []float64, x []int64, at []uint16) {
	x = x[:len(at)]
	inverse, power := inverses[s.exponent], powers[s.exponent]
	switch {
	case s.rule == ruleTwice:
		for k, place := range at {
			dst[place] = s.scaled(x[k])
		}
	case s.rule == ruleProduct:
		for k, place := range at {
			dst[place] = float64(float64(x[k]) * inverse)
		}
	case s.exponent == 0:
		for k, place := range at {
			dst[place] = float64(x[k])
		}
	default:
		for k, place := range at {
			f := float64(x[k])
			q := float64(f * inverse)
			dst[place] = math.FMA(math.FMA(-q, power, f), inverse, q)
		}
	}
}
