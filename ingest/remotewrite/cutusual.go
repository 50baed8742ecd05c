package remotewrite

import (
	"bytes"
	"encoding/binary"
	mathbits "math/bits"
	"unicode/utf8"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/series"
)

// labelSet is the labels of a series that are valid, and stored as they stand in the request.
// Neighbours mostly share most of theirs, so a Cutter takes runs of equal bytes from the set before.
type labelSet struct {
	from, end int // of the labels in the body
	labels    []usualLabel
	text      []byte // what the slot is the hash of
	nameAt    int    // which label is the metric's name; -1: none
	metric    uint32 // its value's symbol, in version 2
}

// usualLabel has the lengths of one label.
type usualLabel struct {
	name             series.Place
	sent, text, size uint32 // in the request, in labelSet.text, and as it is stored
}

func (s *labelSet) reset(from int) {
	s.from = from
	s.labels = s.labels[:0]
	s.text = s.text[:0]
	s.nameAt = -1
}

// usualV1 takes the series b[from:] if it has short labels in order, and then one sample.
func (c *Cutter) usualV1(b []byte, from int) bool {
	end, ok := c.readLabels(b, from, 1)
	if !ok {
		return false
	}
	s, lone := loneSample(b, end)
	return lone && end-from <= c.decoder.rules.BytesMax && c.accept(s, 0)
}

// usualV2 is usualV1 for packed label references, one sample and perhaps metadata, in this order.
func (c *Cutter) usualV2(b []byte, from int) bool {
	d := &c.decoder
	refsEnd := shortFieldEnd(b, from, tagRefsV2)
	sampleEnd := shortFieldEnd(b, refsEnd, tagSampleV2)
	if refsEnd == 0 || sampleEnd == 0 || d.nameSymbol == 0 {
		return false
	}
	if _, ok := c.readLabels(b[:refsEnd], from+2, 2); !ok {
		return false
	}
	var m metadataRefs
	s, ok := sampleOf(b[:sampleEnd], refsEnd+2, true)
	if ok && sampleEnd < len(b) {
		ok = shortFieldEnd(b, sampleEnd, tagMetadataV2) == len(b) && m.read(b, sampleEnd+2) &&
			uint(max(m.help, m.unit)) < uint(len(d.symbols.Places))
	}
	size := 0
	for i := range c.set.labels {
		size += int(c.set.labels[i].size)
	}
	// The symbols are valid and the metric has a name, so only the budget can refuse the metadata.
	return ok && size <= d.rules.BytesMax && c.accept(s, size) && (m.none() || d.metadataV2(c.set.metric, false, m) == nil)
}

// accept reports whether the set at hand may be stored with the sample s. It charges as the Decoder does.
func (c *Cutter) accept(s sample, labelBytes int) bool {
	d := &c.decoder
	return c.set.nameAt >= 0 && c.inTime(s.timestamp) && len(c.set.labels) <= d.rules.LabelsMax &&
		d.charge(labelBytes+contents{samples: 1}.bytes()) == nil
}

// readLabels makes the labels at b[i:] the set at hand, and returns where they end.
func (c *Cutter) readLabels(b []byte, i, version int) (end int, ok bool) {
	set, before := c.set, c.before
	set.reset(i)
	sent, text := before.from, 0 // where the label with the same index begins in the set before
	for {
		theirs := before.labels[min(len(set.labels), len(before.labels)):]
		if len(theirs) > 0 {
			same := commonPrefix(b[i:], b[sent:before.end])
			n, sentBytes, textBytes := 0, 0, 0
			for ; n < len(theirs) && sentBytes+int(theirs[n].sent) <= same; n++ {
				sentBytes += int(theirs[n].sent)
				textBytes += int(theirs[n].text)
			}
			if n > 0 && !c.repeat(b, theirs[:n], before.text[text:text+textBytes]) {
				return 0, false
			}
			i += sentBytes
			if n < len(theirs) { // That label differs.
				sent += sentBytes + int(theirs[n].sent)
				text += textBytes + int(theirs[n].text)
			}
		}
		switch {
		case i < len(b) && version == 2:
			i, ok = c.labelV2(b, i)
		case i < len(b) && b[i] == tagLabelV1:
			i, ok = c.labelV1(b, i)
		default:
			set.end = i
			return i, true
		}
		if !ok {
			return 0, false
		}
	}
}

