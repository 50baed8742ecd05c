package scrape

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/varve-db/varve/internal/memory"
)

// A scrape is charged for its page and its batch, and a target for its cache. Only growth can fail a scrape:
// new lines, and a page that outgrows its buffer. So a target that repeats its page never fails for memory.
//
//  1. One target takes at most targetPercent of the node's limit.
//  2. A target that has outgrown its usual size needs free memory for its dearest scrape. It says so to the
//     pool, so that the series of its earlier pages make way.
//  3. Its cache may exceed the usual size by freeTimes of what the pinned holders have left.
//  4. The new lines of one scrape may take freeTimes of what those of all running scrapes have left.
//
// By rules 3 and 4 the target that has grown most fails first, and leaves room for the others. But what is left
// can shrink after that target has passed. So growth up to smallPercent has a reserve.
const (
	targetPercent = 50
	// workPercentMin is what running scrapes may take, whatever the series hold.
	workPercentMin               = 10
	smallPercent, reservePercent = 1, 5
	freeTimes                    = 4
	// usualSlack is the part of its usual size by which a target may grow before rule 2 applies.
	usualSlack = 8
	// judgeBytes is how much a scrape grows between two looks at the rules.
	judgeBytes = 64 << 10
)

const holderName = "scrapes"

var errMemory = errors.New("memory limit exceeded")

// room is the memory of all targets.
type room struct {
	pool    *memory.Pool
	caches  *memory.Holder
	running *memory.Account
	fresh   atomic.Int64 // the sum of claim.fresh
	small   atomic.Int64 // the sum of claim.small
}

// claim is the memory of one running scrape.
type claim struct {
	room  *room
	cache *cache
	page  int64 // capacity of its buffer
	held  int64 // of room.running
	fresh int64 // the part of held that is growth
	small int64 // the part of fresh up to smallPercent
	// pending is growth that is not charged yet.
	pending footprint
	failed  bool
}

// hold charges memory that the target's last scrape has needed too.
func (c *claim) hold(n int64) {
	c.held += n
	c.room.running.Add(n)
}

// growPage is called before the page gets a buffer of that capacity.
func (c *claim) growPage(capacity int) error {
	more := int64(capacity) - c.page
	c.page += more
	return c.judge(more)
}

// grow notes a new line. The first growth of a scrape is judged at once.
func (c *claim) grow(by footprint) error {
	c.pending.add(by)
	if c.fresh > 0 && c.pending.kept+c.pending.work < judgeBytes {
		return nil
	}
	by = c.pending
	c.pending = footprint{}
	c.cache.bytes.add(by)
	c.room.caches.Add(by.kept)
	return c.judge(by.work)
}

// judge charges growth, and applies the rules.
func (c *claim) judge(more int64) error {
	c.hold(more)
	c.fresh += more
	allFresh := c.room.fresh.Add(more)
	pool := c.room.pool
	if pool == nil {
		return nil
	}
	smallMax, reserve := pool.Part(smallPercent), pool.Part(reservePercent)
	allSmall := c.room.small.Add(min(c.fresh, smallMax) - c.small)
	c.small = min(c.fresh, smallMax)
	has, usual := c.cache.bytes, c.cache.usual
	work := c.page + has.work
	free := max(pool.Part(memory.PoolPercent-memory.CachesPercent)-pool.SeriesBytes(), pool.Part(workPercentMin))
	outgrown := has.work > usual.work+usual.work/usualSlack
	if outgrown {
		pool.Want(work)
	}
	switch {
	case has.kept+work > pool.Part(targetPercent):
	case outgrown && work > free:
	case has.kept-usual.kept > max(freeTimes*pool.PinnedFree(), min(smallMax, reserve+pool.PinnedFree())):
	case c.fresh > freeTimes*(free-allFresh) && (c.fresh > smallMax || allSmall > reserve):
	default:
		return nil
	}
	c.failed = true
	return fmt.Errorf("%w: the page and its series need more than %d MiB, for which the node has no room in its %d MiB (storage.memory-limit); "+
		"let the target expose fewer series, or give the node more memory", errMemory, (has.kept+work)>>20, pool.Limit()>>20)
}

// end gives back the memory of the page and the batch.
func (c *claim) end() {
	c.room.running.Give(c.held)
	c.room.fresh.Add(-c.fresh)
	c.room.small.Add(-c.small)
	*c = claim{room: c.room, cache: c.cache}
}
