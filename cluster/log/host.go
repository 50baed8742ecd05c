package log

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
)

// EntryBytesMax bounds an entry. Callers cut what is larger.
const EntryBytesMax = 4 << 20

// Options says what a Host works with. ID, Store and Send have to be set.
type Options struct {
	// ID is the Raft id of this life of the store.
	ID uint64
	// Store holds the logs. Its batches have to be durable in their order.
	Store kv.Store
	// Send takes a frame for a member, 64 KiB over EntryBytesMax at most. It must not block and may drop it. The frame may
	// go to several members and must not be changed.
	Send func(to uint64, frame []byte)
	// Now is the clock; the default is time.Now.
	Now func() time.Time
	// Random returns random numbers; the default is the system's. Raft draws its
	// election times from crypto/rand in any case.
	Random func() uint64
	// Logger takes events; the default drops them.
	Logger *slog.Logger
	// Registerer takes the metrics, if set. Close unregisters them.
	Registerer prometheus.Registerer
	// Shard labels the failovers, because the groups of all shards have the same numbers.
	Shard string

	// KeepFor and KeepBytes bound the part of a group's log that is kept for members
	// that lack it. The defaults are 3 hours and 4 GiB.
	KeepFor   time.Duration
	KeepBytes int64
	// WaitingBytes bounds the entries that wait for a machine. Beyond it a leader leaves
	// proposals with their callers, and a follower takes no entries. The default is 64 MiB.
	WaitingBytes int

	hold holdTimes
}

// Host runs the groups of a node.
type Host struct {
	options Options
	metrics prometheus.Collector
	news    chan struct{} // has an element when there is something to do

	// cycle is held during one. The fields below belong to it.
	cycle    sync.Mutex
	nextTick time.Time
	nextStep time.Time // Something is due then, even if nothing comes.
	doze     doze
	batch    kv.Batch
	active   []*Group
	sync     bool
	busy     bool // a group was, in the last cycle
	// forgotten says that a group has ended with ErrForgotten. The other groups are in the same store, so they do not vote.
	forgotten bool

	// room is how much there was on the disk at the last tick: see room.go. Stuck says that
	// the batch waits for space. Meanwhile nobody leads, as far as this node can tell.
	room  atomic.Int32
	stuck atomic.Bool

	standing standing
	// writingSince is when the store got the batch that it has not finished, or nil.
	writingSince atomic.Pointer[time.Time]

	diverged atomic.Pointer[string] // see diverge.go

	mu     sync.RWMutex
	groups []*Group
	closed bool
}

// Open returns a host without groups.
func Open(o Options) (*Host, error) {
	if o.ID == 0 || o.ID > math.MaxUint64-2 || o.Store == nil || o.Send == nil {
		return nil, errors.New("open log: ID, Store and Send have to be set")
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Random == nil {
		o.Random = rand.Uint64
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.KeepFor <= 0 {
		o.KeepFor = 3 * time.Hour
	}
	if o.KeepBytes <= 0 {
		o.KeepBytes = 4 << 30
	}
	if o.WaitingBytes <= 0 {
		o.WaitingBytes = 64 << 20
	}
	if o.hold == (holdTimes{}) {
		o.hold = holdTimes{holdMax, holdWatchedMax, lateAfter}
	}
	h := &Host{options: o, news: make(chan struct{}, 1)}
	if o.Registerer != nil {
		h.metrics = newMetrics(h)
		if err := o.Registerer.Register(h.metrics); err != nil {
			return nil, fmt.Errorf("open log: register metrics: %w", err)
		}
	}
	return h, nil
}

func (h *Host) add(g *Group) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return ErrClosed
	}
	for _, other := range h.groups {
		if other.id == g.id {
			return errors.New("it is open already")
		}
	}
	h.groups = append(h.groups, g)
	return nil
}

func (h *Host) group(id uint16) *Group {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for _, g := range h.groups {
		if g.id == id {
			return g
		}
	}
	return nil
}

func (h *Host) wake() {
	sleep.Wake(h.news)
}

