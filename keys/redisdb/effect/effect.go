// Package effect encodes what commands changed. An effect sets one key or one
// cell of a collection to an absolute value, renames a key or removes a range. Applying it
// needs no clock, no randomness and no knowledge of the command.
//
// Above: keys/redisdb writes and applies effects; keys/redisdb/rows turns them into rows.
// Below: nothing. Concurrency: a Writer or Reader belongs to one goroutine.
//
// An effect is its Op in one byte, then the fields that the Op has, in the order
// key, number, cell, value. A number is a uvarint; the others are a uvarint length
// and bytes. Bit 7 of the first byte replaces the key: it is that of the last
// effect with a key. A concatenation of encoded runs is a valid run.
package effect

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/varve-db/varve/internal/fields"
)

// ErrCorrupt means that bytes are no valid effects, or do not fit the state.
var ErrCorrupt = errors.New("effects are corrupt")

const (
	// StringBytesMax is the greatest length of a string that is stored in one piece.
	StringBytesMax = 64 << 20
	// BitmapBytesMax is the greatest length of a bitmap. A string above StringBytesMax has
	// cell rows, so RemoveCollection removes it, also before SetString replaces it.
	BitmapBytesMax = 512 << 20
)

// Type is the type of a value. The numbers are stored.
type Type uint8

// The types of values, and their number.
const (
	String Type = iota
	List
	Set
	SortedSet
	Hash
	Stream
	Types = 6
)

// String returns the name that the command TYPE answers.
func (t Type) String() string {
	return [Types]string{"string", "list", "set", "zset", "hash", "stream"}[t]
}

// Op says what an effect does. The numbers are stored.
type Op uint8

// The kinds of effects. An expiry time is in Unix milliseconds, and 0 is none.
const (
	SetString        Op = iota + 1 // Key, absent or a string, holds Value and expires at Number
	PatchString                    // the string has Value at offset Number, after zeros if it was shorter
	RemoveString                   // Key, a string, is absent
	CreateCollection               // Key, absent before, is an empty collection of the Type in Number
	RemoveCollection               // Key, a collection, is absent
	SetExpiry                      // Key expires at Number
	AddCell                        // Cell, absent before, holds Value
	UpdateCell                     // Cell, present before, holds Value
	RemoveCell                     // Cell is absent
	Flush                          // all keys are absent
	SetMeta                        // the metadata named Cell is Value
	RemoveMeta                     // the metadata named Cell is absent
	SetKeyCount                    // the keyspace has Number keys

	Rename       // Key, absent before, has the value and expiry time of the key in Cell, which is absent
	RemoveCells  // the cells from Cell to Value, both included, are absent
	RemoveScores // the same in the order of a sorted set; a bound is ScoreKey u64, big-endian, and a member
)

const (
	hasKey = 1 << iota
	hasNumber
	hasCell
	hasValue

	sameKey = 0x80
)

var opFields = [...]uint8{
	SetString:        hasKey | hasNumber | hasValue,
	PatchString:      hasKey | hasNumber | hasValue,
	RemoveString:     hasKey,
	CreateCollection: hasKey | hasNumber,
	RemoveCollection: hasKey,
	SetExpiry:        hasKey | hasNumber,
	AddCell:          hasKey | hasCell | hasValue,
	UpdateCell:       hasKey | hasCell | hasValue,
	RemoveCell:       hasKey | hasCell,
	Flush:            0,
	SetMeta:          hasCell | hasValue,
	RemoveMeta:       hasCell,
	SetKeyCount:      hasNumber,
	Rename:           hasKey | hasCell,
	RemoveCells:      hasKey | hasCell | hasValue,
	RemoveScores:     hasKey | hasCell | hasValue,
}

// HasKey reports whether effects of this kind name a key.
func (op Op) HasKey() bool { return opFields[op]&hasKey != 0 }

// Effect is one change. Only the fields that its Op names have a meaning.
type Effect struct {
	Op               Op
	Number           int64
	Key, Cell, Value []byte
}

