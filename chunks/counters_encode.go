package chunks

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
	"sync"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

// counterEncoder writes the chunks that Prometheus's appender makes of counter histograms.
// It knows all samples of a chunk beforehand, so new buckets do not make it start again.
type counterEncoder struct {
	counters      Counters
	spans         [2][]histogram.Span // of the chunk: those of its last sample
	deltas, steps []int64
	out           bitStream
}

var counterEncoders = sync.Pool{New: func() any { return new(counterEncoder) }}

// encoderWordsMax bounds the memory that one encoder leaves to the next.
const encoderWordsMax = 1 << 18

// encodeCounters is encodePrometheus for samples that Counters hold. It is not ok for others,
// nor for stale markers.
func encodeCounters(list []Chunk, enc Encoding, samples []Sample) (_ []Chunk, ok bool) {
	if !enc.HoldsHistograms() {
		return list, false
	}
	e := counterEncoders.Get().(*counterEncoder)
	defer func() {
		if e.counters.Cap() <= encoderWordsMax {
			counterEncoders.Put(e)
		}
	}()
	before, header := len(list), chunkenc.UnknownCounterReset
	for len(samples) > 0 {
		n, following, ok := e.gather(samples)
		if !ok {
			return list[:before], false
		}
		if hintOf(samples[0].Histogram[0]) == histogram.CounterReset {
			header = chunkenc.CounterReset
		}
		data := e.write(samples[:n], enc == Encoding(chunkenc.EncHistogramST), header)
		list = append(list, Chunk{Encoding: enc, Count: n, MinTime: samples[0].Time, MaxTime: samples[n-1].Time, Data: data})
		samples, header = samples[n:], following
	}
	return list, true
}

// gather decodes the first n samples, which make a chunk. following is the reset header of
// the chunk behind it.
func (e *counterEncoder) gather(samples []Sample) (n int, following chunkenc.CounterResetHeader, ok bool) {
	c := &e.counters
	c.Begin(math.MinInt64, math.MaxInt64, false)
	for n = range samples {
		s := &samples[n]
		switch {
		case !c.addRecord(s.Time, s.Histogram) || len(c.Times) == n:
			return 0, 0, false
		case len(c.Resets) > 0 || n > 0 && hintOf(s.Histogram[0]) == histogram.CounterReset:
			return n, chunkenc.CounterReset, true
		case n == chunkSamplesMax:
			return n, chunkenc.NotCounterReset, true
		}
		// Without a reset a sample has all buckets that are not empty in those before.
		for k, spans := range c.layout.spans {
			e.spans[k] = append(e.spans[k][:0], spans...)
		}
	}
	return len(samples), 0, true
}

// write returns the chunk of the samples that gather has decoded.
func (e *counterEncoder) write(samples []Sample, started bool, header chunkenc.CounterResetHeader) []byte {
	w := &e.out
	*w = bitStream{data: append(w.data[:0], 0, byte(len(samples)), 0)}
	e.writeLayout()
	buckets := bucketsIn(e.spans[0]) + bucketsIn(e.spans[1])
	e.deltas, e.steps = grow(e.deltas, buckets), grow(e.steps, buckets)
	clear(e.deltas)
	s, starts := chunkTotals{leading: 64}, startWriter{}
	for i := range samples {
		d := &e.counters.Samples[i]
		values := [3]int64{samples[i].Time, int64(d.Count), int64(d.Zero)}
		if i == 0 {
			s.values, s.sum = values, bitsOf(d.Sum)
			w.signed(values[0])
			w.unsigned(uint64(values[1]))
			w.unsigned(uint64(values[2]))
			w.putLong(s.sum, 64)
			clear(e.steps)
			e.writeBuckets(d)
			clear(e.steps) // the first sample's deltas are no growth
		} else {
			s.write(w, values, bitsOf(d.Sum))
			e.writeBuckets(d)
		}
		if started {
			starts.write(w, samples, i)
		}
	}
	data := bytes.Clone(w.finish())
	data[2] = byte(header)
	if started {
		data[0], data[2] = byte(header), startedFirst|byte(starts.from)
	}
	return data
}

func (e *counterEncoder) writeLayout() {
	w, class := &e.out, &e.counters.Class.class
	switch fraction, exponent := math.Frexp(class.threshold); {
	case class.threshold == 0:
		w.put(0, 8)
	case fraction == 0.5 && exponent+thresholdBias > 0 && exponent+thresholdBias < thresholdInBits:
		w.put(uint64(exponent+thresholdBias), 8)
	default:
		w.put(thresholdInBits, 8)
		w.putLong(bitsOf(class.threshold), 64)
	}
	w.signed(int64(class.schema))
	for _, spans := range e.spans {
		w.unsigned(uint64(len(spans)))
		for _, s := range spans {
			w.unsigned(uint64(s.Length))
			w.signed(int64(s.Offset))
		}
	}
	if !histogram.IsCustomBucketsSchema(class.schema) {
		return
	}
	w.unsigned(uint64(len(class.custom)))
	for _, bound := range class.custom {
		const thousandthsMax = 1<<25 - 2
		scaled := bound * 1000
		if scaled >= 0 && scaled <= thousandthsMax && math.Round(scaled)/1000 == bound {
			w.unsigned(uint64(math.Round(scaled)) + 1)
		} else {
			w.unsigned(0)
			w.putLong(bitsOf(bound), 64)
		}
	}
}

