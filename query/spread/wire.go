package spread

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/internal/fields"
	"github.com/varve-db/varve/series"
)

// The forms of bulk data. Numbers are varints, and a count comes before what it counts.
//
//	bytes       length, contents
//	labels      bytes: the form of package series
//	label list  count; for each: how many bytes it shares with the one before, bytes: the rest
//	ints        for each: the change of the difference from the one before
//	floats      u8 0 and 8 bytes each, little-endian; or u8 1 and ints, if all are integers
//	page        bytes of chunks that were read; bytes: shared times; count; for each series bytes:
//	            the offset of its shared times, and samples or windows
//	samples     shared: count, ints. Own: floats; count, ints: start timestamps; count, and for each
//	            histogram its time, start timestamp and bytes: record
//	windows     shared: count, ints for End, FirstTime, LastTime and Stale. Own: seven floats; count,
//	            and for each histogram window 6 numbers and 4 bytes: records, empty for none

const (
	floatsRaw byte = iota
	floatsWhole
)

func appendCount(dst []byte, n int) []byte { return binary.AppendUvarint(dst, uint64(n)) }

func appendTexts(dst []byte, texts []string) []byte {
	dst = appendCount(dst, len(texts))
	for _, text := range texts {
		dst = fields.Append(dst, text)
	}
	return dst
}

func appendLabels(dst []byte, ls labels.Labels) []byte {
	var room [512]byte
	return fields.Append(dst, []byte(series.AppendLabels(room[:0], ls)))
}

func appendLabelList(dst []byte, n int, at func(i int) labels.Labels) []byte {
	dst = appendCount(dst, n)
	var previous, next []byte
	for i := range n {
		next = series.AppendLabels(next[:0], at(i))
		shared := 0
		for shared < min(len(previous), len(next)) && previous[shared] == next[shared] {
			shared++
		}
		dst = fields.Append(appendCount(dst, shared), next[shared:])
		previous, next = next, previous
	}
	return dst
}

func appendInts[T int64 | float64](dst []byte, values []T) []byte {
	var last, step int64
	for i, v := range values {
		difference := int64(v) - last
		dst = binary.AppendVarint(dst, difference-step)
		last = int64(v)
		if i > 0 {
			step = difference
		}
	}
	return dst
}

func appendFloats(dst []byte, values []float64) []byte {
	if len(values) > 0 && column.FactsOf(values).Whole {
		return appendInts(append(dst, floatsWhole), values)
	}
	dst = slices.Grow(append(dst, floatsRaw), 8*len(values))
	for _, v := range values {
		dst = binary.LittleEndian.AppendUint64(dst, math.Float64bits(v))
	}
	return dst
}

func appendSamples(dst []byte, c *chunks.Columns) []byte {
	dst = appendFloats(dst, c.Values)
	dst = appendInts(appendCount(dst, len(c.Starts)), c.Starts)
	dst = appendCount(dst, len(c.Histograms))
	for _, s := range c.Histograms {
		dst = fields.Append(binary.AppendVarint(binary.AppendVarint(dst, s.Time), s.Start), s.Histogram)
	}
	return dst
}

func timesOf(w *window.Windows) [4]*[]int64 {
	return [...]*[]int64{&w.End, &w.FirstTime, &w.LastTime, &w.Stale}
}

func valuesOf(w *window.Windows) [7]*[]float64 {
	return [...]*[]float64{&w.Count, &w.Sum, &w.Min, &w.Max, &w.First, &w.Last, &w.Correction}
}

func appendWindowTimes(dst []byte, w *window.Windows) []byte {
	dst = appendCount(dst, w.Len())
	for _, c := range timesOf(w) {
		dst = appendInts(dst, (*c)[:w.Len()])
	}
	return dst
}

func appendWindows(dst []byte, w *window.Windows) []byte {
	for _, c := range valuesOf(w) {
		dst = appendFloats(dst, (*c)[:w.Len()])
	}
	dst = appendCount(dst, len(w.Histograms))
	var record []byte
	for _, h := range w.Histograms {
		flags := int64(0)
		for bit, set := range [...]bool{h.Restarts, h.Mixed, h.Torn} {
			if set {
				flags |= 1 << bit
			}
		}
		for _, n := range [...]int64{h.End, h.FirstTime, h.LastTime, h.Stale, int64(h.Count), flags} {
			dst = binary.AppendVarint(dst, n)
		}
		for _, part := range [...]*histogram.FloatHistogram{h.First, h.Last, h.Sum, h.Correction} {
			if record = record[:0]; part != nil {
				record = chunks.AppendFloatHistogram(record, part)
			}
			dst = fields.Append(dst, record)
		}
	}
	return dst
}

// decoder reads the forms above. After an error it returns zeros.
type decoder struct {
	fields.Reader
	builder labels.ScratchBuilder
}

func newDecoder(answer []byte) decoder { return decoder{Reader: fields.New(answer)} }

func (d *decoder) err() error {
	if d.Bad() {
		return ErrCorrupt
	}
	return nil
}

func (d *decoder) bytes() []byte { return d.Take(d.Uvarint()) }

func (d *decoder) texts() []string {
	texts := make([]string, d.Count(1))
	for i := range texts {
		texts[i] = string(d.bytes())
	}
	return texts
}

func (d *decoder) labels() labels.Labels { return d.decodeLabels(d.bytes()) }

