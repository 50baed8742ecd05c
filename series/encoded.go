package series

import (
	"encoding/binary"
	"slices"
	"unsafe"

	"github.com/prometheus/prometheus/model/labels"
)

// AddEncodedRow adds a row for a label set that is encoded already; it may be
// empty, where the series is known by other means. The caller knows that the set is
// well-formed: it is checked again only where the database has not seen it yet.
func (b *Batch) AddEncodedRow(ls Labels) {
	b.BeginLabels()
	b.arena = append(b.arena, ls...)
	s := Span{b.open, len(b.arena)}
	b.keepLabels()
	b.addRow(s)
}

// AddEncodedExemplar adds an exemplar with an encoded label set to the row
// begun last, unless the set is malformed.
func (b *Batch) AddEncodedExemplar(timestamp int64, value float64, ls Labels) (Reason, string) {
	if reason, detail := ls.Fault(); reason != "" {
		return reason, detail
	}
	b.BeginLabels()
	b.arena = append(b.arena, ls...)
	s := Span{b.open, len(b.arena)}
	b.keepLabels()
	b.Exemplars = append(b.Exemplars, Exemplar{labels: s, Timestamp: timestamp, Value: value})
	b.Rows[len(b.Rows)-1].Exemplars.End = len(b.Exemplars)
	return "", ""
}

// AddStoredHistogram is AddHistogram for one that was checked when it was stored.
func (b *Batch) AddStoredHistogram(h Histogram) {
	h.checked = true
	b.AddHistogram(h)
}

// Relabel gives row i another label set, which is encoded already and known to be
// well-formed; see AddEncodedRow.
func (b *Batch) Relabel(i int, ls Labels) {
	b.BeginLabels()
	b.arena = append(b.arena, ls...)
	b.Rows[i].labels = Span{b.open, len(b.arena)}
	b.keepLabels()
}

// sameForm says that Prometheus's label sets are strings of length-prefixed
// strings in this build: as long as no name or value has 128 bytes, they have the
// bytes of encoded ones.
const sameForm = labels.ImplementationName == "stringlabels"

// BeginLabelsFrom starts a label set with all of ls; it is BeginLabels and AddLabel
// for each, at less cost.
func (b *Batch) BeginLabelsFrom(ls labels.Labels) {
	b.BeginLabels()
	if sameForm {
		b.arena = append(b.arena, ls.Bytes(b.arena[b.open:])...)
		if b.scan() {
			return
		}
		b.BeginLabels()
	}
	ls.Range(func(l labels.Label) { b.AddLabel(bytesOf(l.Name), bytesOf(l.Value)) })
}

// bytesOf returns the bytes of s, which must not be changed.
func bytesOf(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }

// scan takes the bytes behind open for the set being built if its labels are in
// order, distinct, short and not empty. Otherwise it returns false, and whoever
// added the bytes begins anew.
func (b *Batch) scan() bool {
	b.arena = slices.Grow(b.arena, keyBytes) // so that a key may be read beyond the end
	end := len(b.arena)
	a := b.arena[:end+keyBytes]
	for at := b.open; at < end; {
		n := int(a[at])
		name := at + 1
		value := name + n
		if a[at]-1 >= 0x7f || value >= end || a[value]-1 >= 0x7f { // 0 wraps around
			return false
		}
		key := binary.BigEndian.Uint64(a[name:])
		if n < keyBytes {
			key &= ^uint64(0) << (8 * (keyBytes - n))
		}
		if key <= b.lastKey && !b.follows(key, a[name:value]) {
			return false
		}
		if key == metricNameKey && n == keyBytes {
			b.named = true
		}
		b.lastKey, b.lastName = key, Span{name, value}
		b.pending++
		at = value + 1 + int(a[value])
	}
	return true
}
