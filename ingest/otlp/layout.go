package otlp

import (
	"bytes"
	"encoding/binary"
	"slices"
	"unicode/utf8"
	"unsafe"

	"github.com/varve-db/varve/series"
)

// The points of a metric mostly have the same attribute keys in the same order. Their label sets are then spliced from
// encoded parts: nothing is translated, sorted or merged again. That needs no memory for each series, and depends on
// no order of protobuf's fields. The result is the row that the general path in labels.go makes. That path takes every
// other point, and words every refusal.

// frame is the labels that all series of a metric have beside their attributes.
type frame struct {
	usable bool // All labels keep the rules.
	base   []baseLabel
	text   []byte // base, encoded
	ends   []int  // ends[i] is the length of the first i labels in text
	shape  []byte // the names of base, and how each meets an attribute of its name
}

// set makes f the frame of base.
func (f *frame) set(base []baseLabel, rules series.LabelRules) {
	f.usable = true
	f.base = base
	f.text = f.text[:0]
	f.ends = append(f.ends[:0], 0)
	f.shape = f.shape[:0]
	for _, l := range base {
		if !validName(l.name, rules) || !validValue(l.value, &rules) {
			f.usable = false
			return
		}
		if len(l.value) > 0 {
			f.text = appendText(appendText(f.text, l.name), l.value)
		}
		f.ends = append(f.ends, len(f.text))
		f.shape = appendText(f.shape, l.name)
		f.shape = append(f.shape, 0)
		if l.fills {
			f.shape[len(f.shape)-1] = 1
		}
	}
}

func (f *frame) memoryBytes() int { return cap(f.text) + 8*cap(f.ends) + cap(f.shape) }

func validName(name []byte, rules series.LabelRules) bool {
	return len(name) > 0 && len(name) <= rules.NameBytesMax && utf8.Valid(name)
}

func validValue(value []byte, rules *series.LabelRules) bool {
	all := byte(0)
	for _, b := range value { // Most values are short and ASCII, and a call would cost more.
		all |= b
	}
	return len(value) <= rules.ValueBytesMax && (all < utf8.RuneSelf || utf8.Valid(value))
}

// appendText appends text as a label set encodes it: behind its length.
func appendText(dst, text []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(text))), text...)
}

// layout says where the attributes with certain keys go among the labels of a frame.
type layout struct {
	usable bool
	shape  []byte // of the frame
	keys   []byte // as they came
	ends   []int  // of each key in keys
	names  []byte // of the labels, encoded
	metric []byte // the label of the metric's name, encoded
	places []place
}

// place is where a label goes. A layout has them in order of name.
type place struct {
	attribute int // or placeOfName or placeOfExtra
	name      series.Span
	after     int  // So many labels of the frame precede it.
	meets     bool // The frame's next label has its name.
}

// The places of the labels that differ between the series of one point.
const (
	placeOfName  = -1
	placeOfExtra = -2 // le or quantile
)

// spliced is the encoded labels of the point at hand, with the metric's plain name and without the extra label.
type spliced struct {
	begun   bool // beginLayout has run for the metric at hand.
	usable  bool
	text    []byte
	name    series.Span // of the name's label in text
	extraAt int
	row     []byte
}

// beginLayout forgets the metric's layout if it was made for another frame.
func (d *Decoder) beginLayout() {
	d.spliced.begun = true
	if l := &d.metric.layout; !bytes.Equal(l.shape, d.scope.frame.shape) {
		l.places = l.places[:0]
	}
}

// splice puts the labels of the point at hand together, and reports whether it can.
func (d *Decoder) splice(k kind) bool {
	f, l, rules, attributes := d.scope.frame, &d.metric.layout, &d.options.LabelRules, d.point.attributes
	const nameAndExtra = 2
	if d.generalOnly || !f.usable || len(f.base)+len(attributes)+nameAndExtra > rules.LabelsMax {
		return false
	}
	if !d.spliced.begun {
		d.beginLayout()
	}
	if !l.fits(attributes) {
		d.arrange(k)
	}
	if !l.usable {
		return false
	}
	s := &d.spliced
	text := s.text[:0]
	done := 0 // of f.text
	for i := range l.places {
		at := &l.places[i]
		if end := f.ends[at.after]; end > done {
			text = append(text, f.text[done:end]...)
			done = end
		}
		switch at.attribute {
		case placeOfName:
			s.name.Start = len(text)
			text = append(text, l.metric...)
			s.name.End = len(text)
			continue
		case placeOfExtra:
			s.extraAt = len(text)
			continue
		}
		value := attributes[at.attribute].value
		if len(value) == 0 {
			continue
		}
		if !validValue(value, rules) {
			return false
		}
		if at.meets { // The attribute wins against a promoted one.
			done = f.ends[at.after+1]
		}
		text = appendText(append(text, l.names[at.name.Start:at.name.End]...), value)
	}
	s.text = append(text, f.text[done:]...)
	d.point.setBytes = len(s.text) - s.name.Len()
	return true
}

