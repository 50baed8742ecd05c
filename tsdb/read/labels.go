package read

import (
	"encoding/binary"
	"slices"
	"unsafe"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// labelArena makes label sets out of encoded ones. As long as no name or value
// has 255 bytes, a copy is all that it takes, less the second byte of each length
// from 128 on. The copies of many sets lie in one block.
type labelArena struct {
	block   []byte // the unused end of the last allocation
	size    int    // of that allocation
	builder labels.ScratchBuilder
}

const (
	labelBlockMin = 512
	labelBlockMax = 32 << 10
)

// Prometheus's label set is one string: names and values by turns, each behind its length.
// This does not compile with a build tag that gives label sets another form.
var _ = map[bool]struct{}{false: {}, labels.ImplementationName == "stringlabels": {}}

// textOf returns the string that a label set is.
func textOf(ls labels.Labels) string { return *(*string)(unsafe.Pointer(&ls)) }

// labelsIn returns the label set whose string some bytes are. It shares their memory.
func labelsIn(b []byte) labels.Labels {
	text := unsafe.String(unsafe.SliceData(b), len(b))
	return *(*labels.Labels)(unsafe.Pointer(&text))
}

// labelsFrom returns the labels of a set from a position of its string on, at which a name's length stands.
func labelsFrom(ls labels.Labels, at int) labels.Labels {
	text := textOf(ls)[at:]
	return *(*labels.Labels)(unsafe.Pointer(&text))
}

// stringAt returns the bounds of the name or value whose length stands at a position of a label set's string.
func stringAt(text string, at int) (from, to int) {
	const long = 255 // The length follows in three more bytes.
	if n := text[at]; n != long {
		return at + 1, at + 1 + int(n)
	}
	return at + 4, at + 4 + int(text[at+1]) + int(text[at+2])<<8 + int(text[at+3])<<16
}

// decode returns a well-formed set; ls may change afterwards.
func (a *labelArena) decode(ls series.Labels) (labels.Labels, error) {
	copied, ok := appendShort(a.take(len(ls)), ls)
	if !ok {
		return ls.Decode(&a.builder)
	}
	return labelsIn(copied), nil
}

// copy returns a copy of a set.
func (a *labelArena) copy(ls labels.Labels) labels.Labels {
	return labelsIn(append(a.take(len(textOf(ls))), textOf(ls)...))
}

// take returns an empty slice with room for size bytes.
func (a *labelArena) take(size int) []byte {
	const align = 8
	n := (size + align - 1) &^ (align - 1)
	switch {
	case len(a.block) >= n:
	case n > labelBlockMin/2: // A set that outlives its query keeps no others alive.
		return make([]byte, 0, n)
	default:
		a.size = min(max(labelBlockMin, 2*a.size), labelBlockMax)
		a.block = make([]byte, a.size)
	}
	room := a.block[:0:n]
	a.block = a.block[n:]
	return room
}

// labelBytes is what a label set of a size takes, with what the allocator rounds up.
func labelBytes(size int) int64 {
	if words := (size + 7) / 8; size > labelBlockMin/2 && words < len(allocated) {
		return int64(allocated[words])
	}
	return int64(size + size/8)
}

// allocated is how many bytes the allocator takes for each number of words.
var allocated = func() (table [512]int) {
	var block []byte
	for words := range table {
		if cap(block) < 8*words {
			block = slices.Grow([]byte(nil), 8*words)
		}
		table[words] = cap(block)
	}
	return table
}()

func isASCII(b []byte) bool {
	var all uint64
	for ; len(b) >= 32; b = b[32:] {
		all |= binary.LittleEndian.Uint64(b) | binary.LittleEndian.Uint64(b[8:])
		all |= binary.LittleEndian.Uint64(b[16:]) | binary.LittleEndian.Uint64(b[24:])
	}
	for ; len(b) >= 8; b = b[8:] {
		all |= binary.LittleEndian.Uint64(b)
	}
	for _, c := range b {
		all |= uint64(c)
	}
	return all&0x8080808080808080 == 0
}

// appendShort appends ls with one byte for each length. It fails if a name or value has 255 bytes or more.
func appendShort(dst []byte, ls series.Labels) (_ []byte, ok bool) {
	if isASCII(ls) { // Then each length has one byte already.
		return append(dst, ls...), true
	}
	copied := 0
	for at := 0; at < len(ls); {
		n := int(ls[at])
		at++
		if n >= 0x80 { // Up to 255, a uvarint is the number itself and a 1.
			if n == 0xff || at == len(ls) || ls[at] != 1 {
				return nil, false
			}
			dst = append(dst, ls[copied:at]...)
			at++
			copied = at
		}
		at += n
	}
	return append(dst, ls[copied:]...), true
}
