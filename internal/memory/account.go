package memory

import (
	"math"
	"sync/atomic"
)

// quantumBytes is how much an account takes from its budget at a time, so that most
// charges touch nothing that requests share.
const quantumBytes = 256 << 10

// overdraftShare is the part of the limit by which Overdraw may exceed it.
const overdraftShare = 2

// Account is what one request holds. A nil Account bounds nothing.
type Account struct {
	use    *Use
	number uint64          // younger accounts have greater ones
	done   <-chan struct{} // closed when the request ends

	held     atomic.Int64 // charged
	borrowed atomic.Int64 // of held, by Borrow
	granted  atomic.Int64 // taken from the budget; written under its lock

	request bool                        // it is of one
	slow    atomic.Pointer[slowRequest] // nil unless Slow was called

	work    atomic.Int64 // see Weigh
	hasTurn atomic.Bool  // it is among the budget's holders
	through Waiter       // may be nil

	// Guarded by the budget's lock.
	lasting bool // it takes no turn among the large ones
	passer  bool // its turn is an extra one
	waiters int
	closed  bool
}

// Open returns the account of a request, which ends when done is closed. Close must be
// called. A nil Use bounds nothing.
func (u *Use) Open(done <-chan struct{}) *Account {
	if u == nil {
		return nil
	}
	b := u.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	b.last++
	u.accounts++
	a := &Account{use: u, number: b.last, done: done, request: true, lasting: u.serving}
	if u.preferred {
		a.number = 0 // counts as the oldest
	}
	return a
}

// Lasting returns an account of what is held by no single request. It is charged by Add, Try
// and Overdraw, never by Take: others wait for what it holds.
func (u *Use) Lasting() *Account {
	if u == nil {
		return nil
	}
	return &Account{use: u, lasting: true}
}

// Settle says that a will not grow: what it holds waits for its client, and others get
// their turn. It is called when nobody else charges a.
func (a *Account) Settle() {
	if a == nil {
		return
	}
	b := a.use.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	b.endSlowLocked(a)
	if a.lasting || a.closed {
		return
	}
	a.lasting = true
	if held := a.granted.Load(); b.large(held) {
		b.endTurnLocked(a)
	} else {
		b.heldLarge += held
	}
	b.admitLocked()
}

// Until has waits end when done is closed, in place of what Open was told. It is called
// before a is shared with other goroutines.
func (a *Account) Until(done <-chan struct{}) {
	if a != nil {
		a.done = done
	}
}

// Waiter is a request that gives something back while it waits for memory.
type Waiter interface {
	// AwaitMemory calls wait once, and returns its error or one of its own. Meanwhile the request
	// holds at most bytes, beside what its turn among the large requests covers.
	AwaitMemory(bytes int64, wait func() error) error
}

// WaitThrough has the waits of Take and Borrow go through w. It is called before a is shared with other goroutines.
func (a *Account) WaitThrough(w Waiter) {
	if a != nil {
		a.through = w
	}
}

// Take charges n bytes, and waits while others hold them. The error is a TooLargeError,
// or wraps ErrBusy or ErrEnded; then the bytes stay charged until Give or Close.
func (a *Account) Take(n int64) error {
	if a == nil || a.held.Add(n) <= a.granted.Load() {
		return nil
	}
	return a.use.budget.take(a)
}

// Borrow is Take for labels. They may exceed the limit by what the pool has free.
func (a *Account) Borrow(n int64) error {
	if a == nil {
		return nil
	}
	a.changeBorrowed(n)
	return a.Take(n)
}

// Return takes back n bytes that Borrow charged.
func (a *Account) Return(n int64) {
	if a != nil && n > 0 {
		a.changeBorrowed(-n)
		a.Give(n)
	}
}

// Room returns the most that a may hold now, with what it borrows.
func (a *Account) Room() int64 {
	if a == nil {
		return math.MaxInt64
	}
	return a.use.budget.Room()
}

