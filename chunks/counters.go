package chunks

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/internal/fields"
)

// Counters are the histograms of one series in dense form, without stale markers and
// start timestamps. They hold the usual case alone: counter histograms of one class with
// integer counts, whose arithmetic can neither overflow nor underflow. The methods that add
// samples report false for anything else, damage included; the caller then reads the series
// by other means.
//
// Resets are found by comparing counts. Chunks say that a sample follows no reset only if
// no count fell, so the comparison gives what Prometheus finds from hints and counts.
type Counters struct {
	Class   Class
	Times   []int64 // ascending strictly
	Samples []Dense
	// Resets are the positions of the samples that follow a counter reset, ascending.
	Resets []int32
	// Extents have the buckets of all samples, by side.
	Extents [2]Extent

	mint, maxt int64
	read       int64 // the end of the last chunk
	totalsOnly bool
	mostFilled int // the buckets of the largest side of any layout
	gaps       int // the counts of all samples, less countsPerBucket for each of their buckets

	slab          Slab
	layout        denseLayout
	deltas, steps []int64 // between the buckets of a sample; what each grew by last
	custom        []float64
	run           histogramRun
}

// denseLayout is the buckets of the samples being read, by side.
type denseLayout struct {
	spans   [2][]histogram.Span
	buckets [2]int
	extents [2]Extent
	record  []byte // the spans as the last record has them; empty if they come from elsewhere
}

// Begin starts another series, of which the samples in [mint, maxt] are wanted. With
// totalsOnly samples may lack their buckets.
func (c *Counters) Begin(mint, maxt int64, totalsOnly bool) {
	c.Times, c.Samples, c.Resets = c.Times[:0], c.Samples[:0], c.Resets[:0]
	c.Extents = [2]Extent{}
	c.mostFilled = 0
	c.gaps = 0
	c.read = math.MinInt64
	c.mint, c.maxt, c.totalsOnly = mint, maxt, totalsOnly
	c.layout.record = c.layout.record[:0]
	c.slab.Reset()
}

// Cap returns about how many words of memory c keeps.
func (c *Counters) Cap() int {
	return c.slab.Cap() + 12*cap(c.Samples) + cap(c.run.ints) + cap(c.run.floats)
}

// HoldsHistograms reports whether the encoding is one that AddChunk reads.
func (e Encoding) HoldsHistograms() bool {
	return e == Encoding(chunkenc.EncHistogram) || e == Encoding(chunkenc.EncHistogramST) || e == EncHistogramColumns || e == EncRecords
}

// AddChunk adds the samples of a chunk, which must come behind those that c has.
func (c *Counters) AddChunk(chunk *Chunk) bool {
	switch {
	case chunk.MaxTime < c.mint || chunk.MinTime > c.maxt:
		return true
	case chunk.MinTime <= c.read:
		return false
	}
	c.read = chunk.MaxTime
	c.layout.record = c.layout.record[:0]
	switch chunk.Encoding {
	case EncRecords:
		return c.addRecords(chunk.Data)
	case EncHistogramColumns:
		return c.addRun(chunk)
	}
	return chunk.Encoding.HoldsHistograms() && c.addPrometheus(chunk)
}

// AddSamples adds samples that are all histograms, whatever their times.
func (c *Counters) AddSamples(samples []Sample) bool {
	for i := range samples {
		s := &samples[i]
		if !c.addRecord(s.Time, s.Histogram) {
			return false
		}
	}
	return true
}

// A chunk of EncRecords has for each sample:
//
//	time    8 B      little-endian
//	length  uvarint  of the record
//	record

// FromRecords returns a chunk of EncRecords of samples, and dst with its data appended. It
// is not ok if one of them is a float.
func FromRecords(dst []byte, samples []Sample) (c Chunk, grown []byte, ok bool) {
	at := len(dst)
	for i := range samples {
		s := &samples[i]
		if s.Histogram == nil {
			return c, dst[:at], false
		}
		dst = binary.AppendUvarint(binary.LittleEndian.AppendUint64(dst, uint64(s.Time)), uint64(len(s.Histogram)))
		dst = append(dst, s.Histogram...)
	}
	n := len(samples)
	return Chunk{Encoding: EncRecords, Count: n, MinTime: samples[0].Time, MaxTime: samples[n-1].Time, Data: dst[at:]}, dst, true
}

func (c *Counters) addRecords(data []byte) bool {
	for r := fields.New(data); r.Len() > 0; {
		t := int64(r.Low(8))
		record := r.Take(r.Uvarint())
		if t >= c.mint && t <= c.maxt && !c.addRecord(t, record) {
			return false
		}
	}
	return true
}

