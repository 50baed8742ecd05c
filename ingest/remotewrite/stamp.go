package remotewrite

import (
	"encoding/binary"
	mathbits "math/bits"

	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/series"
)

// Stamp says that a series has a sample or a histogram at a time.
type Stamp struct {
	Series uint64 // a hash of its labels, whatever their order and the version of the protocol
	At     int64
	Stale  bool
}

// Stamper is the memory for hashing labels. Its zero value is ready.
type Stamper struct {
	body    []byte
	symbols []symbol
	scratch []byte
}

// symbol is body[from:end]. It remembers the last label that had it as its value.
type symbol struct {
	from, end uint32
	name      uint64 // 1 + the symbol of that label's name
	hash      uint64
}

// MemoryBytes returns how much memory s keeps for reuse.
func (s *Stamper) MemoryBytes() int {
	const symbolBytes = 24
	return symbolBytes*cap(s.symbols) + cap(s.scratch)
}

// Hash returns Stamp.Series for decoded labels.
func (s *Stamper) Hash(ls series.Labels) (sum uint64) {
	for name, text, rest, ok := ls.CutPair(); ok; name, text, rest, ok = rest.CutPair() {
		sum += s.label(name, text)
	}
	return sum
}

// label hashes the bytes that version 1 has from a label's name to the end of its value.
func (s *Stamper) label(name, text []byte) uint64 {
	if len(text) == 0 {
		return 0
	}
	s.scratch = append(append(s.scratch[:0], name...), 2<<3|wireBytes)
	s.scratch = append(binary.AppendUvarint(s.scratch, uint64(len(text))), text...)
	return hashLabel(s.scratch)
}

// hashLabel follows wyhash, which takes a third of xxhash's time for so few bytes. No hash is stored or sent.
func hashLabel(b []byte) uint64 {
	const k0, k1, k2 = 0xa0761d6478bd642f, 0xe7037ed1a0b428db, 0x8ebc6af09c88c6e3
	n, h := len(b), uint64(k0)
	var first, last uint64
	if n < 8 {
		for _, c := range b {
			first = first<<8 | uint64(c)
		}
	} else {
		for rest := b; len(rest) > 16; rest = rest[16:] {
			h = mix(binary.LittleEndian.Uint64(rest)^k1, binary.LittleEndian.Uint64(rest[8:])^h)
		}
		first = binary.LittleEndian.Uint64(b[max(n-16, 0):])
		last = binary.LittleEndian.Uint64(b[n-8:])
	}
	return mix(mix(first^k1, last^h)^k2, uint64(n)^k1)
}

func mix(a, b uint64) uint64 {
	high, low := mathbits.Mul64(a, b)
	return high ^ low
}

// Stamps appends the stamps of the request that Extract makes of a group, in its order. For a body that the Decoder
// fails on, the stamps mean nothing. Calls with different Stampers may run together.
func (d *Divider) Stamps(dst []Stamp, group int, s *Stamper) []Stamp {
	s.body = d.body
	defer func() { s.body = nil }()
	s.symbols = s.symbols[:0]
	if d.version == 2 {
		for _, p := range d.symbols.symbols.Places {
			s.symbols = append(s.symbols, symbol{from: p.At, end: p.At + p.Length})
		}
	}
	replica := s.label([]byte(d.names[0]), []byte(d.groups[group].Replica))
	usual := d.hashes.stamps
	for i := range d.fields {
		var known *Stamp
		if len(usual) > 0 && usual[0].field == i {
			known = &usual[0].Stamp
			usual = usual[1:]
		}
		switch f := &d.fields[i]; {
		case int(f.group) != group, f.from == 0:
		case known != nil:
			dst = append(dst, *known)
		default:
			first := len(dst)
			dst = s.appendSeries(dst, d.version, d.body[:f.end], int(f.from))
			for k := first; k < len(dst); k++ {
				dst[k].Series -= replica
			}
		}
	}
	return dst
}

func (s *Stamper) appendSeries(dst []Stamp, version int, b []byte, i int) []Stamp {
	first, v1 := len(dst), version == 1
	var sum uint64
	if v1 {
		sum, i = usualLabels(b, i)
	}
	var name uint64 // 1 + the symbol that waits for its value
	for i >= 0 && i < len(b) {
		t, at := readTag(b, i)
		if at < 0 {
			break
		}
		if !v1 && (t == tagRefsV2 || t == tagRefV2) {
			var hash uint64
			hash, i = s.referredLabels(b, at, t, &name)
			sum += hash
			continue
		}
		if t.wire() != wireBytes {
			i = skip(b, at, t)
			continue
		}
		from, end := span(b, at)
		switch {
		case end < 0:
		case v1 && t == tagLabelV1:
			name, text, _ := pairOf(b[:end], from)
			sum += s.label(name, text)
		case t == tagSampleV1:
			one, _ := sampleOf(b[:end], from, !v1)
			dst = append(dst, Stamp{At: one.timestamp, Stale: value.IsStaleNaN(one.value)})
		case v1 && t == tagHistogramV1, !v1 && t == tagHistogramV2:
			dst = append(dst, Stamp{At: histogramTime(b[:end], from), Stale: histogramIsStale(b[:end], from)})
		}
		i = end
	}
	for k := first; k < len(dst); k++ {
		dst[k].Series = sum
	}
	return dst
}

// usualLabels hashes the short labels of version 1 at b[i:] where they stand, and returns their end.
func usualLabels(b []byte, i int) (sum uint64, next int) {
	for i+6 <= len(b) && b[i] == tagLabelV1 {
		head := (*[4]byte)(b[i:])
		middle, end := i+4+int(head[3]), i+2+int(head[1])
		if head[1] >= 0x80 || head[2] != 1<<3|wireBytes || end > len(b) || middle+2 >= end ||
			b[middle] != 2<<3|wireBytes || middle+2+int(b[middle+1]) != end {
			break
		}
		sum += hashLabel(b[i+4 : end])
		i = end
	}
	return sum, i
}

// referredLabels hashes the label references of version 2 in the field with the tag t, and returns its end.
// A name may have its value in the next field.
func (s *Stamper) referredLabels(b []byte, i int, t tag, name *uint64) (sum uint64, end int) {
	if t == tagRefsV2 {
		i, end = span(b, i)
	} else {
		_, end = uvarint(b, i)
	}
	for i >= 0 && i < end {
		var ref uint64
		ref, i = uvarint(b, i)
		switch ref = uint64(uint32(ref)); {
		case ref >= uint64(len(s.symbols)):
			return 0, -1
		case *name == 0:
			*name = ref + 1
		default:
			text := &s.symbols[ref]
			if text.name != *name {
				named := s.symbols[*name-1]
				text.name = *name
				text.hash = s.label(s.body[named.from:named.end], s.body[text.from:text.end])
			}
			sum += text.hash
			*name = 0
		}
	}
	return sum, end
}

// histogramIsStale reports whether the Histogram message b[i:] is a stale marker.
func histogramIsStale(b []byte, i int) (stale bool) {
	for i >= 0 && i < len(b) {
		t, at := readTag(b, i)
		if at < 0 {
			break
		}
		if t == of(3, wireFixed64) {
			sum, _ := float(b, at)
			stale = value.IsStaleNaN(sum)
		}
		i = skip(b, at, t)
	}
	return stale
}
