package forward

import (
	"context"
	"maps"
	"math"
	"sync"
	"time"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/wal"
)

const (
	// newFor is how long the log is kept whole for a destination that has no row yet.
	newFor = 10 * time.Minute
	// On a full disk the queues that are stalledAfter behind give up an epoch each shedEvery.
	stalledAfter = time.Minute
	shedEvery    = 5 * time.Second
	// A queue may stay above its bound for sparedFor after a start, and after each new low.
	sparedFor = time.Minute
	// The log gives up whole epochs. So the open one ends when it has a cutShare-th of the bound of a queue
	// that is behind, at most each cutEvery.
	cutShare = 4
	cutEvery = 10 * time.Second
)

// The causes of gaps.
const (
	causeBound    = "the queue reached forward.max-queue-bytes"
	causeDisk     = "the disk reached its reserve"
	causeDropped  = "the log was dropped: the queue or the disk was full, or the store was repaired, or moved into or out of a cluster"
	causeRestored = "the store was restored, reset or repaired"
	causeLate     = "sending began over ten minutes after the destination was configured"
	causeRow      = "the stored state of the destination was damaged"
	causeRemoved  = "the destination was removed from the configuration"
	causeDamage   = "records of the log are damaged"
	causeSeveral  = "several gaps lie in this time"
	causeHistory  = "they were imported, and their timestamps lie before the destination was first configured"
	causeBacklog  = "their timestamps lie over two hours before the destination was first configured"
	causeAge      = "they grew older than sample_age_limit"
	causeRepeat   = "the destination refused a repeated request, and did not show that it has them"

	causeInferred  = "a response was lost, and the destination has later samples"
	causeUnelected = "the destination responded 202 to both replicas of an HA pair, and confirmed neither"
)

// holding is what this node has given up of the queues.
type holding struct {
	mu     sync.Mutex
	floors map[string]floor // by destination; replaced, never changed
	shed   int64            // when the disk last took an epoch
	trends map[string]trend // by destination; replaced, never changed
	cut    int64            // when an epoch was last ended; only watch uses it
}

// trend says whether a destination drains its queue.
type trend struct {
	spared bool   // The bound does not apply.
	bytes  uint64 // the lowest size while it is spared, and else the last one
	at     int64  // when it had that size
	cursor wal.Place
	gap    Gap // the last one that has shortened the queue
}

// next returns the trend after a look at a queue. One that shrinks by a gap is not drained.
func (t trend) next(r row, bytes, bound uint64, now int64) trend {
	n := trend{bytes: bytes, at: now, cursor: r.Cursor}
	for _, g := range r.Gaps {
		if g.Samples == 0 && g.Cause != causeSeveral {
			n.gap = g
		}
	}
	switch {
	case t.at == 0, bytes > bound && bytes < t.bytes && n.cursor != t.cursor && (n.gap == t.gap || n.gap == Gap{}):
		n.spared = true
	case t.spared && now-t.at < sparedFor.Milliseconds():
		return t
	}
	return n
}

// tend notes the trends of the queues, and keeps their epochs small enough to go one by one.
func (f *Forwarder) tend(ctx context.Context, bound uint64) {
	h := &f.holding
	now := f.now()
	trends := map[string]trend{}
	cut := false
	for name, r := range f.queues() {
		bytes := f.log.Bytes(r.Cursor)
		trends[name] = h.trends[name].next(r, bytes, bound, f.steady()) // No other goroutine writes them.
		cut = cut || bytes > bound/cutShare && apart(now, r.Time) >= backlogAfter
	}
	h.mu.Lock()
	h.trends = trends
	h.mu.Unlock()
	due := cut && apart(now, h.cut) >= cutEvery
	if !due || !f.options.Group.View().Here {
		return
	}
	if openEpoch := f.log.Bytes(wal.Place{Epoch: f.log.End().Epoch}); openEpoch <= bound/cutShare {
		return
	}
	if err := f.options.EndEpoch(ctx); err != nil && ctx.Err() == nil {
		f.options.Log.Warn("the epoch was not ended, so the queue of forwarding may exceed its bound", "error", err)
	}
	h.cut = f.now()
}

// floor is the oldest epoch that this node keeps for a destination, and why it keeps no older one.
type floor struct {
	epoch uint64
	cause string
}

// Hold returns the oldest epoch that the log has to keep, or math.MaxUint64. Every node derives it from
// its own rows, under its own bound. Calls do not overlap.
func (f *Forwarder) Hold() uint64 {
	settings, _, _ := f.current()
	queues := f.queues()
	if len(queues) == 0 {
		return math.MaxUint64
	}
	h := &f.holding
	h.mu.Lock()
	before := h.floors
	trends := h.trends
	h.mu.Unlock()
	full := f.rows.Disk().Room() != kv.Plenty
	floors := map[string]floor{}
	lowest := uint64(math.MaxUint64)
	for name, r := range queues {
		from := r.Cursor
		low := floor{epoch: from.Epoch}
		bound := settings.QueueBytesMax
		if t, seen := trends[name]; t.spared || !seen {
			bound = math.MaxUint64
		}
		// A floor saves the search for it, and keeps its cause. It ends if the destination recovers in time.
		if old := before[name]; old.epoch > from.Epoch &&
			(!f.log.Has(from.Epoch) || f.log.Bytes(from) > bound || full && old.cause == causeDisk) {
			low = old
			from = wal.Place{Epoch: low.epoch}
		}
		for f.log.Bytes(from) > bound && f.raise(&low, causeBound) {
			from = wal.Place{Epoch: low.epoch}
		}
		floors[name] = low
		lowest = min(lowest, low.epoch)
	}
	if now := f.now(); full && apart(now, h.shed) >= shedEvery {
		h.shed = now
		for name, low := range floors {
			if low.epoch == lowest && now-queues[name].Time >= stalledAfter.Milliseconds() && f.raise(&low, causeDisk) {
				floors[name] = low
			}
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.floors = floors
	lowest = math.MaxUint64
	for _, low := range floors {
		lowest = min(lowest, low.epoch)
	}
	return lowest
}

// queues returns the rows that hold the log. A destination that is new, or whose row cannot be used,
// begins with the oldest epoch. So do those that cannot be told because the rows are unreadable.
func (f *Forwarder) queues() map[string]row {
	_, destinations, _ := f.current()
	all, err := readRows(f.rows)
	maps.DeleteFunc(all, func(_ string, r row) bool { return r.Ended })
	if all == nil && len(destinations) > 0 {
		all = map[string]row{}
	}
	for name, d := range destinations {
		if _, stored := all[name]; !stored && (err != nil || f.age(d.since) < newFor) {
			all[name] = row{Time: d.since}
		}
	}
	return all
}

// raise gives up one epoch, and reports whether there was one to give up.
func (f *Forwarder) raise(low *floor, cause string) bool {
	next, err := f.log.Next(low.epoch)
	if err != nil {
		f.options.Log.Error("the log cannot be shortened for the queue of forwarding", "epoch", low.epoch, "error", err)
	}
	if err != nil || next <= low.epoch {
		return false
	}
	*low = floor{next, cause}
	return true
}

// causeOfGap says why the log lacks the epoch of a destination's cursor.
func (f *Forwarder) causeOfGap(name string, epoch uint64) string {
	f.holding.mu.Lock()
	defer f.holding.mu.Unlock()
	if low := f.holding.floors[name]; low.epoch > epoch && low.cause != "" {
		return low.cause
	}
	return causeDropped
}
