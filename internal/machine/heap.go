package machine

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/varve-db/varve/internal/sleep"
)

const (
	// aimPercent is the part of Resources.Memory at which the collector aims.
	aimPercent = 85
	// ceilingPercent is the part of the limit that the heap and the memory beside it may take. The rest
	// is for the program's own data, and for what is allocated during a collection.
	ceilingPercent = 88
	// garbagePart is which part of the live heap may gather, even above the aim.
	garbagePart = 4
	// The limit is set more often once half of the memory is in use.
	lookSeldom = time.Second
	lookOften  = 100 * time.Millisecond
)

// FollowHeap keeps the collector's soft limit up to date until ctx ends. offHeap returns the
// bytes that the collector cannot see.
func (r Resources) FollowHeap(ctx context.Context, offHeap func() int64) {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	for set := debug.SetMemoryLimit(-1); ; {
		metrics.Read(sample)
		live, beside := int64(sample[0].Value.Uint64()), offHeap()
		// Setting the limit stops the world, so a small change waits.
		if next := r.heapLimit(live, beside); max(next-set, set-next) > set/100 {
			debug.SetMemoryLimit(next)
			set = next
		}
		pause := lookSeldom
		if live+beside > r.Pool.Limit()/2 {
			pause = lookOften
		}
		if !sleep.For(ctx, pause) {
			return
		}
	}
}

// heapLimit returns the collector's limit. Memory is only a hint, so the aim rises with the live heap.
func (r Resources) heapLimit(live, offHeap int64) int64 {
	keys := int64(r.Limit) - r.Pool.Limit() // of memory keyspaces that were first used after the start
	aim := max((int64(r.Memory)-keys)/100*aimPercent, live+live/garbagePart)
	return max(min(aim, r.Pool.Part(ceilingPercent)-offHeap), 0)
}
