package scrape

import (
	"encoding/binary"
	"math"
)

// The wire types of protobuf.
const wireVarint, wireDouble, wireBytes = 0, 1, 2

// stretch is a part of a page, by its offsets.
type stretch struct{ from, to uint32 }

func (s stretch) of(page []byte) []byte { return page[s.from:s.to] }

func (s stretch) message(page []byte) message { return message{page[:s.to], int(s.from)} }

// message reads the fields of a protobuf message in the order of their numbers, as encoders write them.
// Each method takes the next field if that has the given number, which is below 16, and returns zero otherwise.
// So no method passes a field that is damaged, unknown, duplicated or out of order, and done reports it.
type message struct {
	page []byte // up to the end of the message
	at   int
}

func (m *message) done() bool { return m.at == len(m.page) }

// rest returns what has not been read.
func (m *message) rest() stretch { return stretch{uint32(m.at), uint32(len(m.page))} }

func (m *message) next(number, wire byte) bool {
	return m.at < len(m.page) && m.page[m.at] == number<<3|wire
}

func (m *message) varint(number byte) uint64 {
	if !m.next(number, wireVarint) {
		return 0
	}
	v, size := binary.Uvarint(m.page[m.at+1:])
	if size > 0 {
		m.at += 1 + size
	}
	return v
}

func (m *message) sint32(number byte) int32 {
	zigzag := uint32(m.varint(number))
	return int32(zigzag>>1) ^ -int32(zigzag&1)
}

func (m *message) double(number byte) float64 {
	const size = 8
	if !m.next(number, wireDouble) || len(m.page)-m.at <= size {
		return 0
	}
	m.at += 1 + size
	return math.Float64frombits(binary.LittleEndian.Uint64(m.page[m.at-size:]))
}

// nested takes a message or a string.
func (m *message) nested(number byte) (_ message, found bool) {
	if !m.next(number, wireBytes) {
		return message{}, false
	}
	return m.delimited(m.at + 1)
}

// delimited takes the bytes whose length stands at an offset.
func (m *message) delimited(at int) (_ message, found bool) {
	length, size := binary.Uvarint(m.page[at:])
	if size <= 0 || size > binary.MaxVarintLen32 || length > uint64(len(m.page)-at-size) {
		return message{}, false
	}
	m.at = at + size + int(length)
	return message{m.page[:m.at], at + size}, true
}

func (m *message) text(number byte) stretch {
	inner, _ := m.nested(number)
	return inner.rest()
}

// list takes all of a repeated field, and returns a message that has only this field.
func (m *message) list(number byte) message {
	from := m.at
	for m.next(number, wireBytes) {
		if left := len(m.page) - m.at - 2; left >= 0 && int(m.page[m.at+1]) <= min(left, math.MaxInt8) {
			m.at += 2 + int(m.page[m.at+1]) // Most labels and buckets have a length of one byte.
		} else if _, found := m.delimited(m.at + 1); !found {
			break
		}
	}
	return message{m.page[:m.at], from}
}

// timestamp takes a google.protobuf.Timestamp, and returns milliseconds.
func (m *message) timestamp(number byte) (_ int64, found bool) {
	from := m.at
	inner, found := m.nested(number)
	if !found {
		return 0, false
	}
	seconds := int64(inner.varint(1))
	nanos := int32(inner.varint(2))
	if !inner.done() {
		m.at = from
		return 0, false
	}
	return seconds*1000 + int64(nanos/1e6), true
}
