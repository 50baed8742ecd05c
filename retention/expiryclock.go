package retention

import (
	"sync"
	"time"
)

// ExpiryClock is the time by which keys and documents expire. It goes on from the time that retention
// believed last, so a wall clock that jumps ahead removes nothing.
type ExpiryClock struct {
	Believed func() time.Time // It changes only with a step of retention.

	mu         sync.Mutex
	last, seen time.Time // what Believed returned, and since when
}

// Now may be called from several goroutines.
func (c *ExpiryClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	believed := c.Believed()
	if !believed.Equal(c.last) || c.seen.IsZero() {
		c.last = believed
		c.seen = time.Now()
	}
	return c.last.Add(time.Since(c.seen))
}
