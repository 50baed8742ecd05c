package alertmanager

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
)

const (
	// batchBytes ends a batch, well below the size of an entry in a cluster's log.
	batchBytes = 1 << 20
	// reserveBytesMax is how much of the disk's reserve one spell of a full disk may use.
	reserveBytesMax = 4 << 20
	// pendingMax bounds the deletions that wait. Other changes are bounded by the state.
	pendingMax = 500_000
	// writeInterval is how long a change that nobody waits for may stay unwritten.
	writeInterval = time.Second
	// syncWaitMax is how long a notification waits for the store.
	syncWaitMax = 2 * time.Second
	// sweepInterval is how often expired silences and log entries are removed.
	sweepInterval = 15 * time.Minute
)

// journal writes changed rows in rounds, so that concurrent changes share an fsync. It
// keeps the newest change of each row until the store has taken it.
type journal struct {
	store   kv.Store
	leads   func() bool // false once another node may have written rows
	log     *slog.Logger
	metrics *metrics
	wake    chan struct{}
	// news changes after each write of more than refreshes. It begins with the time, so sessions differ.
	news atomic.Int64

	// Only run uses these.
	reserveBytes int
	failing      bool
	keepExpired  time.Duration // how long rows stay after they have expired

	mu      sync.Mutex
	pending map[string]*change
	next    *round
}

// change is a row's new value; nil deletes the row.
type change struct {
	key   string
	value []byte
	// refresh marks an alert that was only sent again. It may wait for free space.
	refresh bool
}

// round is one attempt to write all pending changes.
type round struct {
	done chan struct{}
	err  error
}

func newJournal(store kv.Store, leads func() bool, log *slog.Logger, m *metrics) *journal {
	j := &journal{
		store: store, leads: leads, log: log, metrics: m, wake: make(chan struct{}, 1),
		pending: map[string]*change{}, next: &round{done: make(chan struct{})},
	}
	j.news.Store(time.Now().UnixNano())
	return j
}

// record notes a change for the next round.
func (j *journal) record(c change) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if before := j.pending[c.key]; before != nil && !before.refresh {
		c.refresh = false
	}
	j.pending[c.key] = &c
	if c.value == nil && len(j.pending) > pendingMax {
		delete(j.pending, c.key) // a sweep or the next start finds the row, if it was written
	}
}

// sync returns nil once all earlier changes are durable. On a full disk it does not wait
// for refreshes.
func (j *journal) sync(ctx context.Context) error {
	j.mu.Lock()
	r, idle := j.next, len(j.pending) == 0
	j.mu.Unlock()
	if idle {
		return nil
	}
	sleep.Wake(j.wake)
	if !sleep.On(ctx, r.done) {
		return ctx.Err()
	}
	return r.err
}

// trySync is sync for notifications, which must go out on a failing or stalled disk too.
func (j *journal) trySync() {
	ctx, cancel := context.WithTimeout(context.Background(), syncWaitMax)
	defer cancel()
	_ = j.sync(ctx) // writeRound reports failures, and the next round tries again
}

// run writes until ctx ends, and once more then.
func (j *journal) run(ctx context.Context) {
	write, sweep := time.NewTicker(writeInterval), time.NewTicker(sweepInterval)
	defer write.Stop()
	defer sweep.Stop()
	for last := false; !last; j.writeRound() {
		select {
		case <-ctx.Done():
			last = true
		case <-j.wake:
		case <-write.C:
		case now := <-sweep.C:
			j.sweep(now.Add(-j.keepExpired))
		}
	}
	j.next.err = ErrInactive
	close(j.next.done)
	j.metrics.unsaved.Set(0)
}

func (j *journal) writeRound() {
	j.mu.Lock()
	r := j.next
	j.next = &round{done: make(chan struct{})}
	j.mu.Unlock()
	defer close(r.done)
	step := j.metrics.lastError.Begin()
	defer step.End()
	changes := j.changes(true)
	if len(changes) == 0 {
		return
	}
	err := j.write(changes, false)
	if r.err = err; errors.Is(err, kv.ErrFull) {
		r.err = j.write(j.changes(false), true)
	}
	if err == nil {
		j.reserveBytes, j.failing = 0, false
		j.metrics.unsaved.Set(0)
		return
	}
	j.metrics.writeFailures.Inc()
	if !errors.Is(err, ErrInactive) {
		step.Fail(err)
	}
	j.metrics.unsaved.Set(float64(len(j.changes(true))))
	switch {
	case j.failing:
	case errors.Is(err, ErrInactive), errors.Is(err, kv.ErrNotLeader), errors.Is(err, kv.ErrUnconfirmed):
		j.log.Warn("last changes of the Alertmanager not stored, the leader has changed or lacks a majority", "err", err)
	default:
		j.log.Error("state of the Alertmanager not stored, trying again each second", "err", err)
	}
	j.failing = true
}

func (j *journal) changes(withRefreshes bool) (list []*change) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, c := range j.pending {
		if withRefreshes || !c.refresh {
			list = append(list, c)
		}
	}
	return list
}

// write stores changes batch by batch, and stops at the first error.
func (j *journal) write(changes []*change, useReserve bool) error {
	for len(changes) > 0 {
		batch, size := firstBatch(changes)
		if useReserve && j.reserveBytes+size <= reserveBytesMax {
			batch.UseReserve()
		}
		if !j.leads() {
			return ErrInactive
		}
		count := len(batch.Ops())
		if err := j.store.Apply(batch, kv.Sync); err != nil {
			return err
		}
		if useReserve {
			j.reserveBytes += size
		}
		if slices.ContainsFunc(changes[:count], func(c *change) bool { return !c.refresh }) {
			j.news.Add(1)
		}
		j.forget(changes[:count])
		changes = changes[count:]
	}
	return nil
}

func firstBatch(changes []*change) (batch *kv.Batch, size int) {
	batch = &kv.Batch{}
	for _, c := range changes {
		if c.value == nil {
			batch.Delete([]byte(c.key))
		} else {
			batch.Set([]byte(c.key), c.value)
		}
		if size += len(c.key) + len(c.value); size >= batchBytes {
			break
		}
	}
	return batch, size
}

// forget drops written changes, unless their row has changed again.
func (j *journal) forget(written []*change) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, c := range written {
		if j.pending[c.key] == c {
			delete(j.pending, c.key)
		}
	}
}

// sweep deletes expired rows. It runs between rounds, so a newer value is still pending.
func (j *journal) sweep(now time.Time) {
	err := scanRows(j.store, j.log, func(r row) error {
		j.mu.Lock()
		defer j.mu.Unlock()
		if key := string(r.key); r.kind != kindAlert && r.expires.Before(now) && j.pending[key] == nil {
			j.pending[key] = &change{key: key}
		}
		return nil
	})
	if err != nil {
		j.log.Warn("expired silences and log entries not removed", "err", err)
	}
}
