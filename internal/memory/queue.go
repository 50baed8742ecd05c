package memory

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// Requests that need little pass large ones: those that hold at most a part in 256 of the
// memory may take an eighth beyond it. Large ones take turns, as all begin with little: if
// many held a part and wanted more, none could end. With more memory more of them run
// together, one for each 512 MiB, while they hold half of it at most.
const (
	smallShare   = 256
	smallReserve = 8
	togetherMax  = 2
	turnBytes    = 512 << 20
)

// preferredReserve is the part of the limit that a preferred Use may always hold.
const preferredReserve = 8

// turns is how many large requests may begin beside each other.
func (b *Budget) turns() int { return 1 + int(b.limit/turnBytes) }

// large reports whether a request that holds n bytes is no small one.
func (b *Budget) large(n int64) bool { return n > b.limit/smallShare }

// waiter is a goroutine of an account that waits.
type waiter struct {
	account *Account
	answer  chan error // of one
}

// take grants a what it lacks, or waits until somebody has given it back.
func (b *Budget) take(a *Account) error {
	if err := b.awaitSlowTurn(a); err != nil {
		return err
	}
	b.mu.Lock()
	// A write that only the series keep out waits, since its sender would drop it as too large.
	most, setting := b.limit, b.setting()
	if borrowed := a.borrowed.Load(); borrowed > 0 {
		most = min(b.limit+borrowed, b.Room())
		if most < b.limit+borrowed && b.options.Pool != nil {
			setting = LimitSetting
		}
	}
	if need := b.granted + a.missing(); need > b.Room() {
		b.options.Pool.Want(need)
	}
	if a.held.Load() > most {
		a.use.refused++
		b.mu.Unlock()
		return &TooLargeError{most, setting}
	}
	if b.passLocked(a) {
		if a.waiters > 0 { // A weight has changed since another goroutine of a began to wait. That one has its bytes now.
			b.admitLocked()
		}
		b.mu.Unlock()
		return nil
	}
	if len(b.waiting) >= b.options.WaitersMax {
		a.use.refused++
		b.mu.Unlock()
		return fmt.Errorf("%w (%d wait already)", ErrBusy, b.options.WaitersMax)
	}
	w := &waiter{a, make(chan error, 1)}
	b.enqueueLocked(w)
	b.unlockLocked()
	b.mu.Unlock()
	if a.through == nil {
		return b.await(w)
	}
	// Also a request that holds nothing counts as the largest small one. So few wait here, and writes find room in the queue.
	return a.through.AwaitMemory(b.limit/smallShare, func() error { return b.await(w) })
}

// await returns the answer that w gets.
func (b *Budget) await(w *waiter) error {
	select {
	case err := <-w.answer:
		return err
	case <-w.account.done:
		return b.giveUp(w, ErrEnded)
	case <-time.After(b.options.WaitMax):
		return b.giveUp(w, ErrBusy)
	}
}

// passLocked grants a what it lacks if that fits. What small requests hold does not count
// against large ones: they may wait for these, and would never give it back.
func (b *Budget) passLocked(a *Account) bool {
	missing, held := a.missing(), a.granted.Load()
	if missing == 0 {
		return true
	}
	limit := b.limitLocked()
	// The limit may have fallen below what large requests hold. Small ones keep their reserve then.
	fits := b.granted+missing <= max(limit, min(b.heldLarge, b.limit+b.borrowed))+b.limit/smallReserve
	if b.large(held + missing) {
		began, total := b.large(held), b.heldLarge+missing
		if !began && !a.lasting {
			total += held
		}
		switch {
		case a.lasting: // it takes no turn
			fits = total <= limit+quantumBytes
		case len(b.holders) == 0 || began && len(b.holders) == 1: // alone, it may hold everything
			fits = total <= limit+quantumBytes
		case !began && (b.stuck > 0 || total > limit/togetherMax):
			fits = false
		case !began && b.turnsTakenLocked():
			fits = b.mayPassLocked(a)
			a.passer = fits
		case a.passer: // It may use what the others must leave free, since they do not give way to it.
			fits = total <= limit
		default:
			fits = total <= limit-limit/smallReserve
		}
	}
	fits = fits || a.use.preferred && a.use.granted+missing <= b.limit/preferredReserve
	if fits {
		b.grantLocked(a, missing)
	}
	return fits
}

