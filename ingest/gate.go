package ingest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/internal/memory"
)

// gate bounds the bytes of the requests that are past it. Those that do not fit
// wait in a bounded queue, first come, first served, and not for ever.
type gate struct {
	limit int64
	// reserve lets small requests pass beside large ones: those of an eighth of it skip the
	// queue, and may exceed the limit by it. The others may take half of it, so that they get on too.
	reserve    int64
	waitingMax int
	waitMax    time.Duration
	after      func(time.Duration) <-chan time.Time
	// shared is charged for what is used. It holds up no request here: writes have a
	// bound of their own, and others wait for what they take.
	shared *memory.Account

	mu      sync.Mutex
	used    int64
	waiting []*waiter
}

type waiter struct {
	bytes  int64
	passed chan struct{} // closed once the bytes are counted as used
}

// pass lets n bytes through and returns how many must be given back by leave;
// an amount beyond the limit is taken for the limit, so that it passes alone.
func (g *gate) pass(ctx context.Context, n int64) (int64, error) {
	n = min(n, g.limit)
	g.mu.Lock()
	if len(g.waiting) == 0 && g.fitsLocked(n) || n <= g.reserve/8 && g.used+n <= g.limit+g.reserve {
		g.useLocked(n)
		g.mu.Unlock()
		return n, nil
	}
	if len(g.waiting) >= g.waitingMax {
		g.mu.Unlock()
		return 0, fmt.Errorf("%w: %d requests wait already", ErrOverloaded, g.waitingMax)
	}
	w := &waiter{bytes: n, passed: make(chan struct{})}
	g.waiting = append(g.waiting, w)
	g.mu.Unlock()

	select {
	case <-w.passed:
		return n, nil
	case <-ctx.Done():
		return g.giveUp(w, context.Cause(ctx))
	case <-g.after(g.waitMax):
		return g.giveUp(w, fmt.Errorf("%w: waited %v", ErrOverloaded, g.waitMax))
	}
}

func (g *gate) fitsLocked(n int64) bool { return g.used+n <= g.limit+g.reserve/2 }

// try is pass without waiting.
func (g *gate) try(n int64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	free := len(g.waiting) == 0 && g.fitsLocked(n)
	if free {
		g.useLocked(n)
	}
	return free
}

// stretch is resize within a quarter above the limit, so that a request that has passed a full
// gate can mostly end. It reports whether there was room.
func (g *gate) stretch(held, wanted int64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	free := g.used == held || g.used+wanted-held <= g.limit+g.limit/4
	if free {
		g.useLocked(wanted - held)
	}
	return free
}

// giveUp takes w out of the queue, unless it was let through meanwhile.
func (g *gate) giveUp(w *waiter, err error) (int64, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	i := slices.Index(g.waiting, w)
	if i < 0 {
		return w.bytes, nil
	}
	g.waiting = slices.Delete(g.waiting, i, i+1)
	g.admitLocked() // w may have stood in front of smaller ones
	return 0, err
}

// leave gives back n bytes.
func (g *gate) leave(n int64) { g.resize(n, 0) }

// resize makes the bytes held by a request that has passed as many as wanted,
// and returns them. It does not wait, even when that is too much: then the next
// requests do.
func (g *gate) resize(held, wanted int64) int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.useLocked(wanted - held)
	g.admitLocked()
	return wanted
}

// useLocked counts n bytes more, or less, as used.
func (g *gate) useLocked(n int64) {
	g.used += n
	if n >= 0 {
		g.shared.Add(n)
	} else {
		g.shared.Give(-n)
	}
}

func (g *gate) admitLocked() {
	n := 0
	for ; n < len(g.waiting) && g.fitsLocked(g.waiting[n].bytes); n++ {
		g.useLocked(g.waiting[n].bytes)
		close(g.waiting[n].passed)
	}
	g.waiting = slices.Delete(g.waiting, 0, n)
}

// load returns the bytes in use and the number of requests waiting.
func (g *gate) load() (used int64, waiting int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.used, len(g.waiting)
}
