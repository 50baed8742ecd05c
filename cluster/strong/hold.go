package strong

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/internal/invariant"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
)

const (
	reachLook = 5 * time.Millisecond
	// reachMax is how long a replacement waits for the next entry that it needs.
	reachMax = 20 * time.Second
)

// gate lets a Hold stop the machine before a batch.
type gate struct {
	mu      sync.Mutex
	moved   sync.Cond
	held    bool
	limit   uint64 // the last index that passes while held
	entered uint64 // the last index that has passed
}

func (g *gate) enter(index uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.held && index > g.limit {
		g.moved.Wait()
	}
	invariant.Check(index > g.entered, "a batch is applied once", g.entered, index)
	g.entered = index
}

func (g *gate) set(held bool, limit uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.held = held
	g.limit = limit
	g.moved.Broadcast()
}

// Hold keeps this replica from applying entries, while it fetches rows from another one:
//
//  1. Store.Hold stops the machine at index i. The log still takes entries, and acknowledges them.
//  2. The caller fetches rows from a snapshot of another replica at an index j >= i.
//  3. Replace applies the entries up to j. They write without reading, so damage does not matter.
//  4. Replace syncs them, and then switches the rows.
//
// So the store has the state of one index at every moment, also after a crash.
type Hold struct {
	store *Store
	index uint64
}

// Hold stops the machine until Release. There is one Hold at a time.
func (s *Store) Hold() (*Hold, error) {
	g := &s.machine.gate
	g.mu.Lock()
	if g.held {
		g.mu.Unlock()
		return nil, errors.New("hold the log: another repair does")
	}
	g.held = true
	g.limit = g.entered
	h := &Hold{store: s, index: g.entered}
	g.mu.Unlock()
	marked, err := s.Index(s.machine.base) // after a start it is above what has entered
	if err != nil {
		h.Release()
		return nil, fmt.Errorf("hold the log: %w", err)
	}
	h.index = max(h.index, marked)
	return h, nil
}

// Index returns the index of the last entry of rows that r has: the store, or a snapshot of it.
func (s *Store) Index(r kv.Reader) (uint64, error) { return log.Marked(r, s.id) }

// Index returns where the machine has stopped.
func (h *Hold) Index() uint64 { return h.index }

// Release resumes the machine.
func (h *Hold) Release() { h.store.machine.gate.set(false, 0) }

// Reach brings this replica to an index, and makes that state durable.
func (h *Hold) Reach(ctx context.Context, index uint64) error {
	if index < h.index {
		return fmt.Errorf("the rows are of entry %d, and this node has applied entry %d already", index, h.index)
	}
	h.index = index
	h.store.machine.gate.set(true, index)
	base := h.store.machine.base
	for last, waited := uint64(0), time.Duration(0); ; waited += reachLook {
		at, err := h.store.Index(base)
		invariant.Check(err != nil || at <= index, "a held replica does not pass its index", at, index)
		switch {
		case err != nil:
			return err
		case at == index:
			return base.Disk().SyncLog()
		case at != last:
			last = at
			waited = 0
		case waited > reachMax:
			return fmt.Errorf("the log stands at entry %d, and the rows are of entry %d", at, index)
		}
		if !sleep.For(ctx, reachLook) {
			return ctx.Err()
		}
	}
}

// Replace reaches index and calls switchRows, which gives the spans the rows of that index.
// Observers see the deletion of the spans, and so empty their caches. Snapshots and leases end.
func (h *Hold) Replace(ctx context.Context, index uint64, spans []Span, switchRows func() error) error {
	if err := h.Reach(ctx, index); err != nil {
		return err
	}
	m := h.store.machine
	defer m.observeDeletion(spans)()
	g := m.guard
	g.replacing.Lock()
	defer g.replacing.Unlock()
	g.era.Add(1)
	defer g.era.Add(1)
	if err := switchRows(); err != nil {
		return err
	}
	for _, s := range spans {
		g.Trust(s)
	}
	return nil
}

// Distrust is that of the Guard, and empties the caches too. No read may be under way in its
// goroutine.
func (s *Store) Distrust(spans []Span) {
	defer s.machine.observeDeletion(spans)()
	for _, one := range spans {
		s.machine.guard.Distrust(one)
	}
}

// observeDeletion shows observers a batch that deletes the spans.
func (m *machine) observeDeletion(spans []Span) (done func()) {
	observer := m.observer.Load()
	if observer == nil {
		return func() {}
	}
	var b kv.Batch
	for _, s := range spans {
		b.DeleteRange(s.Lower, s.Upper)
	}
	return (*observer)(&b)
}