// Writer encodes effects. The zero value works.
type Writer struct {
	// Muted makes Append do nothing.
	Muted bool

	buf              []byte
	keyStart, keyEnd int // of the last key in buf; keyEnd is 0 without one
}

// Append encodes one effect. It ignores the fields that op does not have.
func (w *Writer) Append(op Op, key []byte, number int64, cell, value []byte) {
	if w.Muted {
		return
	}
	has, buf := opFields[op], append(w.buf, byte(op))
	if has&hasKey != 0 {
		if w.keyEnd != 0 && bytes.Equal(buf[w.keyStart:w.keyEnd], key) {
			buf[len(buf)-1] |= sameKey
		} else {
			buf = fields.Append(buf, key)
			w.keyStart, w.keyEnd = len(buf)-len(key), len(buf)
		}
	}
	if has&hasNumber != 0 {
		buf = binary.AppendUvarint(buf, uint64(number))
	}
	if has&hasCell != 0 {
		buf = fields.Append(buf, cell)
	}
	if has&hasValue != 0 {
		buf = fields.Append(buf, value)
	}
	w.buf = buf
}

// Len returns the number of bytes that Take would return.
func (w *Writer) Len() int { return len(w.buf) }

// Since returns the effects behind an offset, which is 0 or the Len at an earlier call.
func (w *Writer) Since(offset int) []byte {
	w.keyEnd = 0 // the next call's effects name their first key
	return w.buf[offset:]
}

// KeptBytesMax bounds the buffer that a Writer uses again.
const KeptBytesMax = 1 << 20

// Take returns the effects since the last call. They are valid until the next Append. More than
// KeptBytesMax of them belong to the caller.
func (w *Writer) Take() []byte {
	taken := w.buf
	w.buf, w.keyEnd = w.buf[:0], 0
	if cap(taken) > KeptBytesMax {
		w.buf = nil
	}
	return taken
}

// Reader decodes effects without copying them.
type Reader struct {
	// Effect is what the last call of Next decoded.
	Effect

	rest []byte
	size int
	err  error
}

// NewReader returns a Reader that stands before the first effect.
func NewReader(effects []byte) Reader { return Reader{rest: effects, size: len(effects)} }

// Next decodes an effect. It returns false at the end and at damage, which Err reports.
func (r *Reader) Next() bool {
	if len(r.rest) == 0 {
		return false
	}
	rest, ok := r.decode(r.rest[0], r.rest[1:])
	if !ok || !r.withinLimits() {
		r.err, r.rest = fmt.Errorf("%w at offset %d", ErrCorrupt, r.size-len(r.rest)), nil
		return false
	}
	r.rest = rest
	return true
}

// Err returns the damage that stopped Next.
func (r *Reader) Err() error { return r.err }

func (r *Reader) decode(first byte, rest []byte) ([]byte, bool) {
	r.Op = Op(first &^ sameKey)
	if r.Op == 0 || int(r.Op) >= len(opFields) {
		return nil, false
	}
	has, ok := opFields[r.Op], true
	r.Number, r.Cell, r.Value = 0, nil, nil
	if first&sameKey != 0 {
		ok = has&hasKey != 0 && r.Key != nil
	} else if has&hasKey != 0 {
		r.Key, rest, ok = fields.Cut(rest)
	}
	if ok && has&hasNumber != 0 {
		number, width := binary.Uvarint(rest)
		if width <= 0 || number > math.MaxInt64 {
			return nil, false
		}
		r.Number, rest = int64(number), rest[width:]
	}
	if ok && has&hasCell != 0 {
		r.Cell, rest, ok = fields.Cut(rest)
	}
	if ok && has&hasValue != 0 {
		r.Value, rest, ok = fields.Cut(rest)
	}
	return rest, ok
}

func (r *Reader) withinLimits() bool {
	switch r.Op {
	case CreateCollection:
		return r.Number > int64(String) && r.Number < Types
	case PatchString:
		return r.Number <= int64(BitmapBytesMax-len(r.Value))
	case Rename:
		return !bytes.Equal(r.Key, r.Cell)
	case RemoveScores:
		return len(r.Cell) >= scoreBytes && len(r.Value) >= scoreBytes
	}
	return true
}
