package remotewrite

import (
	"encoding/binary"
	"math"
	"slices"
	"sync"
)

// Extract appends a request with the series of one group of the last Divide, without their replica
// label. The Decoder recognizes them as it does any others. Calls may run together.
func (d *Divider) Extract(dst []byte, group int) []byte {
	b := d.body
	if d.version == 2 {
		at := uint32(0) // All that is no series comes first, and so do the symbols.
		for _, f := range d.fields {
			if f.start > at {
				dst = append(dst, b[at:f.start]...)
			}
			at = f.end
		}
		dst = append(dst, b[at:]...)
	}
	unchanged := d.groups[group].Replica == ""
	for _, f := range d.fields {
		switch {
		case int(f.group) != group:
		case unchanged:
			dst = append(dst, b[f.start:f.end]...)
		case d.version == 1:
			dst = binary.AppendUvarint(append(dst, 1<<3|wireBytes), uint64(f.end-f.from-(f.rest-f.cut)))
			dst = append(append(dst, b[f.from:f.cut]...), b[f.rest:f.end]...)
		case f.cut > 0:
			from, to := span(b, int(f.from)+1)
			dst = appendSeriesV2(dst, b[from:f.cut], b[f.rest:f.end], to-int(f.rest))
		default:
			dst = d.appendIrregular(dst, f)
		}
	}
	return dst
}

// appendSeriesV2 appends a series whose packed label references are head and the first n bytes of tail.
func appendSeriesV2(dst, head, tail []byte, n int) []byte {
	var room [binary.MaxVarintLen64]byte
	length := binary.AppendUvarint(room[:0], uint64(len(head)+n))
	dst = binary.AppendUvarint(append(dst, 5<<3|wireBytes), uint64(1+len(length)+len(head)+len(tail)))
	dst = binary.AppendUvarint(append(dst, tagRefsV2), uint64(len(head)+n))
	return append(append(dst, head...), tail...)
}

// irregulars has the memory of appendIrregular.
var irregulars = sync.Pool{New: func() any { return new(irregular) }}

type irregular struct {
	decoder      Decoder
	packed, rest []byte
}

// appendIrregular appends a series of version 2, however its references are encoded.
func (d *Divider) appendIrregular(dst []byte, f field) []byte {
	r := irregulars.Get().(*irregular)
	defer irregulars.Put(r)
	r.packed = r.packed[:0]
	r.rest = r.rest[:0]
	r.decoder.Allowance.Begin(math.MaxInt, ErrTooLarge) // Divide has made room for the references
	refs, _ := r.decoder.collectRefs(d.body[:f.end], int(f.from), func(other []byte) { r.rest = append(r.rest, other...) })
	for label := range slices.Chunk(refs, 2) {
		if d.roles[label[0]] != 1 {
			r.packed = binary.AppendUvarint(binary.AppendUvarint(r.packed, uint64(label[0])), uint64(label[1]))
		}
	}
	return appendSeriesV2(dst, r.packed, r.rest, 0)
}