func (a *Account) changeBorrowed(n int64) {
	b := a.use.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if !a.closed {
		n = max(n, -a.borrowed.Load())
		a.borrowed.Add(n)
		b.borrowed += n
	}
}

// Try charges n bytes if they are free now. It is for work that holds a lock and must not wait.
// The error is a TooLargeError or ErrBusy; then nothing is charged.
func (a *Account) Try(n int64) error { return a.try(n, false) }

// Overdraw is Try for work that cannot be undone. It may exceed the limit by half.
func (a *Account) Overdraw(n int64) error { return a.try(n, true) }

// BorrowNow is Overdraw for labels, which Return takes back. It reports whether it has charged them.
func (a *Account) BorrowNow(n int64) bool {
	if a == nil {
		return true
	}
	a.changeBorrowed(n)
	if a.Overdraw(n) != nil {
		a.changeBorrowed(-n)
		a.use.Pool().Want(n)
		return false
	}
	return true
}

func (a *Account) try(n int64, overdraw bool) error {
	if a == nil || a.held.Add(n) <= a.granted.Load() {
		return nil
	}
	b := a.use.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	most, missing := b.limitLocked()+quantumBytes, a.missing()
	if overdraw {
		most += b.limit / overdraftShare
	}
	if missing == 0 || b.granted+missing <= most || a.use.preferred && a.use.granted+missing <= b.limit/preferredReserve {
		b.grantLocked(a, missing)
		return nil
	}
	a.held.Add(-n)
	a.use.refused++
	if n > b.limit {
		return &TooLargeError{b.limit, b.setting()}
	}
	return ErrBusy
}

// Add charges n bytes that are held already, without a bound: others wait then.
func (a *Account) Add(n int64) {
	if a == nil || a.held.Add(n) <= a.granted.Load() {
		return
	}
	b := a.use.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if missing := a.missing(); missing > 0 {
		b.grantLocked(a, missing)
	}
}

// Give takes back n bytes that were charged.
func (a *Account) Give(n int64) {
	if a == nil {
		return
	}
	const kept = 4 * quantumBytes // of what is charged again soon
	held, keep := a.held.Add(-n), int64(quantumBytes)
	if excess := a.borrowed.Load() - max(held, 0); excess > 0 {
		a.changeBorrowed(-excess)
	}
	if held == 0 && n >= quantumBytes && !a.request {
		keep = 0 // it has no Close to come
	} else if a.granted.Load()-held <= kept {
		return
	}
	b := a.use.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if surplus := a.granted.Load() - a.held.Load() - keep; surplus > 0 && !a.closed {
		b.grantLocked(a, -surplus)
		b.admitLocked()
	}
}

// Use returns the kind of work that a belongs to.
func (a *Account) Use() *Use {
	if a == nil {
		return nil
	}
	return a.use
}

// Held returns how many bytes are charged.
func (a *Account) Held() int64 {
	if a == nil {
		return 0
	}
	return a.held.Load()
}

// Granted returns how many bytes others cannot have because of a.
func (a *Account) Granted() int64 {
	if a == nil {
		return 0
	}
	return a.granted.Load()
}

// Close gives everything back. It may be called twice; charges after it count for
// nothing.
func (a *Account) Close() {
	if a == nil {
		return
	}
	b := a.use.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if a.closed {
		return
	}
	a.closed = true
	b.endSlowLocked(a)
	b.borrowed -= a.borrowed.Swap(0)
	if a.request {
		a.use.accounts--
	}
	b.grantLocked(a, -a.granted.Load())
	b.admitLocked()
}

// missing returns how many bytes are charged and not granted, in whole quanta.
func (a *Account) missing() int64 {
	missing := a.held.Load() - a.granted.Load()
	if missing <= 0 || a.closed {
		return 0
	}
	return (missing + quantumBytes - 1) / quantumBytes * quantumBytes
}
