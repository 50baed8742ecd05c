package otlp

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"
	"unsafe"

	"github.com/varve-db/varve/series"
)

// The points of a metric mostly have the same attribute keys in the same order. A usual point
// is recognized by the bytes of its keys, and its label set is put together from encoded parts:
// nothing is translated, sorted or merged again. Only the decoder's options decide what comes
// out, and it is the row that the general path makes. That path takes every other point, and
// words every refusal.

const (
	usualAttributesMax = 24
	shortMax           = 0x7f // bytes whose length is encoded in one
)

// frame is what all series of a metric have beside their attributes, and the memory in which
// usual points are decoded.
type frame struct {
	off    bool // no point is usual; tests compare the two paths
	usable bool // all labels are short, and within the rules
	base   []baseLabel
	text   []byte // base, encoded
	ends   []int  // ends[i] is the length of the first i labels in text
	shape  []byte // the names of base
	bytes  int    // that base adds to the budget of a row

	keys, values [usualAttributesMax][]byte
	digits       []byte // of values that are integers
	row          []byte
}

// layout says where the attributes with certain keys go among the labels of a frame.
type layout struct {
	usable bool   // the labels have distinct names, which follow the metric's name
	shape  []byte // of the frame
	keys   []byte // as they came, each behind its length
	names  []byte // of the labels, each behind its length
	places []place
}

// place is where an attribute goes. A layout has them in order of name.
type place struct {
	attribute uint8
	name      uint16 // offset in layout.names
	after     int32  // so many labels of the frame precede it
}

// usualName reports whether a label of that name can be put behind the metric's name as it is.
func usualName(name []byte, rules series.LabelRules) bool {
	return len(name) <= min(shortMax, rules.NameBytesMax) && string(name) > series.MetricName && utf8.Valid(name)
}

// set makes f the frame of base.
func (f *frame) set(base []baseLabel, rules series.LabelRules) {
	f.usable = !f.off && rules.NameBytesMax >= len(series.MetricName) && rules.ValueBytesMax >= shortMax
	f.base = base
	f.text = f.text[:0]
	f.ends = append(f.ends[:0], 0)
	f.shape = f.shape[:0]
	f.bytes = 0
	for _, l := range base {
		if !usualName(l.name, rules) || len(l.value) > shortMax {
			f.usable = false
			return
		}
		if len(l.value) > 0 {
			f.text = appendShort(appendShort(f.text, l.name), l.value)
		}
		f.ends = append(f.ends, len(f.text))
		f.shape = appendShort(f.shape, l.name)
		f.bytes += len(l.name) + len(l.value) + 2
	}
	f.usable = f.usable && utf8.Valid(f.text) // the lengths are ASCII, so the whole is valid only if each part is
}

func appendShort(dst, text []byte) []byte { return append(append(dst, byte(len(text))), text...) }

// number is a NumberDataPoint without exemplars and flags.
type number struct {
	nanoseconds, start int64
	value              float64
	attributes         int // in the frame's keys and values
}

// usualNumber stores a point of a gauge or a cumulative sum if it is a usual one. Otherwise it
// stores nothing.
func (d *Decoder) usualNumber(m []byte, k kind) bool {
	f, l, name, rules := &d.scope.frame, &d.metric.layout, d.metric.name, &d.options.LabelRules
	var p number
	if !f.usable || !d.metric.usual || !f.read(m, &p) {
		return false
	}
	if !l.fits(f, p.attributes) {
		d.arrange(l, f.keys[:p.attributes])
	}
	if !l.usable || 1+len(f.base)+p.attributes > rules.LabelsMax {
		return false
	}
	row := appendShort(append(f.row[:0], "\x08"+series.MetricName...), name)
	size := rowBytes + sampleBytes + len(name) + f.bytes + len(f.digits) + len(l.names)
	done := 0 // of f.text
	for _, at := range l.places {
		if end := f.ends[at.after]; end > done {
			row = append(row, f.text[done:end]...)
			done = end
		}
		value := f.values[at.attribute]
		if len(value) > 0 {
			encoded := l.names[at.name:]
			row = appendShort(append(row, encoded[:1+encoded[0]]...), value)
		}
		size += 1 + len(value)
	}
	f.row = append(row, f.text[done:]...)
	if size > d.Allowance.Left() || len(f.row) > rules.BytesMax {
		return false
	}
	_ = d.Allowance.Charge(size) // so much is left
	if k != kindCounter {
		p.start = 0
	}
	p.nanoseconds = d.afterStart(p.start, p.nanoseconds)
	at := p.nanoseconds / nanosecondsPerMillisecond
	d.resource.saw(p.nanoseconds)
	d.dst.AddEncodedRow(f.row)
	d.dst.AddSample(at, p.start/nanosecondsPerMillisecond, p.value)
	d.accepted = append(d.accepted, accepted{at, 1, 1})
	return true
}

