package hot

import (
	"bytes"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/kv"
)

// stripes divide a Cache's lock and its bytes. So one row takes at most that part of it.
const stripes = 16

var errAborted = errors.New("the read of the row was aborted")

// Source is the store behind a Cache.
type Source interface {
	Get(row []byte) ([]byte, error)
}

// CacheOptions tune a Cache.
type CacheOptions struct {
	// Family is the first byte of all rows that Get is asked for.
	Family byte
	// BytesMax bounds the memory of the rows that are kept. With 0 only concurrent reads are shared.
	BytesMax int64
}

// CacheStats count how the calls of Get were answered.
type CacheStats struct {
	Cached, Shared, Stored int64
	Bytes                  int64 // of the rows that are kept
}

// Cache reads rows. Concurrent reads of a row share one read of the store, and recent results
// are kept.
//
// A read is shared or kept only while its row cannot change: it is registered while no write
// to its slot is under way, and each write removes it before the store changes.
type Cache struct {
	source  Source
	options CacheOptions
	stripes [stripes]stripe

	cached, shared, stored atomic.Int64
}

// read is one read of the store. Its result is set before done is, and never changes.
type read struct {
	row   string
	hash  uint64
	done  sync.WaitGroup
	value []byte
	err   error

	// The stripe guards the rest.
	older, newer *read // nil unless the result is kept
	chances      int   // how often an eviction will pass it over
}

// NewCache returns a Cache. Observe has to surround every write to source.
func NewCache(source Source, options CacheOptions) *Cache {
	c := &Cache{source: source, options: options}
	for i := range c.stripes {
		c.stripes[i].clear()
	}
	c.Resize(options.BytesMax)
	return c
}

// lock returns the locked stripe of a row's hash.
func (c *Cache) lock(hash uint64) *stripe {
	s := &c.stripes[hash%stripes]
	s.mu.Lock()
	return s
}

// eachStripe calls visit with one locked stripe after the other.
func (c *Cache) eachStripe(visit func(*stripe)) {
	for i := range uint64(stripes) {
		s := c.lock(i)
		visit(s)
		s.mu.Unlock()
	}
}

// Get returns what the source does. Callers share the value, and must not change it.
func (c *Cache) Get(row []byte) ([]byte, error) {
	hash := xxh3.Hash(row)
	s := c.lock(hash)
	r := s.reads[hash]
	switch {
	case r != nil && r.row == string(row):
		counter := &c.shared
		if r.kept() {
			counter = &c.cached
		}
		r.chances = min(r.chances+1, chancesMax)
		s.mu.Unlock()
		counter.Add(1)
		r.done.Wait()
		return r.value, r.err
	case r != nil || s.slot(hash).busy():
		s.mu.Unlock()
		c.stored.Add(1)
		return c.source.Get(row)
	}
	r = &read{row: string(row), hash: hash, err: errAborted}
	r.done.Add(1)
	s.reads[hash] = r
	s.mu.Unlock()
	defer c.finish(r)
	c.stored.Add(1)
	r.value, r.err = c.source.Get(row)
	return r.value, r.err
}

// finish keeps the result of a read or forgets it.
func (c *Cache) finish(r *read) {
	defer r.done.Done()
	s := c.lock(r.hash)
	defer s.mu.Unlock()
	switch {
	case s.reads[r.hash] != r: // a write came in between
	case r.err == nil || errors.Is(r.err, kv.ErrNotFound):
		s.keep(r)
	default:
		s.forget(r.hash)
	}
}

// Peek returns the value of a row that exists and is kept. It adds no row, so that a bulk
// of writes does not evict what readers use.
func (c *Cache) Peek(row []byte) (value []byte, kept bool) {
	hash := xxh3.Hash(row)
	s := c.lock(hash)
	defer s.mu.Unlock()
	if r := s.find(row, hash); r != nil && r.err == nil {
		return r.value, true
	}
	return nil, false
}

