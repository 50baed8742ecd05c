package region

import (
	"context"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster"
)

func TestASlowPingIsNoWrongClock(t *testing.T) {
	withRig(t, func(r *rig) {
		eu, us := r.pair()
		for _, step := range []struct {
			name         string
			delay, ahead time.Duration
		}{
			{"the clock jumps", 0, time.Second / 2},
			{"retransmissions delay one direction", 2500 * time.Millisecond, time.Second / 2},
			{"the clock drifts", 0, 510 * time.Millisecond},
		} {
			us.Handle(routePing, Route{Runs: Anywhere, Open: true, Serve: func(_ context.Context, c *Call) error {
				time.Sleep(step.delay)
				return c.ReplyJSON(pong{Level: level, LevelMin: levelMin, Features: cluster.Level, Time: time.Now().Add(step.ahead)})
			}})
			time.Sleep(7 * time.Second)
			got := eu.Status().Peers[0]
			if got.RTTSeconds != (step.delay+2*oneWay).Seconds() || got.ClockOffsetSeconds != step.ahead.Seconds() {
				t.Errorf("%s: the peer is %+v", step.name, got)
			}
		}
	})
}

func TestASlowPingShowsAJumpOfTheClock(t *testing.T) {
	before := clockEstimate{margin: oneWay}
	for _, jump := range []time.Duration{2 * time.Second, -time.Hour} {
		if got := before.refine(jump, time.Second); got.offset != jump {
			t.Errorf("after a jump of %v the estimate is %+v", jump, got)
		}
	}
}
