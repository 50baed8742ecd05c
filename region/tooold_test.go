package region

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/call"
)

func TestARegionOfATooOldReleaseOnlyPausesTheLink(t *testing.T) {
	withRig(t, func(r *rig) {
		eu, us := r.pair()
		// Up to 0.8.0 a pong names no features, and the releases differ in how they refuse an unknown route.
		restart := func(process uint64, refusal error) {
			us.Handle(routeUnknown, Route{Open: true, Serve: func(context.Context, *Call) error { return refusal }})
			us.Handle(routePing, Route{Open: true, Serve: func(_ context.Context, c *Call) error {
				return c.ReplyJSON(pong{ID: us.ID(), Processes: []uint64{process, us.o.Process}, Level: 1, LevelMin: 1, Time: time.Now()})
			}})
			time.Sleep(3 * time.Second)
		}
		restart(50, errors.Join(ErrUnavailable, errors.New(`us does not serve "release"`)))
		r.wants(eu, "us", "write", ErrUnreachable, "to 0.6.0 first")
		r.wants(us, "eu", "pull", ErrUnreachable, "to 0.6.0 first")
		if p := eu.Status().Peers[0]; p.State == StateUp || !strings.Contains(p.LastError, "one release at a time") {
			t.Errorf("the status says %+v", p)
		}

		restart(60, call.Unserved(ErrUnavailable, "us", routeUnknown))
		r.wants(eu, "us", "write", nil, "2 true x")
		r.wants(us, "eu", "write", nil, "1 true x")
	})
}