// Run drives the groups until ctx ends, or the store fails: then the process must end,
// because nothing may be confirmed any more.
func (h *Host) Run(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	var armed time.Time // The timer fires then. It is zero once it has fired.
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-h.news:
		case <-timer.C:
			armed = time.Time{}
		}
		if err := h.Step(h.options.Now()); err != nil {
			return err
		}
		now := h.options.Now()
		if h.busy {
			h.wakeAt(now.Add(busyTick))
		}
		h.planDoze(now)
		// Setting a timer can wake a thread. Under load it is cheaper to let it fire too early.
		if armed.IsZero() || h.nextStep.Before(armed) || h.nextStep.Sub(armed) > tick {
			armed = h.nextStep
			timer.Reset(armed.Sub(now))
		}
	}
}

// wakeAt asks for a cycle at t, or earlier. It holds until the next cycle.
func (h *Host) wakeAt(t time.Time) {
	if t.Before(h.nextStep) {
		h.nextStep = t
	}
}

// Step does one cycle: a tick, if it is due at now, and all that waits. It is for
// simulations, in place of Run.
func (h *Host) Step(now time.Time) error {
	h.cycle.Lock()
	defer h.cycle.Unlock()
	h.busy = false
	ticks := h.dueTicks(now)
	if ticks > 0 {
		h.look()
	}
	h.nextStep = h.nextTick
	if h.stuck.Load() {
		if stored, err := h.store(); !stored {
			return err
		}
		h.finish()
	}
	for {
		h.mu.RLock()
		groups := slices.Clone(h.groups)
		h.mu.RUnlock()
		for _, g := range groups {
			g.guard(func() error {
				if g.take(now, ticks) {
					h.active = append(h.active, g)
					sync := g.write(&h.batch, now)
					h.sync = h.sync || sync
				}
				return nil
			})
		}
		if len(h.active) == 0 {
			return nil
		}
		if stored, err := h.store(); !stored {
			return err
		}
		h.finish()
		ticks = 0
		now = h.options.Now()
		if !now.Before(h.nextTick) { // Work that never ends must not hold up the ticks.
			h.wake()
			return nil
		}
	}
}

// store applies the cycle's batch. Where the disk has no room the cycle stops behind it:
// this node is silent, and others lead, until there is some.
func (h *Host) store() (stored bool, err error) {
	if len(h.batch.Ops()) > 0 {
		h.batch.UseReserve()
		began := h.options.Now()
		h.writingSince.Store(&began)
		err = h.options.Store.Apply(&h.batch, kv.Durability(h.sync))
		h.writingSince.Store(nil)
		if h.sync {
			h.standing.noteSync(h.options.Now().Sub(began))
		}
	}
	full := errors.Is(err, kv.ErrFull)
	if was := h.stuck.Swap(full); full {
		if !was {
			h.options.Logger.Error("replicated log cannot be written, this node takes no part until there is space", "error", err)
		}
		h.mu.RLock()
		defer h.mu.RUnlock()
		for _, g := range h.groups {
			g.refuse(fmt.Errorf("%w: %w", ErrNotLeader, kv.ErrFull))
		}
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("write replicated log: %w", err)
	}
	if h.sync {
		h.doze.worked = h.options.Now()
	}
	h.batch.Reset()
	h.sync = false
	return true, nil
}

func (h *Host) finish() {
	for _, g := range h.active {
		g.guard(g.finish)
	}
	clear(h.active)
	h.active = h.active[:0]
}

// Close ends the groups and waits for their machines. Callers that wait get an error.
func (h *Host) Close() error {
	h.mu.Lock()
	groups, closed := h.groups, h.closed
	h.closed = true
	h.mu.Unlock()
	h.cycle.Lock() // one that runs ends first
	for _, g := range groups {
		g.fail(ErrClosed)
	}
	h.cycle.Unlock()
	for _, g := range groups {
		<-g.ended
	}
	if h.metrics != nil && !closed {
		h.options.Registerer.Unregister(h.metrics)
	}
	return nil
}
