package clock

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/internal/sleep"
)

const (
	// SkewMax is how far a machine's clock may be from the majority's, and how far it may jump, without a correction.
	SkewMax = 10 * time.Second
	// agreeMax is how far apart two clocks may be and still agree. A correction ends only there, so that
	// a clock near SkewMax does not go back and forth.
	agreeMax = SkewMax / 2
)

// Clock is the time by which a member works.
type Clock struct {
	machine func() time.Time
	jumped  chan struct{} // wakes Run
	decided atomic.Bool   // A comparison has found a majority.
	lonely  atomic.Bool   // None has, and a node was silent in the last one.

	mu     sync.Mutex             // held to replace anchor
	anchor atomic.Pointer[anchor] // nil: the machine's time counts, whatever it does
}

// reading is what a wall clock showed at one moment.
type reading struct {
	wall time.Time // without a monotonic reading
	at   time.Time // by this process's monotonic clock
}

// aheadOf returns how far r's clock is ahead of the other one.
func (r reading) aheadOf(other reading) time.Duration {
	return r.wall.Sub(other.wall.Add(r.at.Sub(other.at)))
}

// anchor is the last reading of the right time.
type anchor struct {
	reading
	corrects bool // The machine's clock showed another time then.
}

// tolerance returns how far the machine's clock may be off and still count.
func (a *anchor) tolerance() time.Duration {
	if a.corrects {
		return agreeMax
	}
	return SkewMax
}

// skew returns how far a reading of the machine's clock is ahead, or 0 if that is tolerated.
func (a *anchor) skew(machine reading) time.Duration {
	if ahead := machine.aheadOf(a.reading); ahead.Abs() > a.tolerance() {
		return ahead
	}
	return 0
}

// New returns a Clock that shows the machine's time until Compare or Run is called.
func New(machine func() time.Time) *Clock {
	return &Clock{machine: machine, jumped: make(chan struct{}, 1)}
}

// Now returns the time.
func (c *Clock) Now() time.Time {
	a := c.anchor.Load()
	now := c.machine()
	if a == nil {
		return now
	}
	right := a.wall.Add(time.Since(a.at))
	behind := right.Sub(now)
	if behind.Abs() <= a.tolerance() {
		return now
	}
	if !a.corrects {
		sleep.Wake(c.jumped)
	}
	return Step(now, behind)
}

// Machine returns the time of the machine's clock for another node. That node may have just started, so a
// Clock that lacks answers asks again now. A second later this node may lead.
func (c *Clock) Machine() time.Time {
	if c.lonely.Load() {
		sleep.Wake(c.jumped)
	}
	return c.machine()
}

// Skew returns how far the machine's clock is ahead of Now. It is 0 for a jump that Run has yet to compare.
func (c *Clock) Skew() time.Duration {
	if a := c.anchor.Load(); a != nil && a.corrects {
		return a.skew(c.read())
	}
	return 0
}

// read reads the machine's clock. It tries again after a pause of the process, which would look like a jump.
func (c *Clock) read() (r reading) {
	const triesMax, pauseMax = 5, time.Millisecond
	for range triesMax {
		r = reading{at: time.Now(), wall: c.machine().Round(0)}
		if time.Since(r.at) <= pauseMax {
			break
		}
	}
	return r
}

// renew moves the anchor to the machine's time, so that small steps do not add up to a jump.
// If the machine's clock is off, it leaves the anchor and returns false.
func (c *Clock) renew() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	machine := c.read()
	if a := c.anchor.Load(); a != nil && a.skew(machine) != 0 {
		return false
	}
	c.anchor.Store(&anchor{reading: machine})
	return true
}

// release lets the machine's time count.
func (c *Clock) release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.anchor.Store(nil)
}