// shortZero is where shortCodes have 0.
const shortZero = 255

// shortCodes are what bitStream.signed writes for the usual numbers.
var shortCodes = func() (codes [512]struct{ bits, length uint16 }) {
	for i := range codes {
		var w bitStream
		w.signed(int64(i - shortZero))
		codes[i].bits, codes[i].length = uint16(w.pending), uint16(w.n)
	}
	return codes
}()

// writeBuckets writes the second differences in time of the deltas between d's buckets.
func (e *counterEncoder) writeBuckets(d *Dense) {
	at := 0
	for k, spans := range e.spans {
		side, index, before := d.Sides[k], 0, int64(0)
		for _, s := range spans {
			index += int(s.Offset)
			deltas, steps := e.deltas[at:][:s.Length], e.steps[at:][:s.Length]
			for i := range deltas {
				count := int64(side.at(index + i))
				step := count - before - deltas[i]
				short := uint64(step - steps[i] + shortZero)
				if short < uint64(len(shortCodes)) {
					e.out.put(uint64(shortCodes[short].bits), uint(shortCodes[short].length))
				} else {
					e.out.signed(step - steps[i])
				}
				deltas[i] += step
				steps[i] = step
				before = count
			}
			index += len(deltas)
			at += len(deltas)
		}
	}
}

// write writes the totals of a sample that is not the first.
func (s *chunkTotals) write(w *bitStream, values [3]int64, sum uint64) {
	for k, v := range values {
		step := v - s.values[k]
		w.signed(step - s.steps[k])
		s.values[k], s.steps[k] = v, step
	}
	change := sum ^ s.sum
	s.sum = sum
	switch leading, trailing := min(bits.LeadingZeros64(change), 31), bits.TrailingZeros64(change); {
	case change == 0:
		w.put(0, 1)
		return
	case leading >= s.leading && trailing >= s.trailing:
		w.put(0b10, 2)
	default:
		s.leading, s.trailing = leading, trailing
		w.put(uint64(0b11<<11|leading<<6|(64-leading-trailing)&63), 13)
	}
	w.putLong(change>>s.trailing, uint(64-s.leading-s.trailing))
}

// startWriter writes the start timestamps of a chunk whose samples all have one.
type startWriter struct {
	from int   // the first sample with another one than the sample before, 0 for none
	age  int64 // of the start timestamp written last, at the sample before it
}

func (s *startWriter) write(w *bitStream, samples []Sample, i int) {
	switch {
	case i == 0:
		var buffer [binary.MaxVarintLen64]byte
		for _, b := range binary.AppendVarint(buffer[:0], samples[0].Time-samples[0].Start) {
			w.put(uint64(b), 8)
		}
		return
	case s.from > 0:
	case samples[i].Start == samples[i-1].Start:
		return
	default:
		s.from = i
	}
	age := samples[i-1].Time - samples[i].Start
	w.signed(age - s.age)
	s.age = age
}

// bitStream writes bits as package chunkenc does, the highest first.
type bitStream struct {
	data    []byte
	pending uint64 // its low n bits are not in data yet
	n       uint   // below 32
}

// put writes v, which has n bits, at most 32.
func (w *bitStream) put(v uint64, n uint) {
	w.pending = w.pending<<(n&63) | v
	w.n += n
	if w.n >= 32 {
		w.n -= 32
		w.data = binary.BigEndian.AppendUint32(w.data, uint32(w.pending>>(w.n&63)))
	}
}

// putLong writes the low n bits of v, at most 64.
func (w *bitStream) putLong(v uint64, n uint) {
	v &= 1<<n - 1
	if n > 32 {
		w.put(v>>32, n-32)
		n = 32
	}
	w.put(v&math.MaxUint32, n)
}

// varbitOnes tell by the bits that a number needs how many ones go before it.
var varbitOnes = func() (ones [66]uint8) {
	for needed := range ones {
		i, _ := slices.BinarySearch(varbitWidths[:8], needed)
		ones[needed] = uint8(i)
	}
	return ones
}()

// number writes the low bits of v, of which so many are needed.
func (w *bitStream) number(v uint64, needed int) {
	ones := uint(varbitOnes[needed])
	width, prefix := uint(varbitWidths[ones]), uint64(1)<<(ones&63)-1
	switch {
	case ones < 7:
		w.put(prefix<<((1+width)&63)|v&(1<<(width&63)-1), ones+1+width)
	case ones == 7:
		w.put(prefix<<1, 8)
		w.putLong(v, width)
	default:
		w.put(prefix, 8)
		w.putLong(v, width)
	}
}

func (w *bitStream) unsigned(v uint64) { w.number(v, bits.Len64(v)) }

// signed writes a number as bitReader.signed reads it.
func (w *bitStream) signed(v int64) {
	needed := bits.Len64(uint64((v-1)^(v-1)>>63)) + 1
	if v == 0 {
		needed = 0
	}
	w.number(uint64(v), needed)
}

// finish returns all that was written, filled up to a byte with zeros.
func (w *bitStream) finish() []byte {
	size := len(w.data) + int(w.n+7)/8
	w.put(0, 32)
	return w.data[:size]
}