// addRecord adds the histogram of a record. Afterwards layout is that of the record,
// unless it is a stale marker.
func (c *Counters) addRecord(t int64, record []byte) bool {
	r := recordReader{fields.New(record)}
	flags, class := r.Byte(), runClass{schema: int32(r.Varint()), threshold: r.Float()}
	if flags&histogramFloat != 0 {
		r.Take(16)
		return value.IsStaleNaN(r.Float())
	}
	zero, count, sum := r.Uvarint(), r.Uvarint(), r.Float()
	if value.IsStaleNaN(sum) {
		return true
	}
	l, spans := &c.layout, r.Rest()
	known := len(l.record) > 0 && bytes.HasPrefix(spans, l.record)
	if known {
		r.Take(uint64(len(l.record)))
	} else {
		for k := range l.spans {
			l.spans[k] = r.appendSpans(l.spans[k][:0], r.Count(2))
		}
	}
	spans = spans[:len(spans)-r.Len()]
	c.deltas = c.deltas[:0]
	buckets := l.buckets
	for k := range l.buckets {
		l.buckets[k] = r.Count(1)
		c.deltas = r.appendVarints(c.deltas, l.buckets[k])
	}
	c.custom = c.custom[:0]
	for range r.Count(8) {
		c.custom = append(c.custom, r.Float())
	}
	class.custom = c.custom
	if hintOf(flags) == histogram.GaugeType || r.Bad() || r.Len() > 0 || !c.takeClass(&class) {
		return false
	}
	if !known || buckets != l.buckets {
		if !c.takeLayout() {
			return false
		}
		l.record = append(l.record, spans...)
	}
	return c.add(t, count, zero, sum) && c.spread() && c.compare()
}

// takeClass reports whether samples of a class may be added.
func (c *Counters) takeClass(class *runClass) bool {
	if c.Class.class.equal(class) && len(c.Times) > 0 {
		return true
	}
	if len(c.Times) > 0 || !class.plain() {
		return false
	}
	if !c.Class.class.equal(class) {
		c.Class.class = runClass{class.schema, class.threshold, append([]float64(nil), class.custom...)}
	}
	return true
}

// plain reports whether chunks and Prometheus's arithmetic leave the class as it is.
func (c *runClass) plain() bool {
	if !histogram.IsCustomBucketsSchema(c.schema) {
		return histogram.IsExponentialSchema(c.schema) && len(c.custom) == 0 && !math.Signbit(c.threshold) && c.threshold <= math.MaxFloat64
	}
	return bitsOf(c.threshold) == 0 && !slices.ContainsFunc(c.custom, func(bound float64) bool { return !isModerate(bound) })
}

// isModerate reports whether v is +0, or so far from the limits of floats that sums,
// differences and rates of such numbers are too.
func isModerate(v float64) bool {
	return bitsOf(v) == 0 || math.Abs(v) > 0x1p-400 && math.Abs(v) < 0x1p400
}

// takeLayout finds the extents of the layout, whose spans and numbers of buckets are set,
// and reports whether samples with it may be added.
func (c *Counters) takeLayout() bool {
	l := &c.layout
	l.record = l.record[:0]
	for k, spans := range l.spans {
		end, buckets := 0, 0
		for i, s := range spans {
			if s.Length == 0 || i > 0 && s.Offset < 0 {
				return false
			}
			end += int(s.Offset) + int(s.Length)
			buckets += int(s.Length)
		}
		if buckets != l.buckets[k] {
			return false
		}
		if buckets == 0 {
			l.extents[k] = Extent{}
			continue
		}
		l.extents[k] = Extent{int(spans[0].Offset), end}
		c.mostFilled = max(c.mostFilled, buckets)
		all := c.Extents[k].With(l.extents[k])
		if all != c.Extents[k] && !c.holds(k, all) {
			return false
		}
		c.Extents[k] = all
	}
	return true
}

// The samples of a series take at most countsPerBucket counts for each of their buckets, and
// gapsMax more. That bounds the memory of long ranges of sparse histograms.
const (
	countsPerBucket = 4
	gapsMax         = 1 << 17
)

// holds reports whether a side may have an extent: most of it must not be gaps, and no
// bucket may lie within the zero bucket, where Prometheus's arithmetic passes over it.
func (c *Counters) holds(side int, e Extent) bool {
	const gapsFree, indexMax = 128, 1 << 30
	if e.Len() > gapsFree+countsPerBucket*c.mostFilled || e.End > indexMax {
		return false
	}
	class := &c.Class.class
	if histogram.IsCustomBucketsSchema(class.schema) {
		return side == 0
	}
	upper := math.Exp2(math.Ldexp(float64(e.First), -int(class.schema)))
	return upper > max(class.threshold*(1+1e-9), 1e-300)
}

// exactBits is how many bits an integer may have for a float to hold it.
const exactBits = 53

// add adds a sample without buckets.
func (c *Counters) add(t int64, count, zero uint64, sum float64) bool {
	n := len(c.Times)
	if n > 0 && t <= c.Times[n-1] || (count|zero)>>exactBits != 0 || !isModerate(sum) || c.gaps > gapsMax ||
		zero != 0 && histogram.IsCustomBucketsSchema(c.Class.class.schema) {
		return false
	}
	c.Times = append(c.Times, t)
	c.Samples = append(c.Samples, Dense{Count: float64(int64(count)), Sum: sum, Zero: float64(int64(zero))})
	return true
}

