package chunks

import (
	"encoding/binary"
	"math"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

// This file reads Prometheus's chunks of integer histograms into Counters, and
// counters_encode.go writes them. Package chunkenc defines the format:
//
//	samples  u16      big-endian; with start timestamps its two high bits are the reset header
//	flags    u8       the reset header; or bit 7: the first sample has a start timestamp,
//	                  bits 0-6: from which sample on each has one, 0 for none
//	layout   bits     see checkLayout
//	first    bits     time, count, zero count, sum in 64 bits, deltas between buckets, [start]
//	others   bits     second differences in time of the same; the sum as an XOR
const (
	startedCountMask = 0x3fff
	startedFirst     = 0x80
	startedFromMask  = 0x7f
	thresholdInBits  = 255 // in place of the exponent of a zero threshold
	thresholdBias    = 243
)

// chunkTotals is what a chunk's reader or writer knows of the sample before, buckets aside.
type chunkTotals struct {
	values, steps     [3]int64 // time, count, zero count; what each grew by last
	sum               uint64
	leading, trailing int // zero bits around the last change of the sum
}

// addPrometheus adds the samples of a chunk of integer histograms.
func (c *Counters) addPrometheus(chunk *Chunk) bool {
	data := chunk.Data
	if len(data) <= layoutAt {
		return false
	}
	n, header, starts := int(binary.BigEndian.Uint16(data)), data[2], byte(0)
	if chunk.Encoding == Encoding(chunkenc.EncHistogramST) {
		n, header, starts = n&startedCountMask, data[0], data[2]
	}
	b := bitReader{data: data[layoutAt:]}
	class := c.readLayout(&b)
	if n == 0 || n != chunk.Count || header&chunkenc.CounterResetHeaderMask == byte(chunkenc.GaugeType) || b.bad {
		return false
	}
	var s chunkTotals
	s.values = [3]int64{b.signed(), int64(b.unsigned()), int64(b.unsigned())}
	s.sum = b.take(64)
	if value.IsStaleNaN(floatOf(s.sum)) { // only stale markers follow one
		return !b.bad
	}
	for i := range c.deltas {
		c.deltas[i] = b.signed()
	}
	for more := starts&startedFirst != 0; more; {
		more = b.take(8) >= 0x80
	}
	return s.values[0] == chunk.MinTime && c.takeClass(&class) && c.takeLayout() && c.addFollowing(&b, &s, n, int(starts&startedFromMask))
}

// readLayout sets layout, makes room for deltas and steps, and returns the class.
func (c *Counters) readLayout(b *bitReader) (class runClass) {
	switch exponent := b.take(8); exponent {
	case 0:
	case thresholdInBits:
		class.threshold = floatOf(b.take(64))
	default:
		class.threshold = math.Ldexp(0.5, int(exponent)-thresholdBias)
	}
	class.schema = int32(b.signed())
	l := &c.layout
	for k := range l.spans {
		l.spans[k] = l.spans[k][:0]
		for n := b.unsigned(); n > 0 && !b.bad; n-- {
			l.spans[k] = append(l.spans[k], histogram.Span{Length: uint32(b.unsigned()), Offset: int32(b.signed())})
		}
		l.buckets[k] = bucketsIn(l.spans[k])
	}
	c.custom = c.custom[:0]
	if histogram.IsCustomBucketsSchema(class.schema) {
		for n := b.unsigned(); n > 0 && !b.bad; n-- {
			if thousandths := b.unsigned(); thousandths > 0 {
				c.custom = append(c.custom, float64(thousandths-1)/1000)
			} else {
				c.custom = append(c.custom, floatOf(b.take(64)))
			}
		}
	}
	class.custom = c.custom
	buckets := l.buckets[0] + l.buckets[1]
	if buckets > 8*len(b.data) { // each takes a bit
		b.bad = true
		return class
	}
	c.deltas, c.steps = grow(c.deltas, buckets), grow(c.steps, buckets)
	clear(c.steps)
	return class
}

// addFollowing adds the sample that has been read and those behind it, n in all. From number
// startsFrom on they have start timestamps, unless that is 0.
func (c *Counters) addFollowing(b *bitReader, s *chunkTotals, n, startsFrom int) bool {
	first := len(c.Times)
	for i := 1; s.values[0] <= c.maxt; i++ {
		now, last := *s, i == n
		if !last {
			s.read(b)
			last = s.values[0] > c.maxt || value.IsStaleNaN(floatOf(s.sum))
		}
		if now.values[0] >= c.mint {
			if !c.add(now.values[0], uint64(now.values[1]), uint64(now.values[2]), floatOf(now.sum)) {
				return false
			}
			opens := len(c.Times) == first+1
			if (opens || last || !c.totalsOnly) && !c.spread() {
				return false
			}
			if opens { // a reset begins a chunk
				c.compare()
			}
		}
		if last || b.bad {
			break
		}
		b.addSecondDifferences(c.deltas, c.steps)
		if startsFrom > 0 && i >= startsFrom {
			b.number()
		}
	}
	return !b.bad
}

// read reads the totals of a sample that is not the first.
func (s *chunkTotals) read(b *bitReader) {
	b.addSecondDifferences(s.values[:], s.steps[:])
	if b.take(1) == 0 {
		return
	}
	if b.take(1) == 1 {
		window := int(b.take(11))
		s.leading = window >> 6
		s.trailing = 64 - s.leading - ((window-1)&63 + 1)
		if s.trailing < 0 {
			b.bad = true
			s.trailing = 0
		}
	}
	s.sum ^= b.take(64-s.leading-s.trailing) << s.trailing
}

// varbitCodes tell by the first byte of a number how many bits it takes, 0 for more than
// 32, and which of them are its value.
var varbitCodes = func() (codes struct {
	lengths [256]uint8
	masks   [256]uint32
}) {
	for first := range 254 {
		ones := 0
		for first<<ones&0x80 != 0 {
			ones++
		}
		codes.lengths[first] = uint8(ones + 1 + varbitWidths[ones])
		codes.masks[first] = 1<<varbitWidths[ones] - 1
	}
	return codes
}()

// addSecondDifferences reads a signed number for each of steps and adds it to the step, and
// that to its value.
func (b *bitReader) addSecondDifferences(values, steps []int64) {
	for i := b.addShortOnes(values, steps); i < len(steps); i++ {
		steps[i] += b.signed()
		values[i] += steps[i]
	}
}

// addShortOnes is addSecondDifferences up to a long number or the last bytes. It returns how
// many numbers it has read. No branch depends on their lengths.
func (b *bitReader) addShortOnes(values, steps []int64) int {
	data, at := b.data, uint(b.at)
	values = values[:len(steps)]
	if int(at/8)+8 > len(data) {
		return 0
	}
	// next has the bits from at on, at least 25 of them. The load that renews it does not
	// wait for the length of the number at hand.
	next := binary.BigEndian.Uint64(data[at/8:]) << (at % 8)
	for i := range steps {
		length, mask := uint(varbitCodes.lengths[next>>56]), int64(varbitCodes.masks[next>>56])
		if length == 0 || int(at/8)+8 > len(data) {
			b.at = int(at)
			return i
		}
		word := binary.BigEndian.Uint64(data[at/8:]) << (at % 8)
		steps[i] += (int64(word>>(-length&63))+mask>>1)&mask - mask>>1
		values[i] += steps[i]
		next = word << (length & 63)
		at += length
	}
	b.at = int(at)
	return len(steps)
}
