package api

import (
	"encoding/binary"
	"slices"
)

// The wire types of protobuf. A tag is a field's number, shifted left by 3, and its wire type.
const (
	wireVarint  = 0
	wireFixed64 = 1
	wireBytes   = 2
)

// appendField appends a field of text.
func appendField(dst []byte, tag byte, content string) []byte {
	return append(binary.AppendUvarint(append(dst, tag), uint64(len(content))), content...)
}

// protoMessage is a type of package prompb.
type protoMessage interface {
	Size() int
	MarshalToSizedBuffer([]byte) (int, error)
}

// appendMessage appends a field that is a message.
func appendMessage(dst []byte, tag byte, m protoMessage) ([]byte, error) {
	size := m.Size()
	dst = binary.AppendUvarint(append(dst, tag), uint64(size))
	dst = slices.Grow(dst, size)[:len(dst)+size]
	_, err := m.MarshalToSizedBuffer(dst[len(dst)-size:])
	return dst, err
}

// putLength replaces the byte before dst[from:] with the length of that rest, which moves if the
// length takes more than a byte.
func putLength(dst []byte, from int) []byte {
	size := len(dst) - from
	if size < 0x80 {
		dst[from-1] = byte(size)
		return dst
	}
	var room [binary.MaxVarintLen64]byte
	return slices.Replace(dst, from-1, from, binary.AppendUvarint(room[:0], uint64(size))...)
}