// Observe has to be called before a batch is applied, and done after that, also if it failed.
func (c *Cache) Observe(batch *kv.Batch) (done func()) {
	for _, op := range batch.Ops() {
		if op.Kind == kv.OpDeleteRange && c.overlaps(op.Key, op.Value) {
			// A search for the range's rows would delay the write by the size of the cache.
			c.eachStripe((*stripe).beginAll)
			return func() { c.eachStripe((*stripe).endAll) }
		}
	}
	var written []uint64
	for _, op := range batch.Ops() {
		if op.Kind == kv.OpDeleteRange || len(op.Key) == 0 || op.Key[0] != c.options.Family {
			continue
		}
		hash := xxh3.Hash(op.Key)
		written = append(written, hash)
		s := c.lock(hash)
		s.slot(hash).begun++
		s.forget(hash)
		s.mu.Unlock()
	}
	return func() {
		for _, hash := range written {
			s := c.lock(hash)
			s.slot(hash).ended++
			s.mu.Unlock()
		}
	}
}

// overlaps reports whether [lower, upper) may have rows of the family. An empty upper is no bound.
func (c *Cache) overlaps(lower, upper []byte) bool {
	beginsAfter := len(lower) > 0 && lower[0] > c.options.Family
	endsBefore := len(upper) > 0 && bytes.Compare(upper, []byte{c.options.Family}) <= 0
	return !beginsAfter && !endsBefore
}

// Apply applies a batch to a store whose writes the Cache observes. A kept row that the batch
// sets stays, with its new value. Observe alone cannot do that: it does not learn of a failure.
func (c *Cache) Apply(store kv.Store, batch *kv.Batch, durability kv.Durability) error {
	updates := c.updatesOf(batch)
	if err := store.Apply(batch, durability); err != nil {
		return err
	}
	for _, u := range updates {
		u.read.value = bytes.Clone(u.read.value) // The caller may reuse the batch's bytes.
		s := c.lock(u.read.hash)
		if *s.slot(u.read.hash) == u.alone {
			s.keep(u.read)
		}
		s.mu.Unlock()
	}
	return nil
}

// update is what a kept row will hold after a write.
type update struct {
	read  *read
	alone slot // the state of its slot afterwards, if no other write has begun
}

func (c *Cache) updatesOf(batch *kv.Batch) (updates []update) {
	for _, op := range batch.Ops() {
		if op.Kind == kv.OpDeleteRange { // It may remove what the batch has set.
			return nil
		}
		hash := xxh3.Hash(op.Key)
		s := c.lock(hash)
		if old := s.find(op.Key, hash); old != nil && op.Kind == kv.OpSet {
			writes := s.slot(hash).begun + 1
			r := &read{row: old.row, hash: hash, value: op.Value, chances: old.chances}
			updates = append(updates, update{r, slot{begun: writes, ended: writes}})
		}
		s.mu.Unlock()
	}
	return updates
}

// Resize sets how many bytes the Cache may hold, and evicts what exceeds them.
func (c *Cache) Resize(bytes int64) {
	c.eachStripe(func(s *stripe) {
		s.bytesMax = bytes / stripes
		s.evict()
	})
}

// Limit returns how many bytes the Cache may hold now.
func (c *Cache) Limit() (bytes int64) {
	c.eachStripe(func(s *stripe) { bytes += s.bytesMax })
	return bytes
}

// Wanted returns how much of BytesMax the Cache has use for.
func (c *Cache) Wanted() (bytes int64) {
	c.eachStripe(func(s *stripe) {
		if s.filled {
			bytes += c.options.BytesMax / stripes
		} else {
			bytes += s.bytes
		}
	})
	return bytes
}

// Stats returns the counts so far.
func (c *Cache) Stats() CacheStats {
	stats := CacheStats{Cached: c.cached.Load(), Shared: c.shared.Load(), Stored: c.stored.Load()}
	c.eachStripe(func(s *stripe) { stats.Bytes += s.bytes })
	return stats
}
