package pebblekv

import (
	"encoding/binary"

	"github.com/cockroachdb/pebble/v2"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/kv/keyspace"
)

// Bits a key in the bloom filter of a table. A point read asks a table of every level, and
// their false positives add up. The upper levels hold few of the keys, so more bits cost
// little there.
const (
	keyValueBits     = 20
	keyValueLastBits = 12
	otherBits        = 10 // in upper levels; the last one has no filter for other families
)

// keyValue reports whether key is in a family whose clients ask for keys that do not exist.
func keyValue(key []byte) bool {
	if len(key) == 0 {
		return false
	}
	switch key[0] {
	case keyspace.Generic, keyspace.Structures, keyspace.Documents, keyspace.Revisions, keyspace.Regional, keyspace.Copies:
		return true
	}
	return false
}

// filterPolicy writes bloom filters whose size depends on the family of a table's first key.
//
// A filter is a row of buckets of eight u32, little-endian. The upper half of a key's XXH3
// chooses the bucket, and the lower half one bit in each word, as in Parquet's split block
// filters. A filter without a whole bucket excludes nothing. Pebble's own filter is not used
// because its false positives stay at 0.25 % however many bits it gets.
type filterPolicy struct {
	keyValueBits, otherBits int
}

const bucketBytes = 32

var salts = [bucketBytes / 4]uint32{0x47b6137b, 0x44974d91, 0x8824ad5b, 0xa2b7289d, 0x705495c7, 0x2df1424b, 0x9efc4947, 0x5c6bfb31}

func levelFilter(level int) filterPolicy {
	if level == levels-1 {
		return filterPolicy{keyValueBits: keyValueLastBits}
	}
	return filterPolicy{keyValueBits: keyValueBits, otherBits: otherBits}
}

// Name is stored in each table. A version that does not know it reads the table without its filter.
func (filterPolicy) Name() string { return "varve.bloom.1" }

// MayContain is part of pebble.FilterPolicy.
func (filterPolicy) MayContain(_ pebble.FilterType, filter, key []byte) bool {
	if len(filter) < bucketBytes {
		return true
	}
	hash := xxh3.Hash(key)
	words := bucket(filter, hash)
	for i, salt := range salts {
		if binary.LittleEndian.Uint32(words[4*i:])&bit(hash, salt) == 0 {
			return false
		}
	}
	return true
}

func bucket(filter []byte, hash uint64) *[bucketBytes]byte {
	n := (hash >> 32) * uint64(len(filter)/bucketBytes) >> 32
	return (*[bucketBytes]byte)(filter[n*bucketBytes:])
}

func bit(hash uint64, salt uint32) uint32 { return 1 << (uint32(hash) * salt >> 27) }

// NewWriter is part of pebble.FilterPolicy.
func (p filterPolicy) NewWriter(pebble.FilterType) pebble.FilterWriter {
	return &filterWriter{policy: p}
}

type filterWriter struct {
	policy  filterPolicy
	started bool
	bits    int // a key
	hashes  []uint64
}

func (w *filterWriter) AddKey(key []byte) {
	if !w.started {
		w.started, w.bits = true, w.policy.otherBits
		if keyValue(key) {
			w.bits = w.policy.keyValueBits
		}
	}
	if w.bits > 0 {
		w.hashes = append(w.hashes, xxh3.Hash(key))
	}
}

func (w *filterWriter) Finish(dst []byte) []byte {
	hashes, bits := w.hashes, w.bits
	*w = filterWriter{policy: w.policy}
	if len(hashes) == 0 {
		return append(dst, 0)
	}
	start, buckets := len(dst), len(hashes)*bits/(8*bucketBytes)+1
	dst = append(dst, make([]byte, buckets*bucketBytes)...)
	for _, hash := range hashes {
		words := bucket(dst[start:], hash)
		for i, salt := range salts {
			binary.LittleEndian.PutUint32(words[4*i:], binary.LittleEndian.Uint32(words[4*i:])|bit(hash, salt))
		}
	}
	return dst
}
