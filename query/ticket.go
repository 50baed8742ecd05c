package query

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/yield"
)

// The phases in which a request may time out at a gate.
const (
	phaseQueue     = "query queue"
	phaseWideQueue = "the queue for wide queries, behind other wide queries"
)

// Work is series times the seconds of their range. To select a series costs about as much as to read an hour of it.
const (
	selectSeconds = 3600
	// rangeSecondsMax keeps the product small if a selection has no start or no end.
	rangeSecondsMax = 10 * 365 * 24 * 3600
	// wideWork takes a few milliseconds: 2,000 series at an instant, or 80 over a day.
	wideWork = 2000 * selectSeconds
)

// reweighFactor is by how much the work of a holder grows before it has to queue again. Until then it keeps its first
// weight: a waiter has shown only its first selector too, and would otherwise pass its equals.
const reweighFactor = 16

// workPerSeries returns the work of reading a series over [mint, maxt].
func workPerSeries(mint, maxt int64) int64 {
	return selectSeconds + min(max(maxt/1000-mint/1000, 0), rangeSecondsMax)
}

// halfDelayWork is the work of a query that lets others go first for half of the longest time: 10,000 series over a day.
const halfDelayWork = 125 * wideWork

// delayFor returns for how long later arrivals without work go before a waiter. At first that grows in proportion to its work,
// so the similar queries of a page stay in their order, and the page ends soon. It never reaches most.
func delayFor(weight int64, most time.Duration) time.Duration {
	return time.Duration(float64(most) * float64(weight) / (float64(weight) + halfDelayWork))
}

// ticket is the place of one request at a gate. The goroutines of the request may use it together.
// A nil ticket counts no work.
type ticket struct {
	gate    *gate
	ctx     context.Context // of the request; its memory account has none to pass
	memory  *memory.Account
	arrived time.Time
	// part says that the request is a part of another node's query. Parts hold memory while they wait for a turn.
	part   bool
	pushes atomic.Bool // shards evaluate parts of it

	work     atomic.Int64
	nextWork atomic.Int64 // from which on the ticket is weighed again

	// Guarded by gate.mu.
	admitted bool // it has had a slot
	hasSlot  bool
	left     bool
	refused  error

	weight  int64 // its work when it was last weighed; 0 while it is not wide
	turn    turnKind
	lasting *time.Timer // sets long
	long    bool

	ready chan struct{} // nil outside the queue; closed when it leaves the queue
	due   time.Time

	outside      bool
	excess       bool // see gate.excess
	outsideBytes int64
	outsideSince time.Time
	waited       time.Duration // outside
}

// enter waits for the first slot. Whoever has entered calls leave.
func (t *ticket) enter(ctx context.Context, g *gate, account *memory.Account) error {
	if ctx.Err() != nil {
		return atPhase(ctx.Err(), phaseQueue)
	}
	t.gate = g
	t.ctx = ctx
	t.memory = account
	t.arrived = time.Now()
	t.nextWork.Store(wideWork)
	account.Weigh(wideWork) // Queries that are not wide count as equals.
	account.WaitThrough(t)
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.admitsLocked():
		g.giveSlotLocked(t)
		return nil
	case g.arrivals >= g.arrivalsMax:
		return ErrQueueFull
	}
	return atPhase(t.awaitLocked(g.wait, promql.ErrQueryTimeout(phaseQueue)), phaseQueue)
}

// awaitLocked returns once t has a slot, and a turn if it needs one. It leaves the lock while it waits.
// After limit, unless that is 0, the request is refused with late.
func (t *ticket) awaitLocked(limit time.Duration, late error) error {
	g := t.gate
	if t.hasSlot || t.left || t.refused != nil {
		return t.refused
	}
	if t.ready == nil {
		g.enqueueLocked(t)
	}
	g.dispatchLocked() // Also if another goroutine has queued t: it may have a turn of the memory by now.
	ready := t.ready
	if ready == nil {
		return nil
	}
	g.mu.Unlock()
	err := t.sleep(ready, limit, late)
	g.mu.Lock()
	if err != nil && t.ready == ready {
		t.refuseLocked(err)
	}
	return t.refused
}

func (t *ticket) sleep(ready <-chan struct{}, limit time.Duration, late error) error {
	var expired <-chan time.Time
	if limit > 0 {
		timer := time.NewTimer(limit)
		defer timer.Stop()
		expired = timer.C
	}
	select {
	case <-ready:
		return nil
	case <-expired:
		return late
	case <-t.ctx.Done():
		return t.ctx.Err()
	}
}

// refuseLocked ends all waits of the request with err, also later ones. The cache of results tries again after an error.
func (t *ticket) refuseLocked(err error) {
	t.refused = err
	t.nextWork.Store(0)
	t.gate.dequeueLocked(t)
}

// addWork counts work that the request is about to do, and waits for a turn if it needs one now.
func (t *ticket) addWork(work int64) error {
	if !t.weigh(work) {
		return nil
	}
	return t.awaitTurn()
}

