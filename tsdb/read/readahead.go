package read

import (
	"sync"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

const (
	// aheadWorkersMax is how many generations all queries together read ahead at a time.
	aheadWorkersMax = 16
	// aheadGenerationsMin is from how many cold generations on that pays.
	aheadGenerationsMin = 8
	// aheadBytes is about what a worker holds, besides half a byte for each series of a generation.
	aheadBytes = 1 << 20
)

// readAhead fills the caches with what few series have in the sealed generations from one on. Each day
// takes several reads that depend on each other, so the days wait for the disk side by side.
//
// It changes no answer. It stops at an error or a large selection, which the listing then meets itself.
// No request is charged: the workers of a node hold about Storage.ListBytesMax at most.
func (b *selectionBuilder) readAhead(from int, within span, ms []*labels.Matcher, text string) {
	var cold []int
	var largest uint32
	for i := from; i < len(b.q.readers); i++ {
		if r := &b.q.readers[i]; r.Sealed() && r.overlaps(within.min, within.max) && r.Selected(text) == nil {
			cold = append(cold, i)
			largest = max(largest, r.Series())
		}
	}
	if len(cold) < aheadGenerationsMin {
		return
	}
	ahead := &readingAhead{
		builder: selectionBuilder{q: b.q, ctx: b.ctx, last: b.last, want: b.want}, cold: cold, within: within, text: text,
	}
	s, workers := b.q.storage, int64(min(aheadWorkersMax, len(cold)))
	if s.ListBytesMax > 0 {
		workers = min(workers, s.ListBytesMax/(aheadBytes+int64(largest)/2))
	}
	var group sync.WaitGroup
	for range workers {
		prepared := index.PrepareUntil(b.ctx.Err, ms)
		group.Go(func() {
			defer s.aheadWorkers.Add(-1)
			if s.aheadWorkers.Add(1) <= workers {
				ahead.work(prepared)
			}
		})
	}
	group.Wait()
	if failure := ahead.panicked.Load(); failure != nil {
		panic(*failure) // Only the request's goroutine is guarded.
	}
}

// readingAhead is what the workers of readAhead share.
type readingAhead struct {
	builder selectionBuilder // empty; each generation gets a copy
	cold    []int            // readers of the querier
	within  span
	text    string

	taken    atomic.Int64 // of cold
	panicked atomic.Pointer[any]
}

func (a *readingAhead) work(ms []index.Matcher) {
	defer func() {
		a.taken.Store(int64(len(a.cold))) // When one worker stops, all do.
		if failure := recover(); failure != nil {
			a.panicked.Store(&failure)
		}
	}()
	for a.builder.ctx.Err() == nil {
		if at := int(a.taken.Add(1)) - 1; at >= len(a.cold) || !a.read(a.cold[at], ms) {
			return
		}
	}
}

// read keeps the selection and the cells of one generation, and reports whether it could.
func (a *readingAhead) read(reader int, ms []index.Matcher) bool {
	b := a.builder
	b.memory = new(series.Lease)
	b.bytesMax = aheadBytes / 4
	r := &b.q.readers[reader]
	ordinals, pending, ok := r.MatchFew(ms)
	if !ok {
		return false
	}
	list, err := b.listStored(reader, ordinals, pending)
	if err != nil || len(list.Ordinals) > fewSeries {
		return false
	}
	kept := r.Keep(a.text, list, b.last)
	if b.want.labelsOnly || r.held.ID.Resolution != block.Raw || len(kept.Ordinals) == 0 {
		return true
	}
	return r.KeepCells(kept.Ordinals, a.within.min, a.within.max, b.q.storage.Times, len(a.cold)) == nil
}
