package remotewrite

import (
	"bytes"
	"encoding/binary"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// Bounds of a series whose labels are sorted to recognize it. A larger one takes the general path.
const (
	sortedLabelsMax = 64 // Sorting by insertion may take the square of this.
	sortedBytesMax  = 16 << 10
)

// labelSorter spells the labels of a 1.0 series as Prometheus does: together, in order of name, and each
// name before its value. vmagent, for one, sends a target's labels behind those of the metric.
//
// It checks no rule. Its result counts only if all of it equals the labels of a stored series.
type labelSorter struct {
	fields [sortedLabelsMax]labelField
	// order[:count] sorted the previous series. Most series have the label names of their neighbour.
	order [sortedLabelsMax]uint8
	count int
}

// labelField is where a label is in its series.
type labelField struct {
	key       uint64 // the start of its name, as a number that sorts as names do
	from, to  int    // with its tag
	nameFirst bool
}

// appendSorted appends all labels of the TimeSeries message raw, and returns where the first other field
// begins. It appends nothing if it declines. The result has labelWindow bytes of spare capacity.
func (s *labelSorter) appendSorted(dst, raw []byte) (_ []byte, contentsAt int) {
	count, contentsAt := s.split(raw)
	order := s.sort(raw, count)
	for i := 0; i < len(order); i++ {
		f := &s.fields[order[i]]
		if !f.nameFirst {
			dst = f.appendNameFirst(dst, raw)
			continue
		}
		to := f.to
		for ; i+1 < len(order); i++ { // Neighbours that stay together are copied together.
			next := &s.fields[order[i+1]]
			if next.from != to || !next.nameFirst {
				break
			}
			to = next.to
		}
		dst = append(dst, raw[f.from:to]...)
	}
	return slices.Grow(dst, labelWindow), contentsAt
}

// split fills s.fields. The count is 0 if the series is malformed, too large, or has an unknown field.
func (s *labelSorter) split(raw []byte) (count, contentsAt int) {
	contentsAt = len(raw)
	size := 0
	for i := 0; i < len(raw); {
		from, to := i+2, shortFieldEnd(raw, i, raw[i])
		if to == 0 {
			from, to = span(raw, i+1)
		}
		if to < 0 {
			return 0, 0
		}
		switch raw[i] {
		case tagSampleV1, tagExemplarV1, tagHistogramV1:
			contentsAt = min(contentsAt, i)
		case tagLabelV1:
			size += to - i
			if count == sortedLabelsMax || size > sortedBytesMax {
				return 0, 0
			}
			nameEnd := shortFieldEnd(raw[:to], from, 1<<3|wireBytes)
			f := &s.fields[count]
			f.from = i
			f.to = to
			f.nameFirst = nameEnd != 0
			if f.nameFirst {
				f.key = nameKey(raw[from+2 : nameEnd])
			} else if name, _ := f.pair(raw); len(name) > 0 {
				f.key = nameKey(name)
			} else {
				return 0, 0
			}
			count++
		default:
			return 0, 0
		}
		i = to
	}
	return count, contentsAt
}

// sort returns the indices of the first count fields in order of name.
func (s *labelSorter) sort(raw []byte, count int) []uint8 {
	order := s.order[:count]
	if count != s.count {
		s.count = count
		for i := range order {
			order[i] = uint8(i)
		}
	}
	for i := 1; i < count; i++ {
		for j := i; j > 0; j-- {
			a, b := &s.fields[order[j-1]], &s.fields[order[j]]
			if a.key < b.key || a.key == b.key && bytes.Compare(a.name(raw), b.name(raw)) <= 0 {
				break
			}
			order[j-1], order[j] = order[j], order[j-1]
		}
	}
	return order
}

func (f *labelField) name(raw []byte) []byte {
	if label := raw[f.from:f.to]; f.nameFirst && label[1] < 0x80 {
		return label[4:][:label[3]]
	}
	name, _ := f.pair(raw)
	return name
}

// pair returns nothing for a malformed label.
func (f *labelField) pair(raw []byte) (name, value []byte) {
	from, _ := span(raw, f.from+1)
	name, value, _ = pairOf(raw[:f.to], from)
	return name, value
}

func (f *labelField) appendNameFirst(dst, raw []byte) []byte {
	name, value := f.pair(raw)
	size := 2 + protowire.SizeBytes(len(name)) + protowire.SizeBytes(len(value))
	dst = binary.AppendUvarint(append(dst, tagLabelV1), uint64(size))
	dst = protowire.AppendBytes(append(dst, 1<<3|wireBytes), name)
	return protowire.AppendBytes(append(dst, 2<<3|wireBytes), value)
}

// nameKey returns the first eight bytes of a name, filled up with zeros.
func nameKey(name []byte) uint64 {
	if cap(name) >= 8 {
		return binary.BigEndian.Uint64(name[:8]) &^ (^uint64(0) >> (8 * uint(len(name))))
	}
	var padded [8]byte
	copy(padded[:], name)
	return binary.BigEndian.Uint64(padded[:])
}
