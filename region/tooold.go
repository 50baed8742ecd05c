package region

import (
	"context"
	"errors"
	"fmt"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/internal/feature"
)

// A region is a Varve server or cluster that exchanges samples and keys with other regions, its peers. It pings each
// peer regularly (peer.go), and the reply is a pong. This file tells from the pong whether the peer's release is too
// old to work with this one.

// errTooOld is the result of a ping if the peer's release is too old. The exchange with that peer then pauses as in an
// outage, so both regions keep the data that they have queued.
var errTooOld = fmt.Errorf("%w: regions take one release at a time, and the link is paused. "+
	"Upgrade the region that runs a release before %[2]s to %[2]s first", ErrForbidden, feature.OldestRelease)

// routeUnknown names a kind of request that no release serves. checkRelease sends it to see how the peer refuses it.
const routeUnknown = "release"

// checkRelease returns errTooOld if the node that has answered a ping is too old. c is the result of that ping, and
// last is the result of the ping before, or nil. c.Features is a version number that rises with the releases.
func (p *peer) checkRelease(ctx context.Context, c, last *contact) error {
	switch {
	case c.Features >= feature.Oldest.Level():
		return nil
	case c.Features > 0:
		return errTooOld
	// The same process has passed this check at the last ping.
	case last != nil && last.err == nil && last.process() == c.process():
		return nil
	}
	// Releases up to 0.8.0 send no Features, so their behaviour has to tell them apart. From 0.6.0 on, a peer answers
	// an unknown request with "not served". An older peer only answers "unavailable".
	_, err := p.pinger.Node(ctx, 0, c.address, call.Request{Method: method, Body: p.encode(Request{Route: routeUnknown})})
	switch {
	case call.IsUnserved(err):
		return nil
	case errors.Is(err, ErrUnavailable):
		return errTooOld
	}
	return err
}

// process returns the ID of the process that sent the pong, or 0 if the pong has none. A restart changes the ID.
func (p *pong) process() uint64 {
	if len(p.Processes) == 0 {
		return 0
	}
	return p.Processes[0]
}
