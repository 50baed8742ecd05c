package memory

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
)

// Shares of a node's limit, in percent.
const (
	// PoolPercent is what series, requests and caches may hold together.
	PoolPercent = 75
	// SeriesPercent is what series may hold of that.
	SeriesPercent = 60
	// CachesPercent is what caches keep when they have shrunk.
	CachesPercent = 5
	// JobsPercent is for seals, deletions and scrubs, beside the pool.
	JobsPercent = 5
)

// Pool counts the memory that grows with the series of a node. Caches and requests get what the
// series leave. A nil Pool bounds nothing.
type Pool struct {
	limit    atomic.Int64
	series   atomic.Int64
	pinned   atomic.Int64
	wanted   atomic.Int64
	requests atomic.Pointer[func() int64]

	mu      sync.Mutex
	holders []*Holder
}

// NewPool returns the pool of a node that must stay below limit bytes.
func NewPool(limit int64) *Pool {
	p := new(Pool)
	p.SetLimit(limit)
	return p
}

// SetLimit changes the limit, as when the memory keyspaces are first used.
func (p *Pool) SetLimit(limit int64) { p.limit.Store(limit) }

// Limit returns the bytes below which the node has to stay.
func (p *Pool) Limit() int64 {
	if p == nil {
		return math.MaxInt64
	}
	return p.limit.Load()
}

// Part returns so many percent of the limit.
func (p *Pool) Part(percent int64) int64 { return p.Limit() / 100 * percent }

// Size returns what series, requests and caches may hold together.
func (p *Pool) Size() int64 { return p.Part(PoolPercent) }

// SeriesMax returns what series may hold.
func (p *Pool) SeriesMax() int64 { return p.Part(SeriesPercent) }

// SeriesBytes returns what all holders have charged.
func (p *Pool) SeriesBytes() int64 {
	if p == nil {
		return 0
	}
	return p.series.Load()
}

// CountRequests tells the pool how to learn what requests hold. The function must not wait.
func (p *Pool) CountRequests(held func() int64) {
	if p != nil {
		p.requests.Store(&held)
	}
}

// SeriesMaxNow is SeriesMax, or less while requests hold what the series had left free.
func (p *Pool) SeriesMaxNow() int64 {
	if p != nil {
		if held := p.requests.Load(); held != nil {
			return min(p.SeriesMax(), p.Part(PoolPercent-CachesPercent)-(*held)())
		}
	}
	return p.SeriesMax()
}

// Want says that a request or a scrape needs n bytes beside the series. The series that nobody
// will miss then make way. Nothing waits because of it.
func (p *Pool) Want(n int64) {
	for p != nil {
		if was := p.wanted.Load(); n <= was || p.wanted.CompareAndSwap(was, n) {
			return
		}
	}
}

// TakeWanted returns the most that was wanted since its last call.
func (p *Pool) TakeWanted() int64 { return p.wanted.Swap(0) }

// Holder is a structure that grows with the series. A nil Holder bounds nothing.
type Holder struct {
	pool   *Pool
	name   string
	bytes  atomic.Int64
	pinned atomic.Bool
}

// Holder returns the holder with that name, which is made when it is new.
func (p *Pool) Holder(name string) *Holder {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, h := range p.holders {
		if h.name == name {
			return h
		}
	}
	h := &Holder{pool: p, name: name}
	p.holders = append(p.holders, h)
	return h
}

// Holders lists the holders in the order in which they were made.
func (p *Pool) Holders() []*Holder {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.holders)
}

// Name returns what the status calls the holder.
func (h *Holder) Name() string { return h.name }

// Add charges n bytes without a bound. A negative n gives bytes back.
func (h *Holder) Add(n int64) {
	if h != nil && n != 0 {
		h.bytes.Add(n)
		h.pool.series.Add(n)
		if h.pinned.Load() {
			h.pool.pinned.Add(n)
		}
	}
}

// Set makes n the whole charge of a holder that has one owner.
func (h *Holder) Set(n int64) {
	if h != nil && h.bytes.Load() != n {
		h.pool.series.Add(n - h.bytes.Swap(n))
	}
}

// Try charges n bytes if the series stay within their share, and reports whether they do.
func (h *Holder) Try(n int64) bool {
	if h == nil {
		return true
	}
	if h.Add(n); n > 0 && h.pool.SeriesBytes() > h.pool.SeriesMax() {
		h.Add(-n)
		return false
	}
	return true
}

// Bytes returns what is charged.
func (h *Holder) Bytes() int64 {
	if h == nil {
		return 0
	}
	return h.bytes.Load()
}
