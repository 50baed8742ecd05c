package effect

import (
	"bytes"
	"encoding/binary"
)

// Kind says what an effect does.
type Kind byte

// An effect is its kind, its key, and the fields listed here. Numbers are uvarints, and byte
// strings follow their length. With sameKey in the kind, the key is that of the effect before.
const (
	Put        Kind = iota + 1 // u8 type, expires, value
	Delete                     // nothing
	Expire                     // expires
	Patch                      // size, offset, value
	SetCell                    // cell, value
	DeleteCell                 // cell
	Flush                      // nothing; the key is empty

	sameKey = 0x80
)

// SizeMax bounds the size that a Patch gives to a value.
const SizeMax = 512 << 20

// keptBytesMax bounds the memory that a Buffer keeps after Reset.
const keptBytesMax = 1 << 20

// Effect is one decoded effect. Its slices point into the encoded bytes.
type Effect struct {
	Kind             Kind
	Type             byte
	Expires          int64 // Unix milliseconds; 0: never
	Size, Offset     int
	Key, Cell, Value []byte
}

// Buffer collects encoded effects. It copies its arguments. A nil Buffer discards them.
type Buffer struct {
	data             []byte
	keyStart, keyEnd int // the last key in data
}

// Put replaces key, and drops its cells.
func (b *Buffer) Put(key []byte, typ byte, expires int64, value []byte) {
	if b != nil {
		b.begin(Put, key)
		b.data = appendBytes(binary.AppendUvarint(append(b.data, typ), uint64(expires)), value)
	}
}

// Delete removes key with its cells.
func (b *Buffer) Delete(key []byte) {
	if b != nil {
		b.begin(Delete, key)
	}
}

// Expire sets the expiry of an existing key.
func (b *Buffer) Expire(key []byte, expires int64) {
	if b != nil {
		b.begin(Expire, key)
		b.data = binary.AppendUvarint(b.data, uint64(expires))
	}
}

// Patch cuts or zero-pads the value of an existing key to size, then writes data at offset.
func (b *Buffer) Patch(key []byte, size, offset int, data []byte) {
	if b != nil {
		b.begin(Patch, key)
		b.data = appendBytes(binary.AppendUvarint(binary.AppendUvarint(b.data, uint64(size)), uint64(offset)), data)
	}
}

// SetCell sets a cell of an existing key.
func (b *Buffer) SetCell(key, cell, value []byte) {
	if b != nil {
		b.begin(SetCell, key)
		b.data = appendBytes(appendBytes(b.data, cell), value)
	}
}

// DeleteCell removes a cell. The key stays, even without cells.
func (b *Buffer) DeleteCell(key, cell []byte) {
	if b != nil {
		b.begin(DeleteCell, key)
		b.data = appendBytes(b.data, cell)
	}
}

// Flush removes all keys.
func (b *Buffer) Flush() {
	if b != nil {
		b.begin(Flush, nil)
	}
}

// Bytes returns the effects since Reset. They are valid until the next call of another method.
func (b *Buffer) Bytes() []byte {
	if b == nil {
		return nil
	}
	return b.data
}

// Reset empties the buffer.
func (b *Buffer) Reset() {
	if b == nil {
		return
	}
	if b.data = b.data[:0]; cap(b.data) > keptBytesMax {
		b.data = nil
	}
}

func (b *Buffer) begin(kind Kind, key []byte) {
	if len(b.data) > 0 && bytes.Equal(b.data[b.keyStart:b.keyEnd], key) {
		b.data = append(b.data, byte(kind)|sameKey)
		return
	}
	b.data = appendBytes(append(b.data, byte(kind)), key)
	b.keyStart, b.keyEnd = len(b.data)-len(key), len(b.data)
}

func appendBytes(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}
