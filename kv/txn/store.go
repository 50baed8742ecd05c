package txn

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
)

// BytesMax bounds the keys and values that one transaction writes.
const BytesMax = 100 << 20

// Options tunes a Store; the zero value works.
type Options struct {
	// WaitingMax bounds the transactions that wait in one lane; the default is 16,384.
	WaitingMax int
	// Origin is that of the store's history.
	Origin Origin
}

// Store runs the transactions of one node.
type Store struct {
	rows       kv.Store
	replicated kv.Replicated // nil: the node is alone
	options    Options
	observers  observers
	commits    sync.WaitGroup
	// full records that the disk has refused a batch, and has taken none since that needs space.
	// A group then ends with its first writer, so that a refusal costs only that one.
	full atomic.Bool

	mu     sync.Mutex
	lanes  map[string]*lane // those whose turn is taken
	closed bool
}

// New returns a Store on store, which outlives it. On a single node replicated is nil.
func New(store kv.Store, replicated kv.Replicated, options Options) *Store {
	if options.WaitingMax <= 0 {
		options.WaitingMax = 16384
	}
	s := &Store{rows: store, replicated: replicated, options: options, lanes: map[string]*lane{}}
	if replicated != nil {
		replicated.Observe(s.observers.begin)
	} else {
		s.rows = observed{store, &s.observers}
	}
	return s
}

// Rows returns the store for writers that have locks of their own. Observers see their batches.
func (s *Store) Rows() kv.Store { return s.rows }

// Replicated returns the argument of New.
func (s *Store) Replicated() kv.Replicated { return s.replicated }

// Leads reports whether this node may write now, as far as it knows.
func (s *Store) Leads() bool { return s.replicated == nil || s.replicated.Leads() }

// Doubt is that of kv.Disk. After an error, transactions that have begun fail.
func (s *Store) Doubt(key []byte, cause error) error { return s.rows.Disk().Doubt(key, cause) }

// Update runs change once, in the caller's goroutine, after the earlier transactions of the
// lane. If change returns nil, its writes are durable when Update returns. Otherwise they are
// dropped, and Update returns that error as it is.
//
// If ctx ends first, the error wraps ErrBusy when change has not run, and kv.ErrUnconfirmed
// when its writes may still be applied. Lanes must not write the same rows.
//
// When the disk has just become full, kv.ErrFull may be due to an earlier transaction of the
// same batch. Nothing was written, and a second try is judged by itself.
func (s *Store) Update(ctx context.Context, lane string, change func(*Tx) error) error {
	if !s.Leads() {
		return fmt.Errorf("begin transaction: %w", kv.ErrNotLeader)
	}
	l, err := s.enter(ctx, lane)
	if err != nil {
		return fmt.Errorf("begin transaction: %w", err)
	}
	g, reader, refused := s.run(l, change)
	if !sleep.On(ctx, g.done) {
		if refused != nil {
			return fmt.Errorf("%w: the present state is not known: %w", ErrBusy, ctx.Err())
		}
		return fmt.Errorf("commit transaction: %w: %w", kv.ErrUnconfirmed, ctx.Err())
	}
	if err = g.err; reader {
		err = g.readErr
	}
	if err != nil {
		return fmt.Errorf("commit transaction: %w", err)
	}
	return refused
}

// View returns a snapshot in which all writes of the lane are durable. It has every
// transaction that this node had completed before the call.
func (s *Store) View(ctx context.Context, lane string) (kv.Snapshot, error) {
	snapshot := s.rows.Snapshot()
	if s.replicated != nil { // it applies only what is committed
		return snapshot, nil
	}
	var syncing *group
	s.mu.Lock()
	if l := s.lanes[lane]; l != nil {
		syncing = l.committing
	}
	s.mu.Unlock()
	if syncing == nil {
		return snapshot, nil
	}
	return onceDurable(ctx, snapshot, syncing)
}

// ViewAll is View for all lanes.
func (s *Store) ViewAll(ctx context.Context) (kv.Snapshot, error) {
	snapshot := s.rows.Snapshot()
	if s.replicated != nil {
		return snapshot, nil
	}
	var syncing []*group
	s.mu.Lock()
	for _, l := range s.lanes {
		if l.committing != nil {
			syncing = append(syncing, l.committing)
		}
	}
	s.mu.Unlock()
	return onceDurable(ctx, snapshot, syncing...)
}

func onceDurable(ctx context.Context, snapshot kv.Snapshot, syncing ...*group) (kv.Snapshot, error) {
	for _, g := range syncing {
		if !sleep.On(ctx, g.done) {
			_ = snapshot.Close() // nothing was read
			return nil, fmt.Errorf("wait for a commit: %w", ctx.Err())
		}
	}
	return snapshot, nil
}

// Close refuses new transactions and waits for those that have begun.
func (s *Store) Close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.commits.Wait()
}
