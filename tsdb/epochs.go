package tsdb

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/view"
)

// epochs are those in memory: those that the log held at the start, those that wait for
// their flush, and the open one, which takes appends.
type epochs struct {
	recovery
	store   Store
	options *Options
	current *view.Current
	wake    chan struct{} // an epoch wants to be frozen
	room    room

	// epochMu guards the change of the open epoch: appends hold it shared while
	// they take a reference.
	epochMu sync.RWMutex
	epoch   *view.OpenEpoch
	closed  atomic.Bool

	// holds are the epochs from which on nothing is flushed until a deletion before them
	// has been carried out.
	holds struct {
		mu   sync.Mutex
		from []uint64
	}
}

// open returns the open epoch.
func (es *epochs) open() *view.OpenEpoch {
	es.epochMu.RLock()
	defer es.epochMu.RUnlock()
	return es.epoch
}

// enterEpoch takes a reference to the open epoch; the caller gives it back through
// active.Done.
func (es *epochs) enterEpoch() (*view.OpenEpoch, error) {
	es.epochMu.RLock()
	defer es.epochMu.RUnlock()
	if es.closed.Load() {
		return nil, ErrClosed
	}
	if es.room.stepwise.Load() {
		return nil, errStepwise
	}
	if es.backlog() > es.options.BacklogMax || es.turnWaits() && es.full(es.epoch) {
		if es.held(es.epoch.ID) {
			return nil, errBehindDeletion
		}
		return nil, ErrBacklog
	}
	es.epoch.Active.Add(1)
	return es.epoch, nil
}

var errBehindDeletion = fmt.Errorf("%w: they wait for a deletion, and fill their share of storage.memory; "+
	"/api/v1/admin/deletions shows its progress", ErrBacklog)

// turnWaits reports whether a further epoch would stop the shared log, and so all reads, until a
// flush ends. A leader then keeps its epoch open, and refuses appends once that epoch is full.
func (es *epochs) turnWaits() bool {
	return es.options.Shared != nil && es.backlog() >= es.options.BacklogMax && es.store.Disk().Room() < kv.Low
}

func (es *epochs) full(e *view.OpenEpoch) bool {
	return e.Bytes() >= es.room.epochBytesMax()
}

// heldShare is how many small epochs that wait for a deletion count as one.
const heldShare = 64

// backlog returns how many epochs wait for their flush. No flush can take those behind a
// deletion, and each further deletion opens one. So they count by their memory, also while they
// are flushed afterwards: writes go on as long as they fit.
func (es *epochs) backlog() int {
	if n := es.current.Frozen(); n < es.options.BacklogMax {
		return n
	}
	shares := 0
	for _, e := range es.current.FrozenEpochs() {
		if e.CountsByBytes {
			shares += int(min(1+e.Bytes()*heldShare/es.room.epochBytesMax(), heldShare))
		} else {
			shares += heldShare
		}
	}
	return (shares + heldShare - 1) / heldShare
}

// freeze opens the next epoch and waits for the requests of the last one.
func (es *epochs) freeze(ctx context.Context) error {
	es.epochMu.Lock()
	old := es.epoch
	if es.closed.Load() || old.Sequence.Load() == 0 && !old.HasOld() {
		es.epochMu.Unlock()
		return nil
	}
	if shared := es.options.Shared; shared != nil {
		es.epochMu.Unlock()
		if es.held(old.ID) && es.turnWaits() {
			return errBehindDeletion
		}
		return shared.Turn(ctx, old.ID)
	}
	es.openEpoch(old.ID + 1)
	es.epochMu.Unlock()
	old.Active.Wait()
	return nil
}