// weigh counts work, and reports whether awaitTurn has to follow.
func (t *ticket) weigh(work int64) bool {
	if t == nil {
		return false
	}
	const workMax = math.MaxInt64 / reweighFactor
	total := t.work.Add(work)
	if total < t.nextWork.Load() {
		return false
	}
	g := t.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	if t.left || t.refused != nil || total < t.nextWork.Load() {
		return t.refused != nil
	}
	t.nextWork.Store(min(total, workMax) * reweighFactor)
	t.memory.Weigh(total)
	if g.turns == 0 {
		return false
	}
	t.weight = total
	g.takeTurnLocked(t)
	return true
}

// tryWork is addWork for work that shards have begun. It does not wait, and reports whether the request may go on.
// If not, the caller ends that work and calls awaitRestart.
func (t *ticket) tryWork(work int64) bool {
	if !t.weigh(work) {
		return true
	}
	g := t.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	if t.turn != noTurn || t.left {
		return true
	}
	g.dispatchLocked() // The waiters go first if t has just given back a turn.
	turn, fits := g.turnForLocked(t)
	if fits {
		g.giveTurnLocked(t, turn)
	}
	return fits
}

// awaitRestart waits for a turn in which the request does its work again.
func (t *ticket) awaitRestart() error {
	t.work.Store(0)
	return t.awaitTurn()
}

// awaitTurn waits outside, as long as a query may wait for a slot and then for memory.
func (t *ticket) awaitTurn() error {
	g := t.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	if t.turn != noTurn || t.left || t.refused != nil {
		return atPhase(t.refused, phaseWideQueue)
	}
	if _, fits := g.turnForLocked(t); !fits && g.outside >= g.outsideMax() {
		t.refuseLocked(wideError{})
		g.dispatchLocked()
		return t.refused
	}
	g.stepOutLocked(t, t.memory.Granted())
	return atPhase(t.awaitLocked(2*g.wait, wideError{waited: 2 * g.wait}), phaseWideQueue)
}

// AwaitMemory implements memory.Waiter. The request keeps its turn, or all wide queries would begin and wait for memory.
func (t *ticket) AwaitMemory(bytes int64, wait func() error) error {
	g := t.gate
	g.mu.Lock()
	if t.part { // The memory may be that of parts which wait for this turn.
		g.takeTurnLocked(t)
	}
	if t.pushes.Load() { // Its parts hold memory on the shards. So at most as many wait as there are slots.
		bytes = max(bytes, g.outsideBytesMax/int64(g.slots))
	}
	g.stepOutLocked(t, bytes)
	g.dispatchLocked()
	g.mu.Unlock()
	return t.resumeAfter(wait)
}

// withoutSlot calls wait, which waits for another query. Meanwhile the request of ctx has no slot and no turn.
// Its caller's slots are given back for good.
func withoutSlot(ctx context.Context, wait func() error) error {
	a := admissionOf(ctx)
	if a == nil {
		return wait()
	}
	yield.Slots(ctx)
	t, g := &a.ticket, a.ticket.gate
	g.mu.Lock()
	t.forgetWorkLocked()
	g.stepOutLocked(t, t.memory.Granted())
	g.dispatchLocked()
	g.mu.Unlock()
	return t.resumeAfter(wait)
}

// whileSending calls send, which may block for as long as another node likes. So the request counts for nothing meanwhile.
func (t *ticket) whileSending(send func() error) error {
	g := t.gate
	g.mu.Lock()
	g.takeTurnLocked(t)
	g.takeSlotLocked(t)
	g.dispatchLocked()
	g.mu.Unlock()
	return t.resumeAfter(send)
}

// resumeAfter calls wait, and takes a slot again. It does so also after an error, which the request may survive.
// Work that has begun is not refused.
func (t *ticket) resumeAfter(wait func() error) error {
	err := wait()
	t.gate.mu.Lock()
	defer t.gate.mu.Unlock()
	if refused := t.awaitLocked(0, nil); err == nil {
		return refused
	}
	return err
}

// forgetWork gives back the turn between two queries of one request.
func (t *ticket) forgetWork() {
	t.gate.mu.Lock()
	defer t.gate.mu.Unlock()
	t.forgetWorkLocked()
	t.gate.dispatchLocked()
}

func (t *ticket) forgetWorkLocked() {
	t.gate.takeTurnLocked(t)
	t.weight = 0
	t.work.Store(0)
	if t.refused == nil {
		t.nextWork.Store(wideWork)
	}
}

// waits reports whether the request is outside, and for how long it has been there in all.
func (t *ticket) waits() (now bool, total time.Duration) {
	if t == nil {
		return false, 0
	}
	t.gate.mu.Lock()
	defer t.gate.mu.Unlock()
	if t.outside {
		return true, t.waited + time.Since(t.outsideSince)
	}
	return false, t.waited
}

// leave gives back all that t has. What the request does later waits for nothing at this gate.
func (t *ticket) leave() {
	g := t.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	t.left = true
	g.dequeueLocked(t)
	g.comeInLocked(t)
	g.takeTurnLocked(t)
	g.takeSlotLocked(t)
	g.dispatchLocked()
}

// isWideRefusal reports whether err has ended a wait for a turn.
func isWideRefusal(err error) bool {
	_, refused := errors.AsType[wideError](err)
	return refused || errors.Is(err, promql.ErrQueryTimeout(phaseWideQueue))
}
