package call

import (
	"context"
	"errors"
	"time"

	"github.com/varve-db/varve/internal/sleep"
)

// followInterval lies between two tries under the same map. A shard also refuses while it catches up with
// that map, and while keys are frozen for a move that may be called off.
const followInterval = 20 * time.Millisecond

// Maps tells when the map of shards changes. directory.Directory implements it.
type Maps interface {
	Changed() <-chan struct{}
}

// Follow calls try again while it returns ErrOtherMap, at once if the map has changed. After wait, or when
// ctx ends, it returns the last error. Each try has to route by the newest map. A single node has no maps.
func Follow(ctx context.Context, maps Maps, wait time.Duration, try func() error) error {
	for until := time.Now().Add(wait); ; {
		var changed <-chan struct{}
		if maps != nil {
			changed = maps.Changed()
		}
		err := try()
		if !errors.Is(err, ErrOtherMap) || time.Now().After(until) {
			return err
		}
		if !sleep.OnFor(ctx, changed, followInterval) {
			return err
		}
	}
}
