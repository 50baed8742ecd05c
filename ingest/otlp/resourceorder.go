package otlp

import (
	"bytes"
	"slices"

	"github.com/zeebo/xxh3"
)

// In OTLP, a Resource is the protobuf message with the attributes of a sender, such as a pod. Turning it into labels is
// costly, so resource.go caches the result. But the Kubernetes processor of the OpenTelemetry Collector adds attributes
// from a Go map, so their order changes with each export, and a cache keyed by the bytes would miss.
//
// This file lets the cache recognize a Resource whatever the order of its fields. hashFields gives the cache key, and
// sameFields compares the bytes to rule out a hash collision.

const (
	// hashedFieldsMax is the most fields that are matched in any order. The work of sameFields grows with their square.
	hashedFieldsMax = 256
	// hashedFieldBytes is the size of a hashedField, for the accounting of memory.
	hashedFieldBytes = 12
)

// hashedField is a field of a Resource message, usually an attribute. It lies in message[from:to].
type hashedField struct{ hash, from, to uint32 }

// hashFields returns the sum of the hashes of a Resource's fields, which does not depend on their order. It also
// appends the fields to list, which must be empty. A message that is too large or malformed is hashed as a whole, and
// the list stays empty.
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
	// This is the fast path for field number 1, which is an attribute.
	if _, rest := cutField(m, 1); len(rest) < len(m) {
		return len(m) - len(rest)
	}
	f := fields{rest: m}
	if !f.next() {
		return 0
	}
	return len(f.field)
}

// sameFields reports whether two messages have the same fields, each equally often. list and others are the results of
// hashFields for message and other. It returns false for empty lists. It may reorder others.
func sameFields(message []byte, list []hashedField, other []byte, others []hashedField) bool {
	if len(list) == 0 || len(list) != len(others) {
		return false
	}
	for _, f := range list {
		at := slices.IndexFunc(others, func(o hashedField) bool { return o.hash == f.hash })
		if at < 0 || !bytes.Equal(message[f.from:f.to], other[others[at].from:others[at].to]) {
			return false
		}
		// Take the matched field out, so that it cannot match twice.
		others[0], others[at] = others[at], others[0]
		others = others[1:]
	}
	return true
}

// repeatsKey reports whether two attributes have the same key. The later one then wins, so the order of such a Resource
// matters.
func repeatsKey(attributes []attribute) bool {
	for i, a := range attributes {
		if slices.ContainsFunc(attributes[:i], func(earlier attribute) bool { return bytes.Equal(earlier.key, a.key) }) {
			return true
		}
	}
	return false
}
