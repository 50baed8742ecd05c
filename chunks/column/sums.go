package column

import (
	"encoding/binary"
	"math"

	"github.com/varve-db/varve/internal/vector"
)

// Total is what whole numbers add up to, and at most what their magnitudes do. While
// that stays below 2^53, the sum of any of them is exact.
type Total struct{ Sum, Most float64 }

func (t Total) exact() bool { return t.Most < exactIntMax }

// TotalOf adds up whole numbers, and reports whether their sum is exact.
func TotalOf(values []float64) (t Total, exact bool) {
	t.add(values)
	return t, t.exact()
}

// Total returns the total up to the end of the part that was decoded last, whose places
// hold sums (Facts).
func (d *Decoder) Total() Total { return d.total }

// stops are the places at which sums are wanted, besides the last one.
type stops struct{ every, first, second, last int }

// stops returns the stops from position from on; last is the last position.
func (s Sieve) stops(from, last int) stops {
	return stops{s.Every, from + modulo(s.First-from, s.Every), from + modulo(s.Second-from, s.Every), last}
}

// next returns the next stop, up to the last.
func (s *stops) next() int {
	at := min(s.first, s.second, s.last)
	if s.first == at {
		s.first += s.every
	}
	if s.second == at {
		s.second += s.every
	}
	return at
}

// sumTokens sets the wanted places of dst to the sums of the integers whose differences
// are p.tokens, which need not be known themselves. It returns false, and has changed
// nothing, if sums may not be exact.
func (d *Decoder) sumTokens(p *ints, dst []float64) bool {
	part := d.part.within(len(dst))
	last := float64(tokenDirect - 1)
	longest := max(math.Abs(float64(p.base)), math.Abs(float64(p.base)+last))
	if p.zigzag == 1 {
		longest = tokenDirect / 2
	}
	n := float64(len(dst))
	total := Total{part.Total.Sum, part.Total.Most + n*(math.Abs(float64(p.first))+n*longest)}
	if !total.exact() {
		return false
	}
	x, _ := p.addUp(p.tokens[:part.From], p.first, 0)
	sum := int64(total.Sum)
	stops := d.sums.stops(part.From, part.To-1)
	for i := part.From; i < part.To; {
		at := stops.next()
		x, sum = p.addUp(p.tokens[i:at+1], x, sum)
		dst[at], i = float64(sum), at+1
	}
	total.Sum = float64(sum)
	d.total, d.summed = total, true
	return true
}

// stepsOf are the differences that tokens stand for: themselves, or 8 more than their
// zigzag numbers.
var stepsOf = func() (steps [2][16]byte) {
	for token := range byte(tokenDirect) {
		steps[0][token], steps[1][token] = token, byte(unzigzag(uint64(token))+tokenDirect/2)
	}
	return steps
}()

// addUp returns the integer behind x and the differences that are tokens, and sum with
// all integers on the way added. Eight differences are bytes of one word: its product
// with ones has their sums from the first on.
func (p *ints) addUp(tokens []byte, x, sum int64) (int64, int64) {
	const ones, pairs = 0x0101010101010101, 0x00ff00ff00ff00ff
	base := p.base
	if p.zigzag == 1 {
		base = -tokenDirect / 2 // bytes must not be below 0
	}
	n, last, places := vector.Steps(tokens, &stepsOf[p.zigzag])
	sum += int64(n)*x + places + base*int64(n*(n+1)/2)
	x += last + base*int64(n)
	tokens = tokens[n:]
	var within uint64 // sums of the words' own sums, which SamplesMax tokens do not overflow
	before := int64(0)
	k := 0
	for ; k+8 <= len(tokens); k += 8 {
		w := binary.LittleEndian.Uint64(tokens[k:])
		if p.zigzag == 1 {
			w = w>>1&(7*ones) ^ w&ones*15 ^ 8*ones
		}
		w *= ones
		within += w&pairs + w>>8&pairs
		before += x
		x += 8*base + int64(w>>56)
	}
	within = within&0x0000ffff0000ffff + within>>16&0x0000ffff0000ffff
	sum += 8*before + 36*base*int64(k/8) + int64(within>>32+within&0xffffffff)
	for _, t := range tokens[k:] {
		if p.zigzag == 1 {
			x += unzigzag(uint64(t))
		} else {
			x += base + int64(t)
		}
		sum += x
	}
	return x, sum
}

// sumValues sets the wanted places of dst, whose part is decoded, to the sums of its
// values, if these are whole numbers and sums of them exact.
func (d *Decoder) sumValues(dst []float64) {
	if !d.Facts().Whole {
		return
	}
	part := d.part.within(len(dst))
	total := part.Total
	stops := d.sums.stops(part.From, part.To-1)
	sums := d.x[:0] // they must not take the place of values yet
	for i := part.From; i < part.To; {
		at := stops.next()
		total.add(dst[i : at+1])
		sums, i = append(sums, int64(total.Sum)), at+1
	}
	if !total.exact() {
		return
	}
	stops = d.sums.stops(part.From, part.To-1)
	for _, sum := range sums {
		dst[stops.next()] = float64(sum)
	}
	d.total, d.summed = total, true
}

// AddUp adds values, whole numbers, and puts in place of each what t is there. It returns
// false, and leaves them, if that may not be exact.
func (t *Total) AddUp(values []float64) bool {
	sum := t.Sum
	if t.add(values); !t.exact() {
		return false
	}
	for i, v := range values {
		sum += v
		values[i] = sum
	}
	return true
}

// add adds values, of which each two may be added at the same time.
func (t *Total) add(values []float64) {
	var a, b, p, q float64
	for ; len(values) >= 4; values = values[4:] {
		v := values[:4:4]
		a += v[0] + v[1]
		b += v[2] + v[3]
		p += math.Abs(v[0]) + math.Abs(v[1])
		q += math.Abs(v[2]) + math.Abs(v[3])
	}
	for _, v := range values {
		a += v
		p += math.Abs(v)
	}
	t.Sum += a + b
	t.Most += p + q
}
