package server

import (
	"context"
	"math"
	"runtime/debug"
	figures "runtime/metrics"
	"time"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/tsdb"
)

// pace keeps garbage in proportion to what the collector has to look through to
// find it. Most of the heap are samples, labels, memtables and cached blocks, in
// which it has nothing to follow; by itself it would let as much garbage gather
// beside them before it runs.
type pace struct {
	cores    int
	keyReads func() int64 // how many keys on disk were looked up so far
	// queryRoom returns what may gather on top for the sake of wide queries.
	queryRoom func() uint64
}

const (
	paceEvery = time.Second
	// paceRoom is what may gather for each core, however little there is to look
	// through: a collection takes some time by itself.
	paceRoom = 8 << 20
	// paceChange is by which part a new pace differs at least: taking one over stops
	// the world for a moment.
	paceChange = 8
	// paceFloor is which part of the live heap may always gather. A seal beside a large index
	// would otherwise spend half of its time in collections.
	paceFloor = 10
	// A lookup of a key on disk leaves about keyReadBytes of garbage, mostly a block that Pebble allocates.
	// That of one paceEvery may gather on top, up to keyRoomMax. A node without keys needs no such room.
	keyReadBytes = 16 << 10
	keyRoomMax   = 64 << 20
	// A wide query leaves its labels and tables as garbage, and each collection slows all queries that run.
	// So a part in queryRoomShare of the memory may gather on top, until queryRoomFor after the last such query.
	queryRoomShare = 8
	queryRoomFor   = 10 * time.Second
)

func (b *base) runPace(ctx context.Context, engine *query.Engine) error {
	if b.node.options.KeepPace {
		return nil
	}
	queryRoom := func() uint64 {
		if !engine.WideWithin(queryRoomFor) {
			return 0
		}
		return b.node.resources.Memory / queryRoomShare
	}
	return pace{b.node.resources.Cores, b.store.KeyReads, queryRoom}.run(ctx)
}

// heapLimitJob keeps the collector's limit up to date, unless the user has set it.
func (n *Node) heapLimitJob(engine *query.Engine) part.Job {
	pages := n.resources.Pool.Holder(tsdb.PagesHolder)
	return part.Job{Name: "heap limit", Run: func(ctx context.Context) error {
		if !n.options.KeepMemoryLimit {
			n.resources.FollowHeap(ctx, func() int64 { return pages.Bytes() + engine.OffHeapBytes() })
		}
		return nil
	}}
}

// run sets the pace until ctx ends, and then what it found. A user who turned the
// collector off by GOGC keeps it off.
func (p pace) run(ctx context.Context) error {
	sample := []figures.Sample{{Name: "/gc/gogc:percent"}, {Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
	figures.Read(sample)
	full := sample[0].Value.Uint64()
	if full > math.MaxInt32 {
		return nil
	}
	defer debug.SetGCPercent(int(full))
	ticker := time.NewTicker(paceEvery)
	defer ticker.Stop()
	reads := p.keyReads()
	for now := full; ; {
		figures.Read(sample)
		newReads := p.keyReads() - reads
		reads += newReads
		next := p.percent(full, sample[1].Value.Uint64(), sample[2].Value.Uint64(), uint64(newReads), p.queryRoom())
		if max(next, now)-min(next, now) > now/paceChange {
			debug.SetGCPercent(int(next))
			now = next
		}
		if !sleep.On(ctx, ticker.C) {
			return nil
		}
	}
}

// percent returns the GOGC at which as much garbage gathers beside live bytes as at
// full beside those of them in which there is something to follow.
func (p pace) percent(full, live, followed, keyReads, queryRoom uint64) uint64 {
	if live == 0 {
		return full
	}
	followed = max(min(followed, live), uint64(p.cores)*paceRoom, live/paceFloor)
	followed += min(keyReads*keyReadBytes, keyRoomMax) + queryRoom
	return min(max(uint64(float64(full)*float64(followed)/float64(live)), 1), full)
}
