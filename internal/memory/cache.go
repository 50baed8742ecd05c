package memory

import "sync"

const (
	// cacheShare is the part of a budget that one cache may take at most. Requests cannot drive it out.
	cacheShare = 16
	// cacheOverhead is about what a value takes besides its contents.
	cacheOverhead = 256
)

// Cache keeps immutable values, and charges a budget for them. Random values make room for new
// ones, so a repeated scan of more than fits still finds some. Under its lock only that of the
// budget is taken.
type Cache[K comparable, V any] struct {
	bytesMax int

	mu      sync.Mutex
	kept    map[K]cached[V]
	bytes   int
	use     *Use     // nil: nothing is charged
	account *Account // of use
}

type cached[V any] struct {
	value V
	bytes int
}

// NewCache returns a cache of at most bytesMax, which charges nothing yet.
func NewCache[K comparable, V any](bytesMax int) *Cache[K, V] {
	return &Cache[K, V]{bytesMax: bytesMax}
}

// ChargeTo drops all values, and charges later ones to use. With nil it charges nothing.
func (c *Cache[K, V]) ChargeTo(use *Use) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.use = use
	c.clearLocked()
}

// Get returns the zero value if none is kept.
func (c *Cache[K, V]) Get(key K) V {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.kept[key].value
}

// Put keeps a value in place of the one that key has, unless it is too large or the budget has
// no room for it.
func (c *Cache[K, V]) Put(key K, value V, bytes int) {
	bytes += cacheOverhead
	c.mu.Lock()
	defer c.mu.Unlock()
	most := int(min(int64(c.bytesMax), c.use.Limit()/cacheShare))
	if bytes > most/4 {
		return
	}
	c.dropLocked(key)
	for other := range c.kept {
		if c.bytes+bytes <= most {
			break
		}
		c.dropLocked(other)
	}
	if c.account.Try(int64(bytes)) != nil {
		return
	}
	if c.kept == nil {
		c.kept = map[K]cached[V]{}
	}
	c.kept[key] = cached[V]{value, bytes}
	c.bytes += bytes
}

// Size returns how many values are kept, and their bytes.
func (c *Cache[K, V]) Size() (values, bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.kept), c.bytes
}

// DropFunc drops the values for whose keys drop returns true.
func (c *Cache[K, V]) DropFunc(drop func(K) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key := range c.kept {
		if drop(key) {
			c.dropLocked(key)
		}
	}
}

// Clear drops all values.
func (c *Cache[K, V]) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clearLocked()
}

func (c *Cache[K, V]) dropLocked(key K) {
	bytes := c.kept[key].bytes
	c.bytes -= bytes
	c.account.Give(int64(bytes))
	delete(c.kept, key)
}

func (c *Cache[K, V]) clearLocked() {
	c.kept = nil
	c.bytes = 0
	c.account.Close()
	c.account = c.use.Lasting()
}
