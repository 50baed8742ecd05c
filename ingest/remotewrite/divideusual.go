package remotewrite

import (
	"bytes"
	"slices"
	"unsafe"

	"github.com/prometheus/prometheus/model/value"
)

// mark is a label of a Divider's names, as it stands in the request.
type mark struct {
	sent    []byte
	replica bool
}

// labelHashes is what a Divider keeps of the usual series of replicas. Other series cost it nothing.
type labelHashes struct {
	stamps []fieldStamp // in the order of the fields
	// byValue has, for each symbol with a short reference, the last label that had it as its value.
	byValue []labelHash
	stamper Stamper
}

type fieldStamp struct {
	Stamp
	field int
}

const stampCharge = int(unsafe.Sizeof(fieldStamp{}))

type labelHash struct {
	name uint // 1 + its symbol
	hash uint64
}

func (h *labelHashes) reset() {
	h.stamps = h.stamps[:0]
	h.byValue = h.byValue[:0]
}

func (h *labelHashes) expect(symbols int) {
	n := min(symbols, 1<<14)
	h.byValue = slices.Grow(h.byValue, n)[:n]
	clear(h.byValue)
}

func (h *labelHashes) memoryBytes() int {
	return stampCharge*cap(h.stamps) + 16*cap(h.byValue) + h.stamper.MemoryBytes()
}

// repeats takes the series whose length stands at body[at:] if it has short labels, the marks of the
// series before, and one sample. It returns the end of the series, or 0.
func (d *Divider) repeats(start, at int) int {
	from, end := span(d.body, at)
	if end < 0 || !d.marked {
		return 0
	}
	f := field{start: uint32(start), from: uint32(from), end: uint32(end), group: uint32(d.group)}
	g := &d.groups[d.group]
	var s sample
	var sum uint64
	var ok bool
	hash := g.Replica != ""
	if d.version == 1 {
		s, sum, ok = d.repeatsV1(&f, d.body[:end], from, hash)
	} else {
		s, sum, ok = d.repeatsV2(&f, d.body[:end], from, hash)
	}
	if !ok {
		return 0
	}
	if hash {
		if d.Allowance().Charge(stampCharge) != nil {
			return 0
		}
		stamp := Stamp{Series: sum, At: s.timestamp, Stale: value.IsStaleNaN(s.value)}
		d.hashes.stamps = append(d.hashes.stamps, fieldStamp{stamp, len(d.fields)})
	}
	g.Samples++
	g.cover(s.timestamp, s.timestamp)
	d.fields = append(d.fields, f)
	return end
}

// repeatsV1 and repeatsV2 also hash the labels if asked, which costs much less than a second pass.
func (d *Divider) repeatsV1(f *field, b []byte, i int, hash bool) (s sample, sum uint64, ok bool) {
	marks := d.marks
	for i+6 <= len(b) && b[i] == tagLabelV1 {
		head := (*[4]byte)(b[i:])
		middle, end := i+4+int(head[3]), i+2+int(head[1])
		if head[1] >= 0x80 || head[2] != 1<<3|wireBytes || end > len(b) || middle+2 > end ||
			b[middle] != 2<<3|wireBytes || middle+2+int(b[middle+1]) != end {
			return s, 0, false
		}
		switch {
		case !d.lengths[head[3]]: // Most names have another length than ours.
		case len(marks) > 0 && bytes.Equal(b[i:end], marks[0].sent):
			f.pass(marks[0], i)
			marks = marks[1:]
		case d.role(b[i+4:middle]) != 0:
			return s, 0, false
		}
		if hash && i != int(f.cut) && middle+2 < end {
			sum += hashLabel(b[i+4 : end])
		}
		i = end
	}
	s, ok = loneSample(b, i)
	return s, sum, ok && len(marks) == 0
}

func (d *Divider) repeatsV2(f *field, b []byte, from int, hash bool) (s sample, sum uint64, ok bool) {
	refsEnd := shortFieldEnd(b, from, tagRefsV2)
	sampleEnd := shortFieldEnd(b, refsEnd, tagSampleV2)
	if refsEnd == 0 || sampleEnd == 0 || sampleEnd < len(b) && shortFieldEnd(b, sampleEnd, tagMetadataV2) != len(b) {
		return s, 0, false
	}
	if hash && len(d.hashes.byValue) == 0 {
		d.hashes.expect(len(d.roles))
	}
	marks, refs, roles := d.marks, b[:refsEnd], d.roles
	for i := from + 2; i < len(refs); {
		name, middle := shortRef(refs, i)
		text, end := shortRef(refs, middle)
		if max(name, text) >= uint(len(roles)) {
			return s, 0, false
		}
		if roles[name] != 0 {
			if len(marks) == 0 || !bytes.Equal(refs[i:end], marks[0].sent) {
				return s, 0, false
			}
			f.pass(marks[0], i)
			marks = marks[1:]
		}
		if hash && roles[name] != 1 {
			h := &d.hashes.byValue[text]
			if h.name != name+1 {
				symbols := &d.symbols.symbols
				*h = labelHash{name + 1, d.hashes.stamper.label(symbols.Text(uint32(name)), symbols.Text(uint32(text)))}
			}
			sum += h.hash
		}
		i = end
	}
	s, ok = sampleOf(b[:sampleEnd], refsEnd+2, true)
	return s, sum, ok && len(marks) == 0
}

// pass notes that the series of f has a mark at an offset.
func (f *field) pass(m mark, at int) {
	if m.replica {
		f.cut = uint32(at)
		f.rest = uint32(at + len(m.sent))
	}
}
