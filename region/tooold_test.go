package region

import (
	"context"
	"strings"
	"testing"
	"time"
)

func TestARegionOfATooOldReleaseOnlyPausesTheLink(t *testing.T) {
	withRig(t, func(r *rig) {
		eu, us := r.pair()
		announce := func(features uint32) {
			us.Handle(routePing, Route{Open: true, Serve: func(_ context.Context, c *Call) error {
				return c.ReplyJSON(pong{ID: us.ID(), Processes: []uint64{us.o.Process}, Level: 1, LevelMin: 1, Time: time.Now(), Features: features})
			}})
			time.Sleep(3 * time.Second)
		}
		announce(0) // as releases up to 0.8.0 do
		r.wants(eu, "us", "write", ErrUnreachable, "to 0.9.0 first")
		r.wants(us, "eu", "pull", ErrUnreachable, "to 0.9.0 first")
		if p := eu.Status().Peers[0]; p.State == StateUp || !strings.Contains(p.LastError, "one release at a time") {
			t.Errorf("the status says %+v", p)
		}

		announce(15) // as release 0.9.0 does
		r.wants(eu, "us", "write", nil, "2 true x")
		r.wants(us, "eu", "write", nil, "1 true x")
	})
}
