package pebblekv

import (
	"sync/atomic"

	"github.com/varve-db/varve/kv"
)

// holdCoreBytes is what the cache may grow by for each core during a hold. The engine divides it into shards by the cores.
const holdCoreBytes = 4 << 20

// holdOthersBytes is what other readers may load from the disk before a hold ends. Those bytes are compressed.
const holdOthersBytes = 1 << 20

// cacheHold keeps the cache near its present size for one reader, since the engine caches each block that it reads.
type cacheHold struct {
	store    *Store
	bytesMax int64
	wanted   atomic.Int64 // bytes that other readers have loaded meanwhile
}

// ReadOnce returns a reader of many rows that nobody will read again. Until release, the cache grows by little more
// than workingBytes. That bound ends as soon as other readers need the cache. A later call replaces it.
func (s *Store) ReadOnce(workingBytes int64) (rows kv.Reader, release func()) {
	h := &cacheHold{store: s}
	s.changeCache(func() {
		h.bytesMax = s.cache.Size() + workingBytes + holdCoreBytes*int64(s.options.Cores)
		s.cache.hold.Store(h)
	})
	return h, func() { s.changeCache(h.end) }
}

// wantCache counts the bytes that another reader than that of a hold has loaded.
func (s *Store) wantCache(bytes int64) {
	if h := s.cache.hold.Load(); h != nil && h.wanted.Add(bytes) > holdOthersBytes {
		s.changeOpenCache(h.end)
	}
}

func (h *cacheHold) end() { h.store.cache.hold.CompareAndSwap(h, nil) }

// Get implements kv.Reader.
func (h *cacheHold) Get(key []byte) ([]byte, error) {
	h.wanted.Add(-smallBlockBytes) // Get counts them.
	return h.store.Get(key)
}

// Scan implements kv.Reader.
func (h *cacheHold) Scan(lower, upper []byte) (kv.Iterator, error) {
	it, err := h.store.Scan(lower, upper)
	if own, ok := it.(*iterator); ok {
		own.once = true
	}
	return it, err
}
