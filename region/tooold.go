package region

import (
	"context"
	"errors"
	"fmt"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/internal/feature"
)

// errTooOld is the outcome of a ping of a region whose release does not work beside this version. The link then
// pauses as in an outage, so the queues of both regions stay.
var errTooOld = fmt.Errorf("%w: regions take one release at a time, and the link is paused. "+
	"Upgrade the region that runs a release before %[2]s to %[2]s first", ErrForbidden, feature.OldestRelease)

// routeUnknown is a route that no release serves.
const routeUnknown = "release"

// checkRelease returns errTooOld if the node that has answered a ping is too old. Last is the outcome of the ping before.
func (p *peer) checkRelease(ctx context.Context, c, last *contact) error {
	switch {
	case c.Features >= feature.Oldest.Level():
		return nil
	case c.Features > 0:
		return errTooOld
	case last != nil && last.err == nil && last.process() == c.process():
		return nil
	}
	// Up to 0.8.0 a pong has no Features. But only from 0.6.0 on, the refusal of an unknown route has a reason.
	_, err := p.pinger.Node(ctx, 0, c.address, call.Request{Method: method, Body: p.encode(Request{Route: routeUnknown})})
	switch {
	case call.IsUnserved(err):
		return nil
	case errors.Is(err, ErrUnavailable):
		return errTooOld
	}
	return err
}

// process returns the number of the process that has answered.
func (p *pong) process() uint64 {
	if len(p.Processes) == 0 {
		return 0
	}
	return p.Processes[0]
}