// read decodes a NumberDataPoint that has a value, times and usual attributes, and nothing else.
func (f *frame) read(m []byte, p *number) (ok bool) {
	f.digits = f.digits[:0]
	for len(m) > 0 {
		if m[0] == 7<<3|wireBytes {
			var attribute []byte
			if attribute, m = cutField(m, 7); p.attributes == usualAttributesMax || !f.readAttribute(attribute, p.attributes) {
				return false
			}
			p.attributes++
			continue
		}
		if len(m) < 1+8 {
			return false
		}
		v := binary.LittleEndian.Uint64(m[1:])
		switch m[0] {
		case fieldStart<<3 | wireFixed64:
			p.start = int64(v)
		case fieldTime<<3 | wireFixed64:
			p.nanoseconds = int64(v)
		case 4<<3 | wireFixed64:
			p.value, ok = math.Float64frombits(v), true
		case 6<<3 | wireFixed64:
			p.value, ok = exactly(int64(v))
		default:
			return false
		}
		m = m[1+8:]
	}
	return ok
}

// readAttribute decodes a KeyValue as attribute i, if it is a short key and then a short string
// or an integer.
func (f *frame) readAttribute(m []byte, i int) bool {
	key, m := cutField(m, 1)
	value, m := cutField(m, 2)
	if len(key) == 0 || len(key) > shortMax || len(m) > 0 || len(value) < 2 {
		return false
	}
	f.keys[i] = key
	switch value[0] {
	case valueString<<3 | wireBytes:
		f.values[i] = value[2:]
		return value[1] <= shortMax && int(value[1]) == len(value)-2 && validText(value)
	case valueInt<<3 | wireVarint:
		v, n := binary.Uvarint(value[1:])
		from := len(f.digits)
		f.digits = strconv.AppendInt(f.digits, int64(v), 10)
		f.values[i] = f.digits[from:]
		return n == len(value)-1
	}
	return false
}

// validText is utf8.Valid, faster for short ASCII.
func validText(text []byte) bool {
	all := byte(0)
	for _, b := range text {
		all |= b
	}
	return all < utf8.RuneSelf || utf8.Valid(text)
}

// fits reports whether l was made for the frame, and for its first n keys.
func (l *layout) fits(f *frame, n int) bool {
	keys := l.keys
	for _, key := range f.keys[:n] {
		if len(keys) == 0 || int(keys[0]) != len(key) || string(keys[1:1+len(key)]) != string(key) {
			return false
		}
		keys = keys[1+len(key):]
	}
	return len(keys) == 0 && l.shape != nil && string(l.shape) == string(f.shape)
}

// arrange makes l the layout of keys in the decoder's frame.
func (d *Decoder) arrange(l *layout, keys [][]byte) {
	before := l.memoryBytes()
	*l = layout{usable: true, shape: slices.Grow(l.shape[:0], 1), keys: l.keys[:0], names: l.names[:0], places: l.places[:0]}
	l.shape = append(l.shape, d.scope.frame.shape...)
	for i, key := range keys {
		l.keys = appendShort(l.keys, key)
		name := key
		var err error
		if d.escape {
			name, err = d.names.label(key)
		}
		l.usable = l.usable && err == nil && string(key) != series.MetricName && usualName(name, d.options.LabelRules) &&
			l.insert(uint8(i), name, d.scope.frame.base)
	}
	d.names.keep(l.memoryBytes() - before)
}

// insert gives an attribute its place, unless another label has its name.
func (l *layout) insert(attribute uint8, name []byte, base []baseLabel) bool {
	after, inBase := slices.BinarySearchFunc(base, name, func(b baseLabel, name []byte) int { return bytes.Compare(b.name, name) })
	at, twice := slices.BinarySearchFunc(l.places, name, func(p place, name []byte) int {
		encoded := l.names[p.name:]
		return bytes.Compare(encoded[1:1+encoded[0]], name)
	})
	l.places = slices.Insert(l.places, at, place{attribute, uint16(len(l.names)), int32(after)})
	l.names = appendShort(l.names, name)
	return !inBase && !twice
}

func (l *layout) memoryBytes() int {
	return cap(l.shape) + cap(l.keys) + cap(l.names) + int(unsafe.Sizeof(place{}))*cap(l.places)
}