// follow opens the epoch with the given number, unless a later one is open. It waits while
// too many epochs wait for their flush, unless the disk is too full for one. Nor does it wait
// for a flush that waits for a request: that one's record may lie behind this entry in the log.
func (es *epochs) follow(ctx context.Context, id uint64) error {
	for !es.closed.Load() && es.turnWaits() {
		sleep.Wake(es.wake)
		if !sleep.For(ctx, backlogLook) {
			return ctx.Err()
		}
		// Each flush sets this for a moment, and one more epoch would have appends refused. So it counts only after a wait.
		if es.current.AwaitsAppends.Load() {
			break
		}
	}
	es.epochMu.Lock()
	defer es.epochMu.Unlock()
	if es.closed.Load() {
		return ErrClosed
	}
	if id > es.epoch.ID {
		es.openEpoch(id)
	}
	return nil
}

// backlogLook is how often follow looks whether an epoch has been flushed.
const backlogLook = 20 * time.Millisecond

// turn opens the next epoch if e is the open one still. Its flush waits for the
// requests of e.
func (es *epochs) turn(e *view.OpenEpoch) {
	es.epochMu.Lock()
	defer es.epochMu.Unlock()
	if es.epoch == e && !es.closed.Load() {
		es.openEpoch(e.ID + 1)
	}
}

// openEpoch makes a new epoch the current one. The caller holds epochMu, or is
// alone.
func (es *epochs) openEpoch(id uint64) *view.OpenEpoch {
	e := view.NewOpenEpoch(id, es.options.Now())
	if version := es.options.MapVersion; version != nil {
		e.MapVersion = version()
	}
	if old := es.epoch; old != nil && es.held(old.ID) {
		old.CountsByBytes = true
	}
	es.epoch = e
	es.room.open.Store(e)
	es.current.Swap(func(v *view.View) { v.Open(e) })
	return e
}

// epochSeconds is the age of the open epoch, for the metrics.
func (es *epochs) epochSeconds() float64 {
	es.epochMu.RLock()
	defer es.epochMu.RUnlock()
	if es.epoch == nil {
		return 0
	}
	return es.options.Now().Sub(es.epoch.Opened).Round(time.Millisecond).Seconds()
}

// Unflushed returns the oldest epoch that is not in partitions yet: the shared log is needed
// from there on.
func (es *epochs) Unflushed() uint64 {
	v, err := es.current.Acquire()
	if err != nil {
		return 0
	}
	defer es.current.Release(v)
	for _, e := range v.Epochs {
		if !e.Flushed {
			return e.ID
		}
	}
	return 0
}

// Hold keeps epoch and all later ones from being flushed until DeleteBefore has ended for it.
// It is called before the epoch after it is opened.
func (es *epochs) Hold(epoch uint64) {
	es.holds.mu.Lock()
	defer es.holds.mu.Unlock()
	es.holds.from = append(es.holds.from, epoch)
}

func (es *epochs) letGo(epoch uint64) {
	es.holds.mu.Lock()
	defer es.holds.mu.Unlock()
	es.holds.from = slices.DeleteFunc(es.holds.from, func(h uint64) bool { return h == epoch })
	sleep.Wake(es.wake)
}

// held reports whether an epoch must not be flushed yet.
func (es *epochs) held(epoch uint64) bool {
	es.holds.mu.Lock()
	defer es.holds.mu.Unlock()
	return len(es.holds.from) > 0 && epoch >= slices.Min(es.holds.from)
}

// recovery is the part of a start that goes on while appends are taken: the log is
// replayed into its epochs, which lie before the open one. Samples are a set, so it
// does not matter that later ones come first.
type recovery struct {
	cancel context.CancelFunc
	done   chan struct{} // closed when the log is replayed, or cannot be
	err    error         // why it cannot be; set before done is closed
	// damaged is how many places of the log were left out, and nameless how many samples
	// because the labels of their series lay there.
	damaged, nameless atomic.Int64
}

// Recovered waits until what the log held is in memory, and returns why it cannot be.
func (r *recovery) Recovered(ctx context.Context) error {
	if !sleep.On(ctx, r.done) {
		return ctx.Err()
	}
	return r.err
}

// recovering reports whether the log is being replayed.
func (r *recovery) recovering() bool {
	return !sleep.Ended(r.done)
}
