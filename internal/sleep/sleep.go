// Package sleep waits for a duration or a channel, or for the end of a context, whichever comes first.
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

// On waits until c receives or is closed. It reports false if ctx has ended first.
func On[T any](ctx context.Context, c <-chan T) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return false
	}
}

// OnEither is On for the first of two channels. A nil channel never receives.
func OnEither[A, B any](ctx context.Context, a <-chan A, b <-chan B) bool {
	select {
	case <-a:
	case <-b:
	case <-ctx.Done():
		return false
	}
	return true
}

// OnFor is On for at most d.
func OnFor(ctx context.Context, c <-chan struct{}, d time.Duration) bool {
	return OnEither(ctx, c, time.After(d))
}

// Ticks yields every d until ctx ends, for the first time after d. A slow loop misses ticks.
func Ticks(ctx context.Context, d time.Duration) func(yield func() bool) {
	return func(yield func() bool) {
		ticker := time.NewTicker(d)
		defer ticker.Stop()
		for On(ctx, ticker.C) && yield() {
		}
	}
}

// Wake ends the present or the next wait on c, which has a capacity of 1. It does not block.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Ended reports whether c is closed. It does not block.
func Ended(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Lock waits for a place in c, which the caller frees by receiving. It reports false if ctx has ended first.
func Lock(ctx context.Context, c chan<- struct{}) bool {
	select {
	case c <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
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

// Mutex is a lock whose holder may wait for other nodes. Its capacity is 1. The virtual time of tests stands
// still for a waiter of a sync.Mutex.
type Mutex chan struct{}

// Lock implements sync.Locker.
func (m Mutex) Lock() { m <- struct{}{} }

// Unlock implements sync.Locker.
func (m Mutex) Unlock() { <-m }

// TryLock takes the lock if it is free.
func (m Mutex) TryLock() bool {
	select {
	case m <- struct{}{}:
		return true
	default:
		return false
	}
}
