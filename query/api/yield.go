package api

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/varve-db/varve/internal/sleep"
)

// obstructedSecondsMax is for how long a stream may keep writes waiting.
const obstructedSecondsMax = 30

var errObstructs = errors.New("the response has held memory that writes need for 30s (storage.memory-limit): " +
	"read it faster, or ask for less at a time")

// goesOnYielding is goesOn for a stream that holds a querier, and so series and samples in memory.
// The stream ends with an error once writes have waited too long for that memory.
func (c *call) goesOnYielding(ctx context.Context) func() error {
	if c.api.deps.Obstructs == nil {
		return c.goesOn(ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	conn, obstructs := c.http.Conn(), c.api.deps.Obstructs()
	var watching sync.WaitGroup
	watching.Go(func() { c.api.yieldToWrites(ctx, conn, obstructs, cancel) })
	c.atEnd(func() {
		cancel(nil)
		watching.Wait()
	})
	goesOn := c.goesOn(ctx)
	return func() error {
		err := goesOn() // first: the deadline that it sets may replace that of yieldToWrites
		if errors.Is(context.Cause(ctx), errObstructs) {
			return errObstructs
		}
		return err
	}
}

// yieldToWrites watches a stream until ctx ends, or ends the stream.
func (a *API) yieldToWrites(ctx context.Context, conn net.Conn, obstructs func() bool, cancel context.CancelCauseFunc) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for seconds := 0; seconds < obstructedSecondsMax; {
		if !sleep.On(ctx, tick.C) {
			return
		}
		seconds++
		if !obstructs() {
			seconds = 0
		}
	}
	a.options.Logger.Warn("slow response ended", "client", conn.RemoteAddr().String(), "err", errObstructs)
	cancel(errObstructs)
	_ = conn.SetWriteDeadline(time.Now()) // It ends a stalled write, and fails only on a closed connection.
}
