package otlp

import (
	"math"

	"github.com/VictoriaMetrics/easyproto"
)

// fields walks the fields of a message. A field whose wire type is not the one
// that its reader expects ends the walk with an error.
type fields struct {
	easyproto.FieldContext
	rest []byte
	err  error
}

// cutField returns the contents of the field at the start of m, and what follows it, if the
// field has that number and less than 16 KiB of bytes. Otherwise it returns nil and m, and
// leaves the field to a walk.
func cutField(m []byte, number byte) (contents, rest []byte) {
	if len(m) < 3 || m[0] != number<<3|wireBytes {
		return nil, m
	}
	from, to := 2, 2+int(m[1])
	if m[1] >= 0x80 {
		from, to = 3, 3+int(m[1]&0x7f)+int(m[2])<<7
	}
	if m[from-1] >= 0x80 || to > len(m) {
		return nil, m
	}
	return m[from:to], m[to:]
}

// skipFields returns m without the leading fields that cutField takes.
func skipFields(m []byte, number byte) []byte {
	for {
		contents, rest := cutField(m, number)
		if contents == nil {
			return m
		}
		m = rest
	}
}

// next steps to the next field.
func (f *fields) next() bool {
	if len(f.rest) == 0 || f.err != nil {
		return false
	}
	f.rest, f.err = f.NextField(f.rest)
	return f.err == nil
}

func (f *fields) check(ok bool) {
	if !ok {
		f.err = errWireType
	}
}

func (f *fields) message() []byte {
	m, ok := f.MessageData()
	f.check(ok)
	return m
}

func (f *fields) bytes() []byte {
	b, ok := f.Bytes()
	f.check(ok)
	return b
}

func (f *fields) fixed64() uint64 {
	v, ok := f.Fixed64()
	f.check(ok)
	return v
}

func (f *fields) float() float64 { return math.Float64frombits(f.fixed64()) }

func (f *fields) varint() uint64 {
	v, ok := f.Uint64()
	f.check(ok)
	return v
}

func (f *fields) sint32() int32 {
	v, ok := f.Sint32()
	f.check(ok)
	return v
}

func (f *fields) fixed64s(dst []uint64) []uint64 {
	dst, ok := f.UnpackFixed64s(dst)
	f.check(ok)
	return dst
}

func (f *fields) varints(dst []uint64) []uint64 {
	dst, ok := f.UnpackUint64s(dst)
	f.check(ok)
	return dst
}

func (f *fields) floats(dst []float64) []float64 {
	dst, ok := f.UnpackDoubles(dst)
	f.check(ok)
	return dst
}
