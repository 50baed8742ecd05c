package remotewrite

import (
	"bytes"
	"encoding/binary"
	mathbits "math/bits"
	"slices"
	"unicode/utf8"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/series"
)

// labelSet is the labels of a series that are valid, and stored as they stand in the request.
// Neighbours mostly share most of theirs, so a Cutter changes the set before into the next one.
type labelSet struct {
	from, end int // of the labels in the body
	labels    []usualLabel
	text      []byte // what the slot is the hash of
	nameAt    int    // which label is the metric's name; -1: none
	metric    uint32 // its value's symbol, in version 2
	slot      placement.Slot
	hashed    bool // slot is that of text
}

// usualLabel has the lengths of one label.
type usualLabel struct {
	name             series.Place
	sent, text, size uint32 // in the request, in labelSet.text, and as it is stored
}

// sentLabel is a label as it stands in the request.
type sentLabel struct {
	name, value series.Place
	end         int
}

// truncate keeps the first n labels, which have so many bytes of text.
func (s *labelSet) truncate(n, text int) {
	s.hashed = s.hashed && text == len(s.text)
	s.labels = s.labels[:n]
	s.text = s.text[:text]
	if s.nameAt >= n {
		s.nameAt = -1
	}
}

// usualSlot returns the slot of the set at hand.
func (c *Cutter) usualSlot() placement.Slot {
	if !c.set.hashed {
		c.set.slot = c.hasher.Text(c.set.text)
		c.set.hashed = true
	}
	return c.set.slot
}

// usualV1 takes the series b[from:] if it has valid labels, and then one sample.
func (c *Cutter) usualV1(b []byte, from int) bool {
	var end int
	var ok bool
	if !c.sorting {
		end, ok = c.readLabels(b, from, 1)
		c.sorting = !ok // The failure has emptied the set.
	}
	if c.sorting {
		end, ok = c.readSorted(b, from)
	}
	if !ok {
		return false
	}
	s, lone := loneSample(b, end)
	return lone && end-from <= c.decoder.rules.BytesMax && c.accept(s, 0)
}

