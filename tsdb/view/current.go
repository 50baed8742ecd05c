package view

import (
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/varve-db/varve/internal/invariant"
	"github.com/varve-db/varve/tsdb/block"
)

// Current is the view that new readers get.
type Current struct {
	// AwaitsAppends is set while a flush waits for the requests of its epoch.
	AwaitsAppends atomic.Bool

	remover Remover
	named   atomic.Int64         // generations that some view names
	latest  atomic.Pointer[View] // view, for those who must not wait for mu

	mu    sync.Mutex
	view  *View                 // nil once it is closed
	alive map[uint64]*OpenEpoch // epochs that some view names
}

// Remover takes away what no view names any more.
type Remover interface {
	// Remove removes a generation that was dropped.
	Remove(g block.Generation)
}

// ErrClosed means that no view can be had any more.
var ErrClosed = errors.New("database is closed")

// NewCurrent returns an empty view.
func NewCurrent(r Remover) *Current {
	return &Current{remover: r, alive: map[uint64]*OpenEpoch{}}
}

// Acquire returns the current view, to be given back with Release.
func (c *Current) Acquire() (*View, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.view == nil {
		return nil, ErrClosed
	}
	c.view.refs.Add(1)
	return c.view, nil
}

// Release gives a view back.
func (c *Current) Release(v *View) {
	holders := v.refs.Add(-1)
	invariant.Check(holders >= 0, "only a holder gives a view back")
	if holders > 0 {
		return
	}
	for _, e := range v.Epochs {
		if e.refs.Add(-1) == 0 {
			e.Release()
			c.mu.Lock()
			if c.alive[e.ID] == e.OpenEpoch { // see View.Replace
				delete(c.alive, e.ID)
			}
			c.mu.Unlock()
		}
	}
	for _, g := range v.held() {
		if g.refs.Add(-1) > 0 {
			continue
		}
		c.named.Add(-1)
		if g.Dropped.Load() {
			c.remover.Remove(g.Generation)
		}
	}
}

// Listed returns the current generations, and never waits. The caller holds no view, so it must not read their rows.
func (c *Current) Listed() (samples, windows []*Generation) {
	if v := c.latest.Load(); v != nil {
		return v.Generations, v.Derived
	}
	return nil, nil
}

// Lingering reports whether an older view still names a generation that the current one lacks.
func (c *Current) Lingering() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.view != nil && c.named.Load() > int64(len(c.view.Generations)+len(c.view.Derived)+len(c.view.Months))
}

// WithoutEpochs gives v back, and returns a view of some of its generations alone. A long job
// must not hold epochs: their samples and series would stay in memory until it ends.
func (c *Current) WithoutEpochs(v *View, generations, derived []*Generation) *View {
	stored := &View{Generations: generations, Derived: derived}
	stored.refs.Store(1)
	for _, g := range stored.held() {
		g.refs.Add(1)
	}
	c.Release(v)
	return stored
}

// Swap replaces the current view by a changed copy.
func (c *Current) Swap(change func(*View)) {
	c.mu.Lock()
	old := c.view
	next := &View{}
	if old != nil {
		next.Epochs = slices.Clone(old.Epochs)
		next.Generations, next.Derived = slices.Clone(old.Generations), slices.Clone(old.Derived)
		next.Months = slices.Clone(old.Months)
	}
	change(next)
	next.dropOutdatedMonths()
	next.refs.Store(1)
	for _, e := range next.Epochs {
		e.refs.Add(1)
		c.alive[e.ID] = e.OpenEpoch
	}
	for _, g := range next.held() {
		if g.refs.Add(1) == 1 {
			c.named.Add(1)
		}
	}
	c.view = next
	c.latest.Store(next)
	c.mu.Unlock()
	if old != nil {
		c.Release(old)
	}
}

// Close has nobody get a view any more.
func (c *Current) Close() {
	c.mu.Lock()
	last := c.view
	c.view = nil
	c.latest.Store(nil)
	c.mu.Unlock()
	c.Release(last)
}

// Frozen returns how many epochs wait to be flushed; below 0 means that not even one is open.
func (c *Current) Frozen() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.view == nil {
		return 0
	}
	n := -1 // the open one
	for _, e := range c.view.Epochs {
		if !e.Flushed {
			n++
		}
	}
	return n
}

// FrozenEpochs returns the epochs that wait to be flushed. The caller holds no view, so it must
// not read their samples.
func (c *Current) FrozenEpochs() []*Epoch {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.view == nil || len(c.view.Epochs) == 0 {
		return nil
	}
	closed := c.view.Epochs[:len(c.view.Epochs)-1]
	return slices.DeleteFunc(slices.Clone(closed), func(e *Epoch) bool { return e.Flushed })
}

// OldestEpoch returns the oldest epoch that is in memory, be it for a reader
// with an old view: the series that it names must keep their references.
func (c *Current) OldestEpoch() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	oldest := uint64(math.MaxUint64)
	for id := range c.alive {
		oldest = min(oldest, id)
	}
	return oldest
}

// EpochBytes is what all epochs in memory take, also those that only old views name.
type EpochBytes struct {
	Heap, Pages int64
	Index       int64 // see OpenEpoch.IndexBytes
}

// EpochBytes returns what the epochs take.
func (c *Current) EpochBytes() (sum EpochBytes) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.alive {
		pages := e.PageBytes()
		sum.Pages += pages
		sum.Heap += max(e.Bytes()-pages, 0) // The last reader may be releasing the pages.
		sum.Index += e.IndexBytes.Load()
	}
	return sum
}