// repeat takes the next labels of the set before, with their text.
func (c *Cutter) repeat(b []byte, labels []usualLabel, text []byte) bool {
	set, before := c.set, c.before
	ok := set.ascends(b, labels[0].name)
	if first := len(set.labels); before.nameAt >= first && before.nameAt < first+len(labels) {
		set.nameAt = before.nameAt
		set.metric = before.metric
	}
	set.labels = append(set.labels, labels...)
	set.text = append(set.text, text...)
	return ok
}

func (c *Cutter) labelV1(b []byte, i int) (end int, ok bool) {
	end = shortFieldEnd(b, i, tagLabelV1)
	middle := shortFieldEnd(b[:end], i+2, 1<<3|wireBytes)
	// Bytes below 0x80 stand around the name and the value, so each is valid if the whole is.
	if middle == 0 || shortFieldEnd(b[:end], middle, 2<<3|wireBytes) != end || !utf8.Valid(b[i:end]) {
		return 0, false
	}
	return end, c.addLabel(b, series.Place{At: uint32(i + 4), Length: uint32(middle - i - 4)}, b[middle+2:end], end-i)
}

func (c *Cutter) labelV2(b []byte, i int) (end int, ok bool) {
	symbols := &c.decoder.symbols
	name, middle := uvarint(b, i)
	if middle < 0 {
		return 0, false
	}
	value, end := uvarint(b, middle)
	if end < 0 || max(name, value) >= uint64(len(symbols.Places)) {
		return 0, false
	}
	if uint32(name) == c.decoder.nameSymbol {
		c.set.metric = uint32(value)
	}
	return end, c.addLabel(b, symbols.Places[name], symbols.Text(uint32(value)), end-i)
}

// addLabel takes a label, unless it is empty, too long or out of order.
func (c *Cutter) addLabel(b []byte, at series.Place, value []byte, sent int) bool {
	set, rules := c.set, &c.decoder.rules
	name := b[at.At : at.At+at.Length]
	if len(name) == 0 || len(value) == 0 || len(name) > rules.NameBytesMax || len(value) > rules.ValueBytesMax || !set.ascends(b, at) {
		return false
	}
	size := uint32(len(name) + len(value) + 2)
	text := uint32(0)
	if placement.Hashes(name) {
		set.text = append(append(append(append(set.text, name...), placement.Separator), value...), placement.Separator)
		text = size
	} else if string(name) == series.MetricName {
		set.nameAt = len(set.labels)
	}
	set.labels = append(set.labels, usualLabel{at, uint32(sent), text, size})
	return true
}

// ascends reports whether a name of b, which is not empty, may follow the set's last one.
func (s *labelSet) ascends(b []byte, name series.Place) bool {
	if len(s.labels) == 0 {
		return true
	}
	last := s.labels[len(s.labels)-1].name
	return b[last.At] < b[name.At] || bytes.Compare(b[last.At:last.At+last.Length], b[name.At:name.At+name.Length]) < 0
}

// commonPrefix returns how many bytes x and y begin with alike.
func commonPrefix(x, y []byte) int {
	size := min(len(x), len(y))
	n := 0
	for ; n+8 <= size; n += 8 {
		if other := binary.LittleEndian.Uint64(x[n:n+8]) ^ binary.LittleEndian.Uint64(y[n:n+8]); other != 0 {
			return n + mathbits.TrailingZeros64(other)/8
		}
	}
	for n < size && x[n] == y[n] {
		n++
	}
	return n
}
