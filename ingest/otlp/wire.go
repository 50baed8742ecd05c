package otlp

import (
	"encoding/binary"
	"math"

	"github.com/VictoriaMetrics/easyproto"
)

// fields walks the fields of a message. A field whose wire type is not the one
// that its reader expects ends the walk with an error.
type fields struct {
	FieldNum uint32
	wire     byte
	head     int    // bytes of field before its contents
	field    []byte // the one at hand, with its tag
	rest     []byte
	err      error
}

// cutField returns the contents of the field at the start of m, and what follows it, if the
// field has that number and less than 16 KiB of bytes. Otherwise it returns nil and m, and
// leaves the field to a walk.
func cutField(m []byte, number byte) (contents, rest []byte) {
	if len(m) < 3 || m[0] != number<<3|wireBytes {
		return nil, m
	}
	from, to := boundsOf(m[1], m[2])
	if m[from-1] >= 0x80 || to > len(m) {
		return nil, m
	}
	return m[from:to], m[to:]
}

// skipFields returns m without the leading fields that cutField takes.
func skipFields(m []byte, number byte) []byte {
	at := 0
	for at+2 < len(m) && m[at] == number<<3|wireBytes {
		from, to := boundsOf(m[at+1], m[at+2])
		if m[at+from-1] >= 0x80 || at+to > len(m) {
			break
		}
		at += to
	}
	return m[at:]
}

// boundsOf returns where the contents of a field lie whose length begins with these bytes, if that has at most two.
func boundsOf(first, second byte) (from, to int) {
	if first < 0x80 {
		return 2, 2 + int(first)
	}
	return 3, 3 + int(first&0x7f) + int(second)<<7
}

// next steps to the next field.
func (f *fields) next() bool { return len(f.rest) > 0 && f.err == nil && f.step() }

// step takes the fields with a short tag and a short length itself.
func (f *fields) step() bool {
	m := f.rest
	if len(m) < 2 || m[0] >= 0x80 {
		return f.stepAny()
	}
	wire, from, to := m[0]&7, 1, 0
	switch {
	case wire == wireBytes && len(m) > 2:
		from, to = boundsOf(m[1], m[2])
	case wire == wireFixed64:
		to = 1 + 8
	case wire == wireVarint && m[1] < 0x80:
		to = 2
	}
	if to == 0 || to > len(m) || m[from-1] >= 0x80 {
		return f.stepAny()
	}
	f.FieldNum, f.wire, f.head = uint32(m[0]>>3), wire, from
	f.field, f.rest = m[:to], m[to:]
	return true
}

// stepAny takes any field, and words all errors.
func (f *fields) stepAny() bool {
	var c easyproto.FieldContext
	m := f.rest
	if f.rest, f.err = c.NextField(m); f.err != nil {
		return false
	}
	f.FieldNum, f.wire, f.field = c.FieldNum, m[0]&7, m[:len(m)-len(f.rest)]
	_, f.head = binary.Uvarint(m)
	if contents, ok := c.MessageData(); ok {
		f.head = len(f.field) - len(contents)
	}
	return true
}

func (f *fields) check(ok bool) bool {
	if !ok {
		f.err = errWireType
	}
	return ok
}

func (f *fields) message() []byte { return f.bytes() }

func (f *fields) bytes() []byte {
	if !f.check(f.wire == wireBytes) {
		return nil
	}
	return f.field[f.head:]
}

func (f *fields) fixed64() uint64 {
	if !f.check(f.wire == wireFixed64) {
		return 0
	}
	return binary.LittleEndian.Uint64(f.field[f.head:])
}

func (f *fields) float() float64 { return math.Float64frombits(f.fixed64()) }

func (f *fields) varint() uint64 {
	if !f.check(f.wire == wireVarint) {
		return 0
	}
	v, _ := binary.Uvarint(f.field[f.head:])
	return v
}

// parsed returns the field at hand for the readers of the library.
func (f *fields) parsed() (c easyproto.FieldContext) {
	_, err := c.NextField(f.field)
	f.check(err == nil)
	return c
}

func (f *fields) sint32() int32 {
	c := f.parsed()
	v, ok := c.Sint32()
	f.check(ok)
	return v
}

func (f *fields) fixed64s(dst []uint64) []uint64 {
	c := f.parsed()
	dst, ok := c.UnpackFixed64s(dst)
	f.check(ok)
	return dst
}

func (f *fields) varints(dst []uint64) []uint64 {
	c := f.parsed()
	dst, ok := c.UnpackUint64s(dst)
	f.check(ok)
	return dst
}

func (f *fields) floats(dst []float64) []float64 {
	c := f.parsed()
	dst, ok := c.UnpackDoubles(dst)
	f.check(ok)
	return dst
}
