package view

import (
	"cmp"
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/internal/invariant"
	"github.com/varve-db/varve/tsdb/block"
)

// View is what can be read at a moment. It is immutable; readers hold it while
// they read, and what it names is released when no view names it any more.
type View struct {
	refs        atomic.Int64
	Epochs      []*Epoch      // ascending; the last is open
	Generations []*Generation // of samples, in key order
	Derived     []*Generation // of windows, in key order
	Months      []Month       // copies of both kinds, by tenant
}

// list returns the generations among which id is.
func (v *View) list(id block.ID) *[]*Generation {
	if id.Resolution != block.Raw {
		return &v.Derived
	}
	return &v.Generations
}

// All returns the generations of samples and those of windows.
func (v *View) All() []*Generation { return slices.Concat(v.Generations, v.Derived) }

// Partitions yields the generations of samples, partition by partition, in the view's memory.
func (v *View) Partitions() iter.Seq[[]*Generation] {
	return func(yield func([]*Generation) bool) {
		for rest := v.Generations; len(rest) > 0; {
			n := 1
			for n < len(rest) && rest[n].Partition() == rest[0].Partition() {
				n++
			}
			if !yield(rest[:n:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

// Epoch is an epoch with the number of views that name it.
type Epoch struct {
	*OpenEpoch
	refs *atomic.Int64 // shared by the versions of one epoch
	// Flushed: its samples are in partitions too; it is kept because queries
	// for the present mostly want it.
	Flushed bool
}

// Generation is a generation with the number of views that name it.
type Generation struct {
	block.Generation
	refs *atomic.Int64 // shared by the versions of one generation
	// Dropped is set when the generation leaves the views for good.
	Dropped *atomic.Bool
	// What this process has added to a generation that is not sealed, and when it
	// did so last: data time, summed over the flushes.
	Gathered time.Duration
	Flushed  time.Time
	// RowsRead counts the flushed rows that queries have read.
	RowsRead *atomic.Uint64
	// Early marks the result of an early seal. The next regular seal takes it in.
	Early bool
	// Fast marks the result of a fast seal of this process. The last seal makes it smaller.
	Fast bool

	awaitsMerge atomic.Bool                  // see Day.AwaitMerge
	digest      atomic.Pointer[mergedDigest] // see KeepMergedDigest
}

// Partition returns what the generation is of.
func (g *Generation) Partition() Partition { return Partition{g.ID.Tenant, g.ID.Start} }

// End returns the end of the generation's window.
func (g *Generation) End() int64 { return EndOf(g.Generation) }

// StartOf returns the start of the partition that t lies in; width is that of partitions.
func StartOf(t, width int64) int64 {
	start := t - t%width
	if start > t {
		start -= width
	}
	return start
}

// EndOf returns the end of the generation's window.
func EndOf(g block.Generation) int64 { return g.ID.Start + g.Flushes[len(g.Flushes)-1].Width }

// InMemory reports whether the view still has the epoch.
func (v *View) InMemory(epoch uint64) bool {
	return slices.ContainsFunc(v.Epochs, func(e *Epoch) bool { return e.ID == epoch })
}

// Open adds an epoch, which later views keep.
func (v *View) Open(e *OpenEpoch) {
	invariant.Check(!v.InMemory(e.ID), "a view lists each epoch once", e.ID)
	v.Epochs = append(v.Epochs, &Epoch{OpenEpoch: e, refs: new(atomic.Int64)})
}

// Replace puts e in the place of the epoch with its number, and returns that one.
func (v *View) Replace(e *OpenEpoch) (old *Epoch) {
	i := slices.IndexFunc(v.Epochs, func(x *Epoch) bool { return x.ID == e.ID })
	old = v.Epochs[i]
	v.Epochs[i] = &Epoch{OpenEpoch: e, refs: new(atomic.Int64)}
	return old
}

// Named reports whether some view names the epoch.
func (e *Epoch) Named() bool { return e.refs.Load() > 0 }

// NoteFlushed marks an epoch as flushed, and lets the one go that was so before.
func (v *View) NoteFlushed(epoch uint64) {
	kept := v.Epochs[:0]
	for _, e := range v.Epochs {
		switch {
		case e.ID == epoch:
			// Reading it from memory spares queries for the present the
			// disk, until the next one has enough.
			kept = append(kept, &Epoch{OpenEpoch: e.OpenEpoch, refs: e.refs, Flushed: true})
		case !e.Flushed:
			kept = append(kept, e)
		}
	}
	v.Epochs = kept
}

// Set puts g in the place of its earlier version, or adds it.
func (v *View) Set(g block.Generation) *Generation {
	list := v.list(g.ID)
	i, found := slices.BinarySearchFunc(*list, g.ID, func(h *Generation, id block.ID) int {
		return cmp.Or(cmp.Compare(h.ID.Tenant, id.Tenant), cmp.Compare(h.ID.Resolution, id.Resolution), cmp.Compare(h.ID.Start, id.Start),
			cmp.Compare(h.ID.Shard, id.Shard), cmp.Compare(h.ID.Generation, id.Generation))
	})
	if found {
		old := (*list)[i]
		(*list)[i] = &Generation{Generation: g, refs: old.refs, Dropped: old.Dropped, Gathered: old.Gathered, Flushed: old.Flushed, RowsRead: old.RowsRead}
		return (*list)[i]
	}
	added := &Generation{Generation: g, refs: new(atomic.Int64), Dropped: new(atomic.Bool), RowsRead: new(atomic.Uint64)}
	*list = slices.Insert(*list, i, added)
	return added
}

// Remove takes those of a partition's generations out of the view that goes names, with the months
// that copy them, and returns them. The flushed epoch goes too: it may hold the same samples.
func (v *View) Remove(p Partition, goes func(*Generation) bool) (removed []*Generation) {
	for _, list := range []*[]*Generation{&v.Generations, &v.Derived} {
		*list = slices.DeleteFunc(*list, func(g *Generation) bool {
			if g.Partition() != p || !goes(g) {
				return false
			}
			removed = append(removed, g)
			return true
		})
	}
	for _, m := range v.Months {
		if slices.ContainsFunc(m.Sources, func(g *Generation) bool { return g.Partition() == p }) {
			m.Dropped.Store(true)
		}
	}
	v.Epochs = slices.DeleteFunc(v.Epochs, func(e *Epoch) bool { return e.Flushed })
	return removed
}

// Named reports whether some view names the generation.
func (g *Generation) Named() bool { return g.refs.Load() > 0 }
