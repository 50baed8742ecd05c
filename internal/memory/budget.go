package memory

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// The settings that give a node more memory, as errors name them.
const (
	// LimitSetting sizes the Pool.
	LimitSetting = "storage.memory-limit or the container's memory"
	// sizeSetting sizes the Budget. Above the node's limit it has no effect.
	sizeSetting = "storage.memory"
)

// wholeBudgetPercent is the part of the node's limit that a Budget has unless sizeSetting lowers it.
const wholeBudgetPercent = 31

// ErrBusy means that others hold the memory, and went on to while this waited. The
// same request may pass later.
var ErrBusy = errors.New("memory is short: other requests hold it, try again later (the limit follows " +
	LimitSetting + ", and " + sizeSetting + " if that is lower)")

// ErrEnded means that the request ended while it waited.
var ErrEnded = errors.New("the request ended while it waited for memory")

// TooLargeError is a request that needs more than there is for all of them.
type TooLargeError struct {
	// Max is how many bytes a request may hold.
	Max int64
	// Setting raises Max. The default is storage.memory.
	Setting string
}

// Error names the limit.
func (e *TooLargeError) Error() string {
	return fmt.Sprintf("the request needs more than %d MiB of memory, which is all that requests may use together (it follows %s)",
		e.Max>>20, cmp.Or(e.Setting, sizeSetting))
}

// Options tune a Budget; the zero value works.
type Options struct {
	// WaitMax is how long a request waits for memory; default 30 seconds.
	WaitMax time.Duration
	// WaitersMax is how many requests wait at once; default 1,024.
	WaitersMax int
	// Pool lowers the limit as its series grow, and lends what they leave free. It may be nil.
	Pool *Pool
}

func (o Options) withDefaults() Options {
	if o.WaitMax == 0 {
		o.WaitMax = 30 * time.Second
	}
	if o.WaitersMax == 0 {
		o.WaitersMax = 1024
	}
	return o
}

// Budget is the memory that requests share.
type Budget struct {
	limit   int64
	options Options

	total atomic.Int64  // granted, for readers without the lock
	grown chan struct{} // wakes Run

	slowTurn chan struct{} // is full while a slow request has it

	mu        sync.Mutex
	last      uint64     // number of the account opened last
	granted   int64      // to all accounts
	borrowed  int64      // by all accounts, see Borrow
	heldLarge int64      // of granted, by large requests and lasting accounts
	holders   []*Account // requests that were granted much: see large
	passers   int        // holders of extra turns
	stuck     int        // accounts that were granted much and wait
	waiting   []*waiter
	uses      []*Use
	caches    []Shrinkable
}

// New returns a budget of limit bytes.
func New(limit int64, options Options) *Budget {
	b := &Budget{limit: max(limit, 0), options: options.withDefaults(), grown: make(chan struct{}, 1), slowTurn: make(chan struct{}, 1)}
	options.Pool.CountRequests(b.Bytes)
	return b
}

// Limit returns how many bytes all requests may hold together while the series leave room.
func (b *Budget) Limit() int64 { return b.limit }

// setting names what raises Limit.
func (b *Budget) setting() string {
	if b.limit < b.options.Pool.Part(wholeBudgetPercent) {
		return sizeSetting
	}
	return LimitSetting
}

// Bytes returns what all requests hold now. It does not wait.
func (b *Budget) Bytes() int64 { return b.total.Load() }

// Use is one kind of work, by which the status page tells who holds what.
type Use struct {
	budget *Budget
	name   string

	// Guarded by budget.mu.
	granted   int64
	peak      int64
	accounts  int
	refused   uint64
	preferred bool
	serving   bool
}

// Limit returns the limit of u's budget. A nil Use has the greatest one.
func (u *Use) Limit() int64 {
	if u == nil {
		return math.MaxInt64
	}
	return u.budget.limit
}

// Setting names what raises Limit, for the error of a Use that is not nil.
func (u *Use) Setting() string { return u.budget.setting() }

// Pool returns the pool of u's budget, which may be nil.
func (u *Use) Pool() *Pool {
	if u == nil {
		return nil
	}
	return u.budget.options.Pool
}

// Prefer keeps other work from starving u, and returns u. Its requests may together hold an
// eighth of the limit, whatever others hold. For more they wait at the head of the queue.
func (u *Use) Prefer() *Use {
	if u != nil {
		u.budget.mu.Lock()
		defer u.budget.mu.Unlock()
		u.preferred = true
	}
	return u
}

// Serving says that other requests wait for those of u, and returns u. These take no turn among
// the large ones, since a request that waits for them may have it. It is called before Open.
func (u *Use) Serving() *Use {
	if u != nil {
		u.budget.mu.Lock()
		defer u.budget.mu.Unlock()
		u.serving = true
	}
	return u
}

// Use returns the kind of work with that name, which is made when it is new. A nil
// Budget bounds nothing.
func (b *Budget) Use(name string) *Use {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, u := range b.uses {
		if u.name == name {
			return u
		}
	}
	u := &Use{budget: b, name: name}
	b.uses = append(b.uses, u)
	return u
}

// Held is what one kind of work holds.
type Held struct {
	Name     string `json:"name"`
	Bytes    int64  `json:"bytes"`
	Peak     int64  `json:"peakBytes"`
	Requests int    `json:"requests"`
	Refused  uint64 `json:"refused"`
}

// Held lists what each kind of work holds, in the order in which they were made.
func (b *Budget) Held() []Held {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := make([]Held, len(b.uses))
	for i, u := range b.uses {
		all[i] = Held{u.name, u.granted, u.peak, u.accounts, u.refused}
	}
	return all
}

// Waiting returns how many requests wait for memory.
func (b *Budget) Waiting() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.waiting)
}
