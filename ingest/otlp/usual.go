package otlp

import (
	"encoding/binary"
	"math"
	"strconv"
)

// Most bytes of a request are the times, values and short attributes of points. This file reads those fields in any
// order, in a fraction of the time that a walk takes. It leaves each other field to the walk, which words all errors.

// usualFields says where a kind of point has its attributes, and whether it has a single value.
type usualFields struct {
	attributeTag byte
	number       bool
}

var (
	usualOfNumber      = usualFields{7<<3 | wireBytes, true}
	usualOfSummary     = usualFields{7<<3 | wireBytes, false}
	usualOfHistogram   = usualFields{9<<3 | wireBytes, false}
	usualOfExponential = usualFields{1<<3 | wireBytes, false}
)

// nextUnusual reads the usual fields at the start of a walk, and then steps to the next field.
func (p *point) nextUnusual(d *Decoder, f *fields, usual usualFields) bool {
	if !d.generalOnly {
		f.rest = p.readUsual(d, f.rest, usual)
	}
	return len(f.rest) > 0 && f.next()
}

// readUsual returns m without the usual fields at its start.
func (p *point) readUsual(d *Decoder, m []byte, usual usualFields) []byte {
	const fixedBytes = 1 + 8
	for len(m) >= fixedBytes {
		tag := m[0]
		if tag == usual.attributeTag {
			rest := skipFields(m, tag>>3)
			if len(rest) == len(m) || p.encoded != nil {
				return m
			}
			p.encoded, m = m[:len(m)-len(rest)], rest
			continue
		}
		bits := binary.LittleEndian.Uint64(m[1:])
		switch {
		case tag == fieldTime<<3|wireFixed64:
			p.nanoseconds = int64(bits)
		case tag == fieldStart<<3|wireFixed64:
			p.start = int64(bits)
		case tag == 4<<3|wireFixed64 && usual.number:
			p.value, p.hasValue = math.Float64frombits(bits), true
		case tag == 6<<3|wireFixed64 && usual.number:
			p.setInteger(d, bits)
		default:
			return m
		}
		m = m[fixedBytes:]
	}
	return m
}

// The tags within a KeyValue.
const (
	keyTag     = 1<<3 | wireBytes
	valueTag   = 2<<3 | wireBytes
	stringTag  = valueString<<3 | wireBytes
	integerTag = valueInt<<3 | wireVarint
)

// readUsualAttribute appends a KeyValue of less than 128 bytes, if it is a key and a string or an integer, in either order.
func (p *point) readUsualAttribute(d *Decoder, m []byte) bool {
	if len(m) < 2 || len(m) >= 0x80 {
		return false
	}
	middle := 2 + int(m[1])
	if middle+2 > len(m) || middle+2+int(m[middle+1]) != len(m) {
		return false
	}
	key, value := m[:middle], m[middle:]
	if m[0] == valueTag {
		key, value = value, key
	}
	if key[0] != keyTag || value[0] != valueTag || len(value) < 4 {
		return false
	}
	text := value[4:]
	if isString := value[2] == stringTag && int(value[3]) == len(text); !isString {
		number, n := binary.Uvarint(value[3:])
		if value[2] != integerTag || n != len(value)-3 {
			return false
		}
		from := len(d.text)
		d.text = strconv.AppendInt(d.text, int64(number), 10)
		text = d.text[from:len(d.text):cap(d.text)]
	}
	p.attributes = append(p.attributes, attribute{key[2:], text})
	return true
}