// readSorted is readLabels for labels of version 1 in any order. It returns where the first other field begins.
func (c *Cutter) readSorted(b []byte, from int) (end int, ok bool) {
	if len(c.sorted) > sortedBytesMax {
		c.sorted = c.sorted[:0]
		c.set.truncate(0, 0)
	}
	begin := len(c.sorted)
	c.sorted, end = c.decoder.ahead.sorter.appendSorted(c.sorted, b[from:])
	_, ok = c.readLabels(c.sorted, begin, 1)
	return from + end, ok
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
//
//  1. Keep the labels whose bytes are those of the set before.
//  2. Replace the value of a label that has the name of the one in its place, and go on with step 1.
//  3. Drop the rest of the set at the first other name, and append the remaining labels.
func (c *Cutter) readLabels(b []byte, i, version int) (end int, ok bool) {
	set := &c.set
	sent, text, n := set.from, 0, 0 // where label n begins, in the series before and in the text
	set.from = i
	for {
		if n < len(set.labels) {
			same := uint32(commonPrefix(b[i:], b[sent:set.end]))
			rest := same
			for labels := set.labels; n < len(labels) && labels[n].sent <= rest; n++ {
				rest -= labels[n].sent
				text += int(labels[n].text)
			}
			i += int(same - rest)
			sent += int(same - rest)
		}
		var l sentLabel
		switch {
		case i < len(b) && version == 2:
			ok = c.labelV2(b, i, &l)
		case i < len(b) && b[i] == tagLabelV1:
			ok = labelV1(b, i, &l)
		default:
			set.truncate(n, text)
			set.end = i
			return i, true
		}
		ok = ok && l.value.Length > 0 && int(l.value.Length) <= c.decoder.rules.ValueBytesMax
		if ok && n < len(set.labels) && bytes.Equal(textAt(b, l.name), textAt(b, set.labels[n].name)) {
			sent += int(set.labels[n].sent)
			set.replaceValue(&set.labels[n], text, textAt(b, l.value))
		} else {
			set.truncate(n, text)
			if !ok || !c.addLabel(b, &l) {
				set.truncate(0, 0)
				return 0, false
			}
		}
		set.labels[n].sent = uint32(l.end - i)
		text += int(set.labels[n].text)
		i = l.end
		n++
	}
}

func textAt(b []byte, p series.Place) []byte { return b[p.At : p.At+p.Length] }

func labelV1(b []byte, i int, l *sentLabel) bool {
	end := shortFieldEnd(b, i, tagLabelV1)
	if end == 0 { // The Collector gives each series the long name of its scope.
		name, value, length := longLabel(b[i:])
		l.end = i + length
		l.name = series.Place{At: uint32(i + 5), Length: uint32(len(name))}
		l.value = series.Place{At: uint32(l.end - len(value)), Length: uint32(len(value))}
		return length > 0 && utf8.Valid(name) && utf8.Valid(value)
	}
	middle := shortFieldEnd(b[:end], i+2, 1<<3|wireBytes)
	l.name = series.Place{At: uint32(i + 4), Length: uint32(middle - i - 4)}
	l.value = series.Place{At: uint32(middle + 2), Length: uint32(end - middle - 2)}
	l.end = end
	// Bytes below 0x80 stand around the name and the value, so each is valid if the whole is.
	return middle != 0 && shortFieldEnd(b[:end], middle, 2<<3|wireBytes) == end && utf8.Valid(b[i:end])
}

func (c *Cutter) labelV2(b []byte, i int, l *sentLabel) bool {
	places := c.decoder.symbols.Places
	name, middle := uvarint(b, i)
	if middle < 0 {
		return false
	}
	value, end := uvarint(b, middle)
	if end < 0 || max(name, value) >= uint64(len(places)) {
		return false
	}
	if uint32(name) == c.decoder.nameSymbol {
		c.set.metric = uint32(value)
	}
	l.name = places[name]
	l.value = places[value]
	l.end = end
	return true
}

// replaceValue gives another value to a label of the set, whose text begins at text.
func (s *labelSet) replaceValue(l *usualLabel, text int, value []byte) {
	l.size = l.name.Length + uint32(len(value)) + 2
	if l.text == 0 {
		return
	}
	from := text + int(l.name.Length) + 1
	if l.text == l.size {
		copy(s.text[from:], value)
	} else {
		s.text = slices.Replace(s.text, from, text+int(l.text)-1, value...)
	}
	l.text = l.size
	s.hashed = false
}

// addLabel appends a label, unless its name is empty, too long or out of order.
func (c *Cutter) addLabel(b []byte, l *sentLabel) bool {
	set, name, value := &c.set, textAt(b, l.name), textAt(b, l.value)
	if len(name) == 0 || len(name) > c.decoder.rules.NameBytesMax || !set.ascends(b, l.name) {
		return false
	}
	size := uint32(len(name) + len(value) + 2)
	text := uint32(0)
	if placement.Hashes(name) {
		set.text = append(append(append(append(set.text, name...), placement.Separator), value...), placement.Separator)
		set.hashed = false
		text = size
	} else if string(name) == series.MetricName {
		set.nameAt = len(set.labels)
	}
	set.labels = append(set.labels, usualLabel{name: l.name, text: text, size: size})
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
	x, y = x[:size], y[:size]
	for len(x) >= 16 && len(y) >= 16 {
		low := binary.LittleEndian.Uint64(x) ^ binary.LittleEndian.Uint64(y)
		high := binary.LittleEndian.Uint64(x[8:]) ^ binary.LittleEndian.Uint64(y[8:])
		if low != 0 {
			return size - len(x) + mathbits.TrailingZeros64(low)/8
		}
		if high != 0 {
			return size - len(x) + 8 + mathbits.TrailingZeros64(high)/8
		}
		x, y = x[16:], y[16:]
	}
	n := 0
	for n < len(x) && x[n] == y[n] {
		n++
	}
	return size - len(x) + n
}