// splicedRow begins a row for the spliced labels, and reports whether it can.
func (d *Decoder) splicedRow(metric []byte, extra label) bool {
	s, rules := &d.spliced, &d.options.LabelRules
	row := s.text
	// Only the series of histograms and summaries have a longer name, or an extra label.
	if len(metric) > len(d.metric.name) || extra.name != nil {
		row = append(s.row[:0], s.text[:s.name.Start]...)
		row = appendText(append(row, encodedMetricName...), metric)
		rest := s.text[s.name.End:]
		if extra.name != nil {
			row = append(row, s.text[s.name.End:s.extraAt]...)
			row = appendText(appendText(row, extra.name), extra.value)
			rest = s.text[s.extraAt:]
		}
		row = append(row, rest...)
		s.row = row
	}
	if len(row) > rules.BytesMax || max(len(metric), len(extra.value)) > rules.ValueBytesMax {
		return false
	}
	d.dst.AddEncodedRow(row)
	return true
}

const encodedMetricName = "\x08" + series.MetricName

// fits reports whether l was made for the keys of these attributes.
func (l *layout) fits(attributes []attribute) bool {
	if len(l.places) == 0 || len(l.ends) != len(attributes) {
		return false
	}
	from := 0
	for i, end := range l.ends {
		if string(l.keys[from:end]) != string(attributes[i].key) {
			return false
		}
		from = end
	}
	return true
}

// arrange makes the metric's layout for the point at hand.
func (d *Decoder) arrange(k kind) {
	l, name := &d.metric.layout, d.metric.name
	before := l.memoryBytes()
	*l = layout{
		usable: len(name) > 0 && utf8.Valid(name), shape: append(l.shape[:0], d.scope.frame.shape...),
		metric: appendText(append(l.metric[:0], encodedMetricName...), name),
		keys:   l.keys[:0], ends: l.ends[:0], names: l.names[:0], places: l.places[:0],
	}
	d.insertPlace(placeOfName, nameMetric)
	switch {
	case k == kindSummary:
		d.insertPlace(placeOfExtra, nameQuantile)
	case k == kindHistogram && !d.native(k):
		d.insertPlace(placeOfExtra, nameLE)
	}
	for i, a := range d.point.attributes {
		l.keys = append(l.keys, a.key...)
		l.ends = append(l.ends, len(l.keys))
		name := a.key
		var err error
		if d.escape {
			name, err = d.names.label(a.key)
		}
		if err != nil || string(a.key) == series.MetricName {
			l.usable = false
			continue
		}
		d.insertPlace(i, name)
	}
	d.names.keep(l.memoryBytes() - before)
}

// insertPlace gives a label its place. Labels with equal names are left to the general path, unless an attribute
// of the point meets a promoted one.
func (d *Decoder) insertPlace(attribute int, name []byte) {
	l, base := &d.metric.layout, d.scope.frame.base
	after, meets := slices.BinarySearchFunc(base, name, func(b baseLabel, name []byte) int { return bytes.Compare(b.name, name) })
	at, twice := slices.BinarySearchFunc(l.places, name, func(p place, name []byte) int {
		other, _, _ := series.CutString(l.names[p.name.Start:])
		return bytes.Compare(other, name)
	})
	clashes := meets && (attribute < 0 || !base[after].fills)
	if twice || clashes || !validName(name, d.options.LabelRules) {
		l.usable = false
	}
	from := len(l.names)
	l.names = appendText(l.names, name)
	l.places = slices.Insert(l.places, at, place{attribute, series.Span{Start: from, End: len(l.names)}, after, meets})
}

func (l *layout) memoryBytes() int {
	return cap(l.shape) + cap(l.keys) + 8*cap(l.ends) + cap(l.names) + cap(l.metric) + int(unsafe.Sizeof(place{}))*cap(l.places)
}
