package strong

import (
	"context"
	"fmt"

	"github.com/varve-db/varve/kv"
)

// Term is a period in which this node leads. It serves a single writer that keeps state in
// memory, and drops that state at its first error. Unlike those of Fence, its calls end with
// their context.
type Term struct {
	store  *Store
	number uint64
	era    uint64 // of the Guard
}

// BeginTerm returns once this node has applied every batch that can still be committed, even
// one that an earlier Term gave up waiting for. Only the leader can: kv.ErrNotLeader.
func (s *Store) BeginTerm(ctx context.Context) (*Term, error) {
	t := &Term{s, s.machine.leads.Load(), s.machine.guard.era.Load()}
	if t.number == anyTerm {
		return nil, fmt.Errorf("begin term: %w", kv.ErrNotLeader)
	}
	if err := t.propose(ctx, &kv.Batch{}); err != nil {
		return nil, fmt.Errorf("begin term: %w", err)
	}
	return t, nil
}

// Current reports whether the term goes on, as far as this node knows.
func (t *Term) Current() bool { return t.store.Leads() && t.store.machine.leads.Load() == t.number }

// Room returns an error that wraps kv.ErrFull while the disks of too many nodes are full.
func (t *Term) Room() error { return t.store.group.Room() }

// Commit makes batch durable on a majority and applies it here. The batch has to fit one entry.
// Success also proves that no other node has led before the call; an empty batch asks only that.
func (t *Term) Commit(ctx context.Context, batch *kv.Batch) error {
	if err := t.store.machine.guard.trusted(t.era); err != nil {
		return err
	}
	if len(batch.Ops()) > 0 {
		return t.propose(ctx, batch)
	}
	if err := t.store.group.Barrier(ctx); err != nil {
		return lost(err)
	}
	if t.store.machine.leads.Load() != t.number {
		return kv.ErrNotLeader
	}
	return nil
}

func (t *Term) propose(ctx context.Context, batch *kv.Batch) error {
	data, err := EncodeRows(batch, t.number)
	if err != nil {
		return err
	}
	void, err := t.store.group.Propose(ctx, data, nil)
	if err != nil {
		return lost(err)
	}
	err, _ = void.(error)
	return err
}
