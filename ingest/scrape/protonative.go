package scrape

import (
	"encoding/binary"
	"math"
	"slices"
	"unsafe"

	"github.com/prometheus/prometheus/model/histogram"
	"google.golang.org/protobuf/encoding/protowire"
)

// protoNatives has the native histograms of a protoPage. The transaction's batch points into it.
// Histograms with float counts, which only federation sends, need the parser.
type protoNatives struct {
	list   []protoNative
	spans  []histogram.Span // of all histograms
	deltas []int64          // likewise
	cursor exemplarCursor
}

type protoNative struct {
	histogram histogram.Histogram
	exemplars exemplarList
	run       int32 // is the same for histograms of a family that have no classic sample between them
}

func (n *protoNatives) reset() {
	clear(n.list) // They may point to outgrown arrays.
	*n = protoNatives{list: n.list[:0], spans: slices.Grow(n.spans[:0], 1), deltas: slices.Grow(n.deltas[:0], 1)}
}

func (n *protoNatives) bytes() int64 {
	const spanBytes, deltaBytes = 8, 8
	return int64(len(n.list))*int64(unsafe.Sizeof(protoNative{})) + spanBytes*int64(len(n.spans)) + deltaBytes*int64(len(n.deltas))
}

// readFields reads the fields from the schema to the last native bucket into h. They may all be missing.
func (n *protoNatives) readFields(m *message, h *histogram.Histogram) (isNative, ok bool) {
	h.Schema = m.sint32(5)
	h.ZeroThreshold = m.double(6)
	h.ZeroCount = m.varint(7)
	negative := m.list(9)
	h.NegativeSpans, h.NegativeBuckets, ok = n.readSide(m, negative, 9)
	if !ok {
		return false, false
	}
	positive := m.list(12)
	h.PositiveSpans, h.PositiveBuckets, ok = n.readSide(m, positive, 12)
	hasSpans := !negative.done() || !positive.done()
	return hasSpans || h.ZeroThreshold > 0 || h.ZeroCount > 0, ok
}

// readSide takes the deltas that follow the spans with that field number. It leaves out empty buckets, as Histogram.Compact(0) does.
func (n *protoNatives) readSide(m *message, spans message, number byte) (_ []histogram.Span, _ []int64, ok bool) {
	firstSpan, firstDelta := len(n.spans), len(n.deltas)
	n.deltas = appendDeltas(n.deltas, m, number+1)
	unread := n.deltas[firstDelta:]
	kept := unread[:0]
	var count, keptCount int64
	var gap int64 // the indices since the last kept bucket
	for isFirst := true; !spans.done(); isFirst = false {
		span, _ := spans.nested(number) // list has found it.
		offset := span.sint32(1)
		length := span.varint(2)
		gap += int64(offset)
		ascends := isFirst || offset >= 0
		fits := length <= uint64(len(unread)) && gap+int64(length) <= math.MaxInt32
		if !span.done() || !ascends || !fits {
			return nil, nil, false
		}
		for _, delta := range unread[:length] {
			count += delta
			if count == 0 {
				gap++
				continue
			}
			if gap != 0 || len(kept) == 0 {
				n.spans = append(n.spans, histogram.Span{Offset: int32(gap)})
				gap = 0
			}
			n.spans[len(n.spans)-1].Length++
			kept = append(kept, count-keptCount)
			keptCount = count
		}
		unread = unread[length:]
	}
	// A histogram whose resolution is lowered in place must not grow into the next one.
	return slices.Clip(n.spans[firstSpan:]), slices.Clip(kept), len(unread) == 0
}

// appendDeltas takes a repeated sint64. client_golang gives each number a tag, and encoders of proto3 pack them.
func appendDeltas(deltas []int64, m *message, number byte) []int64 {
	if m.next(number, wireBytes) {
		return appendPackedDeltas(deltas, m, number)
	}
	rest, tag := m.page[m.at:], number<<3|wireVarint
	for len(rest) > 1 && rest[0] == tag {
		zigzag, size := uint64(rest[1]), 1
		if zigzag > math.MaxInt8 {
			zigzag, size = binary.Uvarint(rest[1:])
			if size <= 0 {
				break
			}
		}
		deltas = append(deltas, protowire.DecodeZigZag(zigzag))
		rest = rest[1+size:]
	}
	m.at = len(m.page) - len(rest)
	return deltas
}

func appendPackedDeltas(deltas []int64, m *message, number byte) []int64 {
	from := m.at
	for rest := m.text(number).of(m.page); len(rest) > 0; {
		delta, size := binary.Varint(rest)
		if size <= 0 {
			m.at = from // A message does not pass a damaged field.
			break
		}
		deltas = append(deltas, delta)
		rest = rest[size:]
	}
	return deltas
}
