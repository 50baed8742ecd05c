package memory

import "context"

// RoomWaiter is a write that holds memory which other writes need too.
type RoomWaiter interface {
	// BeginWait reports whether the write may wait. If so, end must be called.
	BeginWait() (end func(), ok bool)
}

// RoomWaiterKey is the key under which the context of a write has its RoomWaiter.
type RoomWaiterKey struct{}

// BeginWait is called before a write waits for room for its series. It reports false if waiting writes hold
// too much memory already, and the write has to fail at once. Otherwise end must be called after the wait.
func BeginWait(ctx context.Context) (end func(), ok bool) {
	if w, has := ctx.Value(RoomWaiterKey{}).(RoomWaiter); has {
		return w.BeginWait()
	}
	return func() {}, true
}