// emptySide gives the last sample a side with the extent of the layout, and returns its
// counts. Only the gaps are set.
func (c *Counters) emptySide(k int) []float64 {
	e := c.layout.extents[k]
	counts := c.slab.Take(e.Len())
	c.gaps += e.Len() - countsPerBucket*c.layout.buckets[k]
	if e.Len() > c.layout.buckets[k] {
		clear(counts)
	}
	c.Samples[len(c.Samples)-1].Sides[k] = Side{e.First, counts}
	return counts
}

// spread gives the last sample the buckets that layout and deltas stand for.
func (c *Counters) spread() bool {
	deltas, all := c.deltas, int64(0)
	for k, spans := range c.layout.spans {
		if len(spans) == 0 {
			continue
		}
		counts, at, count := c.emptySide(k), -int(spans[0].Offset), int64(0)
		for _, s := range spans {
			at += int(s.Offset)
			own := counts[at:][:s.Length]
			for i, delta := range deltas[:len(own)] {
				count += delta
				all |= count
				own[i] = float64(count)
			}
			at += len(own)
			deltas = deltas[len(own):]
		}
	}
	return uint64(all)>>exactBits == 0
}

// compare notes whether the last sample follows a reset. It and the one before have their
// buckets. The result is true, for chains of conditions.
func (c *Counters) compare() bool {
	n := len(c.Samples) - 1
	if n > 0 && c.Samples[n].fallsFrom(&c.Samples[n-1]) {
		c.Resets = append(c.Resets, int32(n))
	}
	return true
}

// addRun adds the samples of a run in columns.
func (c *Counters) addRun(chunk *Chunk) bool {
	r := &c.run
	if r.decodeBetween(*chunk, c.mint, c.maxt) != nil || r.float {
		return false
	}
	from, to := r.from, r.to
	if from == to {
		return true
	}
	r.addTotals(from, to)
	first := len(c.Times)
	for k := range r.layouts {
		l, end := &r.layouts[k], to
		if k+1 < len(r.layouts) {
			end = min(to, r.layouts[k+1].first)
		}
		taken := false
		for i := max(from, l.first); i < end; i++ {
			if value.IsStaleNaN(r.sums[i]) {
				continue
			}
			if !taken && !c.takeRunLayout(l) || !c.addOfRun(l, i, len(c.Times) == first, i == to-1) {
				return false
			}
			taken = true
		}
	}
	return true
}

// addTotals adds the counts of all buckets to above, for the samples [from, to).
func (r *histogramRun) addTotals(from, to int) {
	totals := r.above[from:to]
	i, columns := 0, 1+len(r.positive)+len(r.negative)
	counts := func(i int) []int64 { return r.ints[i*r.stride+from:][:len(totals)] }
	for ; i+4 <= columns; i += 4 {
		a, b, c, d := counts(i), counts(i+1), counts(i+2), counts(i+3)
		for k := range totals {
			totals[k] += a[k] + b[k] + c[k] + d[k]
		}
	}
	for ; i < columns; i++ {
		for k, v := range counts(i) {
			totals[k] += v
		}
	}
}

func (c *Counters) takeRunLayout(l *runLayout) bool {
	own := &c.layout
	for k, spans := range [2][]histogram.Span{l.positive, l.negative} {
		own.spans[k], own.buckets[k] = append(own.spans[k][:0], spans...), bucketsIn(spans)
	}
	return c.takeClass(&c.run.runClass) && c.takeLayout()
}

// addOfRun adds sample i of the run, whose above holds counts. first and last say that it
// is at an end of those that are read.
func (c *Counters) addOfRun(l *runLayout, i int, first, last bool) bool {
	r := &c.run
	hint := r.hints[i]
	unknown := hint == histogram.UnknownCounterReset
	if !unknown && (hint != histogram.NotCounterReset || first && len(c.Times) > 0) {
		return false
	}
	if !c.add(r.times[i], uint64(r.above[i]), uint64(r.ints[i]), r.sums[i]) {
		return false
	}
	if c.totalsOnly && !unknown && !last && r.hints[i+1] == histogram.NotCounterReset && !value.IsStaleNaN(r.sums[i+1]) {
		return true // no sample is compared with it
	}
	places, all := l.places, int64(0)
	for k, spans := range c.layout.spans {
		if len(spans) == 0 {
			continue
		}
		counts, at, cells := c.emptySide(k), -int(spans[0].Offset), r.ints[r.stride+i:]
		for _, s := range spans {
			at += int(s.Offset)
			own := counts[at:][:s.Length]
			all |= gatherCounts(own, cells[int(places[0])*r.stride:], r.stride) // neighbouring buckets have neighbouring columns
			at += len(own)
			places = places[len(own):]
		}
	}
	return uint64(all)>>exactBits == 0 && (!unknown || c.compare())
}

// gatherCounts sets dst to cells that lie stride apart, and returns the bits that any of them
// has. Inlined, the loop would lack registers.
//
//go:noinline
func gatherCounts(dst []float64, cells []int64, stride int) (all int64) {
	at := 0
	for i := range dst {
		all |= cells[at]
		dst[i] = float64(cells[at])
		at += stride
	}
	return all
}
