package effect

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// ErrCorrupt means that bytes are no encoded effects.
var ErrCorrupt = errors.New("damaged effect")

// Each calls f for the effects in data, in order, until one is damaged or f fails.
func Each(data []byte, f func(*Effect) error) error {
	var r Reader
	for r.Reset(data); r.Next(); {
		if err := f(&r.Effect); err != nil {
			return err
		}
	}
	return r.Err()
}

// Reader decodes effects without allocating.
type Reader struct {
	// Effect is what Next decoded last. Callers must not change it.
	Effect Effect

	data    []byte
	offset  int
	damaged bool
}

// Reset starts reading data.
func (r *Reader) Reset(data []byte) { *r = Reader{data: data} }

// Next decodes an effect. It returns false at the end and at damage.
func (r *Reader) Next() bool {
	if r.damaged || r.offset == len(r.data) {
		return false
	}
	e := &r.Effect
	first := r.byte()
	*e = Effect{Kind: Kind(first &^ sameKey), Key: e.Key}
	if first&sameKey == 0 {
		e.Key = r.bytes()
	} else if r.offset == 1 {
		r.damaged = true
	}
	switch e.Kind {
	case Put:
		e.Type, e.Expires, e.Value = r.byte(), int64(r.number()), r.bytes()
	case Expire:
		e.Expires = int64(r.number())
	case Patch:
		size, offset := r.number(), r.number()
		e.Size, e.Offset, e.Value = int(size), int(offset), r.bytes()
		if size > SizeMax || offset > size || uint64(len(e.Value)) > size-offset {
			r.damaged = true
		}
	case SetCell:
		e.Cell, e.Value = r.bytes(), r.bytes()
	case DeleteCell:
		e.Cell = r.bytes()
	case Delete, Flush:
	default:
		r.damaged = true
	}
	return !r.damaged
}

// Err returns ErrCorrupt with its offset if Next stopped at damage.
func (r *Reader) Err() error {
	if r.damaged {
		return fmt.Errorf("%w before offset %d", ErrCorrupt, r.offset)
	}
	return nil
}

func (r *Reader) byte() byte {
	if r.offset == len(r.data) {
		r.damaged = true
		return 0
	}
	r.offset++
	return r.data[r.offset-1]
}

func (r *Reader) number() uint64 {
	v, n := binary.Uvarint(r.data[r.offset:])
	if n <= 0 {
		r.damaged = true
		return 0
	}
	r.offset += n
	return v
}

func (r *Reader) bytes() []byte {
	size := r.number()
	if size > uint64(len(r.data)-r.offset) {
		r.damaged = true
		return nil
	}
	start := r.offset
	r.offset += int(size)
	return r.data[start:r.offset:r.offset]
}
