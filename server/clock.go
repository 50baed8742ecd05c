package server

import (
	"time"

	"github.com/varve-db/varve/cluster/clock"
	"github.com/varve-db/varve/server/config"
)

// withClock gives all parts of a member the clock that its shard corrects. A single node keeps the machine's.
func (o Options) withClock(c config.Cluster) Options {
	if c.On() {
		o.clock = clock.New(o.Now)
		o.Now = o.clock.Now
	}
	return o
}

// notAhead bounds the time that retention believes by a member's clock. Retention reads that clock once a minute,
// and keys must not expire by a reading from before a correction.
func (o *Options) notAhead(believed func() time.Time) func() time.Time {
	if o.clock == nil {
		return believed
	}
	return func() time.Time {
		at := believed()
		if now := o.Now().Round(0); at.After(now) {
			return now
		}
		return at
	}
}
