package rows

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/model/memory/effect"
)

const (
	// smallStringBytesMax bounds the key and value of a row in stringRows.
	smallStringBytesMax = 4 << 10
	stringChunkBytes    = 128 << 10
	// stringOverhead estimates the bytes of a row in the map and in the batch.
	stringOverhead = 96

	tagAndHashBytes = 9
	headBytesMax    = 11 // before the body
)

// stringRows holds the finished rows of small strings that were only set or removed, which
// most keys are. It allocates nothing for a key, and has no pointers for the collector to follow.
type stringRows struct {
	places map[uint64]stringPlace // by the key's hash; the second key of a hash is not taken
	chunks [][]byte
}

// stringPlace locates a row's key and, behind it, its value. An empty value is a removal.
type stringPlace struct {
	chunk, offset              uint32
	keyBytes, valueBytes, room uint16
}

type hashedPlace struct {
	hash uint64
	stringPlace
}

func (s *stringRows) row(p stringPlace) (key, value []byte) {
	row := s.chunks[p.chunk][p.offset:]
	return row[:p.keyBytes], row[p.keyBytes:][:p.valueBytes:p.room]
}

// addString reports whether f.strings took the effect, whose key has no change.
func (f *Fold) addString(e *effect.Effect) bool {
	if e.Op != effect.SetString && e.Op != effect.RemoveString || len(e.Key)+len(e.Value) > smallStringBytesMax {
		return false
	}
	s, hash := &f.strings, xxh3.Hash(e.Key)
	old, found := s.places[hash]
	if found && !f.holds(old, e.Key) {
		return false
	}
	p := old
	if need := headBytesMax + len(e.Value); int(p.room) < need {
		p = f.placeString(e.Key, need)
	}
	if p.valueBytes = 0; e.Op == effect.SetString {
		_, value := s.row(p)
		p.valueBytes = uint16(len(appendHead(value, Head{Type: effect.String, Expires: e.Number, Body: e.Value})))
	}
	if p != old {
		s.places[hash] = p
	}
	return true
}

func (f *Fold) holds(p stringPlace, key []byte) bool {
	rowKey, _ := f.strings.row(p)
	return bytes.Equal(f.KeyAt(rowKey[len(f.prefix)+1:]), key)
}

// placeString stores the row key of key, with room for a value behind it.
func (f *Fold) placeString(key []byte, room int) stringPlace {
	s, keyBytes := &f.strings, len(f.prefix)+tagAndHashBytes+len(key)
	if f.ordered {
		keyBytes = len(f.prefix) + 1 + len(key)
	}
	last := len(s.chunks) - 1
	if last < 0 {
		s.places = map[uint64]stringPlace{}
	}
	if last < 0 || len(s.chunks[last])+keyBytes+room > stringChunkBytes {
		s.chunks, last = append(s.chunks, make([]byte, 0, stringChunkBytes)), last+1
	}
	offset := len(s.chunks[last])
	s.chunks[last] = f.appendHeadKey(s.chunks[last], key)[:offset+keyBytes+room]
	f.size += stringOverhead + keyBytes + room
	return stringPlace{chunk: uint32(last), offset: uint32(offset), keyBytes: uint16(keyBytes), room: uint16(room)}
}

// newChange returns the change for a key that has none. It takes the key out of f.strings.
func (f *Fold) newChange(key []byte) *change {
	hash := xxh3.Hash(key)
	p, found := f.strings.places[hash]
	if !found || !f.holds(p, key) {
		return &change{}
	}
	delete(f.strings.places, hash)
	c := &change{kind: effect.String, replaced: true, removed: p.valueBytes == 0}
	if _, value := f.strings.row(p); !c.removed {
		head, _ := decodeHead(value) // addString has encoded it
		c.expires, c.body = head.Expires, head.Body
	}
	return c
}

// sorted returns the places in the order of their rows.
func (s *stringRows) sorted() []hashedPlace {
	order := make([]hashedPlace, 0, len(s.places))
	for hash, p := range s.places {
		order = append(order, hashedPlace{hash, p})
	}
	slices.SortFunc(order, func(a, b hashedPlace) int { return cmp.Compare(a.hash, b.hash) })
	return order
}

// writeUpTo writes the rows up to a hash, and returns the rest of order.
func (s *stringRows) writeUpTo(w *rowWriter, order []hashedPlace, hash uint64) []hashedPlace {
	for ; len(order) > 0 && order[0].hash <= hash; order = order[1:] {
		rowKey, row := s.row(order[0].stringPlace)
		if w.indexed {
			head, _ := decodeHead(row) // a removal gives no expiry time
			w.reindex(rowKey, w.KeyAt(rowKey[len(w.prefix)+1:]), head.Expires)
		}
		if len(row) == 0 {
			w.batch.Delete(rowKey)
		} else {
			w.batch.Set(rowKey, row)
		}
	}
	return order
}
