package cache

import (
	"crypto/sha256"
	"encoding/binary"
	"sync"
	"sync/atomic"

	"github.com/VictoriaMetrics/fastcache"
)

// Cache keeps entries as bytes outside the Go heap, within a number of bytes. The
// oldest make room for new ones.
//
// The cache below has 512 buckets, each of which forgets what it took first.
// Entries are cut into small pieces, so that all buckets fill alike; cut as large as
// they may be, two of them would meet in a bucket and one of them go while most of
// the cache is empty.
type Cache struct {
	entryMax int // bytes
	kept     *fastcache.Cache
	last     atomic.Uint64 // number of the entry that came last
	buffers  sync.Pool     // of *[]byte
}

const (
	// BytesMin is what a cache may take at least.
	BytesMin = 32 << 20
	bytesMax = 1 << 40
	// entryShare is the part of a cache that one entry may take.
	entryShare = 4
	// pieceBytes makes sixteen pieces with their keys fit into 64 KiB, of which
	// buckets consist.
	pieceBytes = 4060
)

// New returns a cache of at most so many bytes, but BytesMin at least.
func New(bytes int64) *Cache {
	n := int(min(max(bytes, BytesMin), bytesMax))
	return &Cache{entryMax: n / entryShare, kept: fastcache.New(n), buffers: sync.Pool{New: func() any { return new([]byte) }}}
}

// A key leads to the number and the size of its entry; pieces lie under that
// number and their own.

// headKey returns a key as it is kept. A query that names hundreds of pods is too long for the cache below.
func headKey(key string) []byte {
	if len(key) <= pieceBytes {
		return []byte(key)
	}
	sum := sha256.Sum256([]byte(key))
	return sum[:]
}

func pieceKey(number uint64, piece int) (key [16]byte) {
	binary.LittleEndian.PutUint64(key[:8], number)
	binary.LittleEndian.PutUint64(key[8:], uint64(piece))
	return key
}

// Get returns the entry of a key, nil if there is none. The caller gives it back by
// Release.
func (c *Cache) Get(key string) *Entry {
	var head [16]byte
	found := c.kept.Get(head[:0], headKey(key))
	if len(found) != len(head) {
		return nil
	}
	number, size := binary.LittleEndian.Uint64(found), int(binary.LittleEndian.Uint64(found[8:]))
	buffer := c.buffers.Get().(*[]byte)
	b := (*buffer)[:0]
	for i := 0; len(b) < size; i++ {
		piece, before := pieceKey(number, i), len(b)
		if b = c.kept.Get(b, piece[:]); len(b) == before {
			break
		}
	}
	*buffer = b
	var e *Entry
	if len(b) == size {
		e = readEntry(b)
	}
	if e == nil {
		c.buffers.Put(buffer)
		return nil
	}
	e.buffer = buffer
	return e
}

// Release ends the use of an entry that Get returned.
func (c *Cache) Release(e *Entry) {
	buffer := e.buffer
	e.values, e.buffer = nil, nil
	c.buffers.Put(buffer)
}

// Set keeps an entry in the place of the key's last one, if it is not too large.
func (c *Cache) Set(key string, entry *Entry) {
	if len(entry.values) > c.entryMax {
		return
	}
	buffer := c.buffers.Get().(*[]byte)
	defer c.buffers.Put(buffer)
	*buffer = entry.append((*buffer)[:0])
	rest, number := *buffer, c.last.Add(1)
	if len(rest) > c.entryMax {
		return
	}
	var head [16]byte
	binary.LittleEndian.PutUint64(head[:8], number)
	binary.LittleEndian.PutUint64(head[8:], uint64(len(rest)))
	for i := 0; len(rest) > 0; i++ {
		piece, n := pieceKey(number, i), min(pieceBytes, len(rest))
		c.kept.Set(piece[:], rest[:n])
		rest = rest[n:]
	}
	c.kept.Set(headKey(key), head[:])
}

// Bytes returns what the cache takes.
func (c *Cache) Bytes() uint64 {
	var s fastcache.Stats
	c.kept.UpdateStats(&s)
	return s.BytesSize
}