func (d *decoder) decodeLabels(encoded series.Labels) labels.Labels {
	ls, err := encoded.Decode(&d.builder)
	if err != nil {
		d.Fail()
	}
	return ls
}

func (d *decoder) labelList(memory *series.Lease) ([]labels.Labels, error) {
	list := make([]labels.Labels, d.Count(1))
	var encoded []byte
	for i := range list {
		shared := d.Uvarint()
		if shared > uint64(len(encoded)) || d.Bad() {
			d.Fail()
			return nil, nil
		}
		encoded = append(encoded[:shared], d.bytes()...)
		if err := memory.Borrow(int64(len(encoded))); err != nil {
			return nil, err
		}
		list[i] = d.decodeLabels(encoded)
	}
	return list, nil
}

func (d *decoder) ints(dst []int64, n int) []int64 { return decodeInts(d, dst, n) }

func decodeInts[T int64 | float64](d *decoder, dst []T, n int) []T {
	var last, step int64
	dst = slices.Grow(dst, n)
	for i := range n {
		difference := step + d.Varint()
		last += difference
		if i > 0 {
			step = difference
		}
		dst = append(dst, T(last))
	}
	return dst
}

func (d *decoder) floats(dst []float64, n int) []float64 {
	switch kind := d.Uvarint(); {
	case kind == uint64(floatsWhole):
		return decodeInts(d, dst, n)
	case kind != uint64(floatsRaw) || d.Len() < 8*n:
		d.Fail()
		return append(dst, make([]float64, n)...)
	}
	raw := d.Take(8 * uint64(n))
	for i := range n {
		dst = append(dst, math.Float64frombits(binary.LittleEndian.Uint64(raw[8*i:])))
	}
	return dst
}

// samples fills c, which has its times.
func (d *decoder) samples(c *chunks.Columns) {
	c.Values = d.floats(c.Values[:0], len(c.Times))
	c.Known = column.Facts{}
	if len(c.Values) > 0 {
		c.Known = column.FactsOf(c.Values)
	}
	c.Starts = d.ints(c.Starts[:0], d.Count(1))
	if len(c.Starts) > 0 && len(c.Starts) != len(c.Times) {
		d.Fail()
	}
	c.Histograms = c.Histograms[:0]
	for range d.Count(1) {
		s := chunks.Sample{Time: d.Varint(), Start: d.Varint(), Histogram: d.bytes()}
		if len(s.Histogram) == 0 {
			d.Fail()
			return
		}
		c.Histograms = append(c.Histograms, s)
	}
}

func (d *decoder) windows(w *window.Windows, shared []byte) {
	w.Reset()
	times := newDecoder(shared)
	n := times.Count(1)
	for _, c := range timesOf(w) {
		*c = times.ints(*c, n)
	}
	if times.Bad() {
		d.Fail()
	}
	for _, c := range valuesOf(w) {
		*c = d.floats(*c, n)
	}
	for range d.Count(1) {
		h := window.HistogramWindow{End: d.Varint(), FirstTime: d.Varint(), LastTime: d.Varint(), Stale: d.Varint()}
		h.Count = float64(d.Varint())
		flags := d.Varint()
		for bit, set := range [...]*bool{&h.Restarts, &h.Mixed, &h.Torn} {
			*set = flags&(1<<bit) != 0
		}
		for _, part := range [...]**histogram.FloatHistogram{&h.First, &h.Last, &h.Sum, &h.Correction} {
			if record := d.bytes(); len(record) > 0 {
				var err error
				if *part, err = (chunks.Sample{Histogram: record}).FloatHistogram(); err != nil {
					d.Fail()
				}
			}
		}
		w.Histograms = append(w.Histograms, h)
	}
}

// pageWriter collects the entries of a page.
type pageWriter struct {
	times, entries []byte
	count          int
	offsets        map[string]int // in times
	last           int            // the offset that share has returned last
	alike          uint64         // the Columns.Alike of those times
	scratch        []byte
}

func (p *pageWriter) size() int { return len(p.times) + len(p.entries) }

// share finds or adds the times in p.scratch.
func (p *pageWriter) share() {
	at, known := p.offsets[string(p.scratch)]
	if !known {
		if p.offsets == nil {
			p.offsets = map[string]int{}
		}
		at = len(p.times)
		p.offsets[string(p.scratch)] = at
		p.times = append(p.times, p.scratch...)
	}
	p.last = at
}

func (p *pageWriter) addSamples(c *chunks.Columns) {
	if c.Alike == 0 || c.Alike != p.alike || len(c.Times) == 0 {
		p.scratch = appendInts(appendCount(p.scratch[:0], len(c.Times)), c.Times)
		p.share()
	}
	p.alike = c.Alike
	if len(c.Times) == 0 {
		p.alike = 0
	}
	p.addEntry(appendSamples(appendCount(p.scratch[:0], p.last), c))
}

func (p *pageWriter) addWindows(w *window.Windows) {
	p.scratch = appendWindowTimes(p.scratch[:0], w)
	p.share()
	p.addEntry(appendWindows(appendCount(p.scratch[:0], p.last), w))
}

func (p *pageWriter) addEntry(entry []byte) {
	p.scratch = entry
	p.entries = fields.Append(p.entries, entry)
	p.count++
}

func (p *pageWriter) appendTo(dst []byte, read int64) []byte {
	return append(appendCount(fields.Append(binary.AppendVarint(dst, read), p.times), p.count), p.entries...)
}
