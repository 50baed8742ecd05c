// Package sleep waits for a duration or for the end of a context, whichever comes first.
package sleep

import (
	"context"
	"time"
)

// For waits for d or until ctx ends. It reports whether ctx is still active.
func For(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// Until returns a context that also ends, with cause, when done is closed.
func Until(ctx context.Context, done <-chan struct{}, cause error) (context.Context, func()) {
	ctx, end := context.WithCancelCause(ctx)
	go func() {
		select {
		case <-done:
			end(cause)
		case <-ctx.Done():
		}
	}()
	return ctx, func() { end(nil) }
}
