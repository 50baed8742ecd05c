package cache

import (
	"container/list"
	"sync"
)

// Cache keeps entries as bytes, within a size that may change. The oldest make room for new ones.
type Cache struct {
	mu       sync.Mutex
	bytesMax int64
	bytes    int64
	kept     map[string]*list.Element // of *stored
	order    list.List                // oldest first
}

// stored is an entry as bytes, which never change.
type stored struct {
	key   string
	entry []byte
}

const (
	// BytesMin is the least size that New gives a cache.
	BytesMin = 32 << 20
	bytesMax = 1 << 40
	// entryShare is the part of a cache that one entry may take.
	entryShare = 4
	// keyMax bounds keys: longer ones are not kept.
	keyMax = 32 << 10
	// storedBytes is what an entry takes besides its key and its bytes.
	storedBytes = 160
)

func (s *stored) bytes() int64 { return int64(storedBytes + len(s.key) + cap(s.entry)) }

// New returns a cache of at most so many bytes, but BytesMin at least.
func New(bytes int64) *Cache {
	return &Cache{bytesMax: min(max(bytes, BytesMin), bytesMax), kept: map[string]*list.Element{}}
}

// Get returns the entry of a key, nil if there is none.
func (c *Cache) Get(key string) *Entry {
	c.mu.Lock()
	at := c.kept[key]
	c.mu.Unlock()
	if at == nil {
		return nil
	}
	return readEntry(at.Value.(*stored).entry)
}

// Set keeps an entry in the place of the key's last one, if it is not too large.
func (c *Cache) Set(key string, entry *Entry) {
	size := entry.size()
	if len(key) > keyMax || int64(size) > c.Size()/entryShare {
		return
	}
	s := &stored{key, entry.append(make([]byte, 0, size))}
	c.mu.Lock()
	defer c.mu.Unlock()
	if at := c.kept[key]; at != nil {
		c.dropLocked(at)
	}
	c.kept[key] = c.order.PushBack(s)
	c.bytes += s.bytes()
	c.evictLocked()
}

// Size returns how many bytes the cache may take.
func (c *Cache) Size() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytesMax
}

// Resize sets the size, and drops what exceeds it.
func (c *Cache) Resize(bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bytesMax = bytes
	c.evictLocked()
}

// Bytes returns what the cache takes.
func (c *Cache) Bytes() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return uint64(c.bytes)
}

func (c *Cache) evictLocked() {
	for c.bytes > c.bytesMax {
		c.dropLocked(c.order.Front())
	}
}

func (c *Cache) dropLocked(at *list.Element) {
	s := c.order.Remove(at).(*stored)
	delete(c.kept, s.key)
	c.bytes -= s.bytes()
}