// grantLocked moves n bytes, which may be below zero, from the budget to a.
func (b *Budget) grantLocked(a *Account, n int64) {
	was := a.granted.Load()
	is := a.granted.Add(n)
	before, after := b.large(was), b.large(is)
	if before || a.lasting {
		b.heldLarge -= was
	}
	if after || a.lasting {
		b.heldLarge += is
	}
	b.granted += n
	b.publishLocked()
	a.use.granted += n
	a.use.peak = max(a.use.peak, a.use.granted)
	if before == after {
		return
	}
	change := 1
	if before {
		change = -1
	}
	switch {
	case a.lasting:
	case after:
		b.beginTurnLocked(a)
	default:
		b.endTurnLocked(a)
	}
	if a.waiters > 0 {
		b.stuck += change
	}
}

func (b *Budget) enqueueLocked(w *waiter) {
	at, _ := slices.BinarySearchFunc(b.waiting, w, func(x, y *waiter) int {
		if x.account.number <= y.account.number {
			return -1
		}
		return 1
	})
	b.waiting = slices.Insert(b.waiting, at, w)
	if w.account.waiters++; w.account.waiters == 1 && b.large(w.account.granted.Load()) {
		b.stuck++
	}
}

// dequeueLocked takes w out of the queue and reports whether it was there.
func (b *Budget) dequeueLocked(w *waiter) bool {
	i := slices.Index(b.waiting, w)
	if i < 0 {
		return false
	}
	b.waiting = slices.Delete(b.waiting, i, i+1)
	if w.account.waiters--; w.account.waiters == 0 && b.large(w.account.granted.Load()) {
		b.stuck--
	}
	return true
}

// giveUp ends a wait with err, unless it was answered meanwhile.
func (b *Budget) giveUp(w *waiter, err error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.dequeueLocked(w) {
		return <-w.answer
	}
	a := w.account
	a.use.refused++
	// What lasting accounts hold is out of a request's reach, so one that grows meets this before the limit.
	if isAlone := a.request && a.use.granted > 0 && b.requestsLocked() == 1; isAlone && errors.Is(err, ErrBusy) {
		return &aloneError{left: max(b.limitLocked()-b.granted+a.granted.Load(), 0), setting: b.setting()}
	}
	hadRoom := b.stuck == 0 && b.heldLarge+a.granted.Load()+a.missing() <= b.limitLocked()/togetherMax
	if hadRoom && !a.HasTurn() && b.turnsTakenLocked() && errors.Is(err, ErrBusy) {
		return errTurnsTaken
	}
	return err
}

// requestsLocked returns how many requests of the uses that hold memory are open.
func (b *Budget) requestsLocked() (n int) {
	for _, u := range b.uses {
		if u.granted > 0 {
			n += u.accounts
		}
	}
	return n
}

// aloneError is ErrBusy for a request that has waited for no other request.
type aloneError struct {
	left    int64
	setting string
}

func (e *aloneError) Error() string {
	return fmt.Sprintf("memory is short: the request needs more than the %d MiB that series, scrapes, rules and buffers leave free; "+
		"ask for less, or raise %s", e.left>>20, e.setting)
}

func (e *aloneError) Unwrap() error { return ErrBusy }

// admitLocked lets those through that fit now, the oldest accounts first.
func (b *Budget) admitLocked() {
	for i := 0; i < len(b.waiting); {
		w := b.waiting[i]
		if !b.passLocked(w.account) {
			i++
			continue
		}
		b.dequeueLocked(w)
		w.answer <- nil
	}
	b.unlockLocked()
}

// unlockLocked refuses the youngest request when all that hold much wait for each other. It gives back what it holds as it ends. One that waits alone waits for what no
// request holds.
func (b *Budget) unlockLocked() {
	if b.stuck < max(len(b.holders), 2) {
		return
	}
	for i := len(b.waiting) - 1; i >= 0; i-- {
		w := b.waiting[i]
		if !b.large(w.account.granted.Load()) {
			continue
		}
		b.dequeueLocked(w)
		w.account.use.refused++
		w.answer <- ErrBusy
		if w.account.waiters == 0 {
			return
		}
	}
}
