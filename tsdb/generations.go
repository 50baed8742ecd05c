package tsdb

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// openWindowsMax bounds the windows whose generations later flushes may add to. Each takes four
// bytes a series, however many tenants there are. Beyond it the window used longest ago is
// closed, and later data for it begins other generations.
const openWindowsMax = 8

// openGenerations are the generations to which the flusher may still add.
type openGenerations struct {
	next    uint32 // number of the next generation
	list    []*openGeneration
	windows map[int64]*openWindow // by start; each has a generation in list
	uses    uint64                // calls of get
}

// openWindow has the ordinals of all tenants in one window. A series belongs to one tenant, so
// one entry is enough for it.
type openWindow struct {
	start   int64
	lastUse uint64
	tenants map[series.TenantID]*openGeneration
	entries map[int]*[index.PageRefs]uint32 // by ref: its generation's base, plus its ordinal, plus 1
	// bases has the highest entry of each tenant's closed generations. The next generation counts on
	// from there, so closing one clears no entries.
	bases map[series.TenantID]uint32
}

// openGeneration is a generation with the ordinals of its series.
type openGeneration struct {
	block.Generation
	partition view.Partition
	window    *openWindow
	base      uint32 // entries up to it are void
	used      uint32 // ordinals given out
}

// get returns the open generation of p, beginning one if there is none, and
// makes its window the one used last.
func (o *openGenerations) get(p view.Partition) *openGeneration {
	w := o.window(p.Start)
	o.uses++
	w.lastUse = o.uses
	if g := w.tenants[p.Tenant]; g != nil {
		return g
	}
	g := &openGeneration{
		partition: p, window: w, base: w.bases[p.Tenant],
		Generation: block.Generation{ID: block.ID{Tenant: p.Tenant, Resolution: block.Raw, Start: p.Start, Generation: o.next}},
	}
	o.next++
	o.list = append(o.list, g)
	w.tenants[p.Tenant] = g
	return g
}

func (o *openGenerations) window(start int64) *openWindow {
	if o.windows == nil {
		o.windows = map[int64]*openWindow{}
	}
	if o.windows[start] == nil {
		o.windows[start] = &openWindow{
			start: start, tenants: map[series.TenantID]*openGeneration{},
			entries: map[int]*[index.PageRefs]uint32{}, bases: map[series.TenantID]uint32{},
		}
	}
	return o.windows[start]
}

// trim closes windows beyond the limit, first those before present: an import must not close
// the generations of live series.
func (o *openGenerations) trim(present int64) {
	rank := func(w *openWindow) uint64 {
		if w.start >= present {
			return o.uses + w.lastUse
		}
		return w.lastUse
	}
	all := slices.SortedFunc(maps.Values(o.windows), func(a, b *openWindow) int { return cmp.Compare(rank(b), rank(a)) })
	kept := all[:min(len(all), openWindowsMax)]
	o.close(func(g *openGeneration) bool { return !slices.Contains(kept, g.window) })
}

// close forgets the open generations for which gone returns true.
func (o *openGenerations) close(gone func(*openGeneration) bool) {
	for _, g := range o.list {
		if !gone(g) {
			continue
		}
		w := g.window
		w.bases[g.ID.Tenant] = g.base + g.used
		delete(w.tenants, g.ID.Tenant)
		if g.base+g.used > math.MaxInt32 { // the entries of the next generation could overflow
			clear(w.tenants)
		}
		if len(w.tenants) == 0 {
			delete(o.windows, w.start)
		}
	}
	o.list = slices.DeleteFunc(o.list, (*openGeneration).closed)
}

// forget drops the ordinals of references that will be handed out again.
func (o *openGenerations) forget(refs []index.Ref) {
	for _, w := range o.windows {
		for _, ref := range refs {
			if page := w.entries[int(ref/index.PageRefs)]; page != nil {
				page[ref%index.PageRefs] = 0
			}
		}
	}
}

func (g *openGeneration) closed() bool { return g.window.tenants[g.ID.Tenant] != g }

// ordinal returns the ordinal of ref, if it has one.
func (g *openGeneration) ordinal(ref index.Ref) (uint32, bool) {
	page := g.window.entries[int(ref/index.PageRefs)]
	if page == nil || page[ref%index.PageRefs] <= g.base {
		return 0, false
	}
	return page[ref%index.PageRefs] - g.base - 1, true
}

// assign gives refs the next ordinals. A closed generation gets no later flush, so it keeps none.
func (g *openGeneration) assign(refs []index.Ref) {
	if g.closed() {
		return
	}
	for _, ref := range refs {
		number := int(ref / index.PageRefs)
		page := g.window.entries[number]
		if page == nil {
			page = new([index.PageRefs]uint32)
			g.window.entries[number] = page
		}
		g.used++
		page[ref%index.PageRefs] = g.base + g.used
	}
}

// nextFlush returns the number of the generation's next flush.
func (g *openGeneration) nextFlush() uint32 {
	if n := len(g.Flushes); n > 0 {
		return g.Flushes[n-1].Flush + 1
	}
	return 0
}
