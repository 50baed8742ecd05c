package pebblekv

import (
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// blockCache is the engine's cache. That has a fixed size, and shrinks by a reservation.
type blockCache struct {
	*pebble.Cache

	mu      sync.Mutex
	yielded int64                     // bytes that ResizeCache has taken away
	limits  int                       // calls of LimitCache that hold
	hold    atomic.Pointer[cacheHold] // nil if there is none
	release func()                    // ends the reservation; nil if there is none
}

// CacheBytesMax returns the full size of the cache of blocks, without the memtables.
func (s *Store) CacheBytesMax() int64 { return s.options.cacheBytes() - 2*memtableBytes }

// ResizeCache sets how many bytes of blocks the cache may hold, up to CacheBytesMax.
func (s *Store) ResizeCache(bytes int64) {
	s.changeCache(func() { s.cache.yielded = max(s.CacheBytesMax()-bytes, 0) })
}

// LimitCache leaves the cache a few blocks, besides the memtables.
func (s *Store) LimitCache() (release func()) {
	s.changeCache(func() { s.cache.limits++ })
	return func() { s.changeCache(func() { s.cache.limits-- }) }
}

func (s *Store) changeCache(change func()) {
	if s.enter("resize the cache") != nil {
		return
	}
	defer s.leave()
	s.changeOpenCache(change)
}

// changeOpenCache is for a caller that keeps the store open.
func (s *Store) changeOpenCache(change func()) {
	c := &s.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	reserved := c.yielded
	if c.limits > 0 {
		reserved = max(reserved, s.CacheBytesMax()-cacheBytesLimited)
	}
	if h := c.hold.Load(); h != nil {
		reserved = max(reserved, s.CacheBytesMax()-h.bytesMax)
	}
	if c.release != nil { // first, since two reservations would empty the cache
		c.release()
	}
	c.release = c.Reserve(int(reserved))
}
