package otlp

import (
	"bytes"
	"slices"

	"github.com/zeebo/xxh3"
)

// The Collector's Kubernetes processor adds a pod's attributes from a Go map, so their order changes with each export.
// This file recognizes a Resource message in any order. A hash only finds a candidate; the bytes decide.

const (
	// hashedFieldsMax bounds the comparisons, which grow with the square of the fields.
	hashedFieldsMax  = 256
	hashedFieldBytes = 12
)

// hashedField is a field of a Resource message, usually an attribute. It lies in message[from:to].
type hashedField struct{ hash, from, to uint32 }

// hashFields returns a hash of a Resource message that ignores the order of its fields, and appends these to an empty list.
// A message that is too large or malformed is hashed as a whole, and leaves the list empty.
func hashFields(message []byte, list []hashedField) (sum uint64, _ []hashedField) {
	if len(message) > resourceBytesMax {
		return xxh3.Hash(message), list
	}
	for from := 0; from < len(message); {
		to := from + fieldBytes(message[from:])
		if to == from || len(list) == hashedFieldsMax {
			return xxh3.Hash(message), list[:0]
		}
		hash := xxh3.Hash(message[from:to])
		sum += hash
		list = append(list, hashedField{uint32(hash), uint32(from), uint32(to)})
		from = to
	}
	return sum, list
}

// fieldBytes returns the length of the field at the start of m, or 0 if it is malformed.
func fieldBytes(m []byte) int {
	if _, rest := cutField(m, 1); len(rest) < len(m) {
		return len(m) - len(rest)
	}
	f := fields{rest: m}
	if !f.next() {
		return 0
	}
	return len(f.field)
}

// sameFields reports whether two messages have the same fields, each equally often. Without fields it
// reports false. It changes the order of others, which still lists the same fields afterwards.
func sameFields(message []byte, list []hashedField, other []byte, others []hashedField) bool {
	if len(list) == 0 || len(list) != len(others) {
		return false
	}
	for _, f := range list {
		at := slices.IndexFunc(others, func(o hashedField) bool { return o.hash == f.hash })
		if at < 0 || !bytes.Equal(message[f.from:f.to], other[others[at].from:others[at].to]) {
			return false
		}
		others[0], others[at] = others[at], others[0]
		others = others[1:]
	}
	return true
}

// repeatsKey reports whether two attributes have the same key.
func repeatsKey(attributes []attribute) bool {
	for i, a := range attributes {
		if slices.ContainsFunc(attributes[:i], func(earlier attribute) bool { return bytes.Equal(earlier.key, a.key) }) {
			return true
		}
	}
	return false
}
