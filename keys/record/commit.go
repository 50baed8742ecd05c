package record

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/txn"
)

// A store may take seconds for Apply, as one does that asks other nodes, and its caller may
// leave meanwhile. A write then goes through these steps:
//
//  1. Its keyspaces are locked, shared unless it reads a range or changes a policy, and then
//     its rows. A caller that leaves while it waits for them writes nothing.
//  2. Conditions are checked against rows that are read now, from the store or its Cache,
//     since another node may have written.
//  3. The store applies the batch, in a goroutine if the caller may leave. If other nodes
//     write to it, it gets an empty one too, so that no answer is of the past.
//  4. The caller gets the answer, or has left with ErrUnknown.
//  5. The rows are unlocked, not before Apply has returned: the next write's condition
//     sees what has become of this one.

// write is what operations do to the store, and what that will leave.
type write struct {
	store  kv.Store // for what is read and written under the lock
	fenced bool     // another node may have written what is read
	now    time.Time
	batch  kv.Batch
	left   []garbage
	unlock func() // nil once a goroutine has to

	options   *Options
	events    map[string][][]byte // by watched keyspace, encoded
	more      func(*txn.Tx) error // further writes in the same batch, if set
	ahead     map[string][]byte   // what Options.GetMany has read
	reading   func(bytes int) error
	readBytes int
	outcome   error // of apply
}

// begin locks rows and whole keyspaces for a write, which is to be ended.
func (s *Store) begin(ctx context.Context, rows [][]byte, whole []Keyspace) (*write, error) {
	w := s.newWrite() // The fence comes first: a later term may have prepared transactions that lock has missed.
	var err error
	if w.unlock, err = s.lock(ctx, rows, whole); err != nil {
		return nil, err
	}
	w.now = s.options.Now()
	return w, nil
}

func (s *Store) newWrite() *write {
	w := &write{store: s.store, options: &s.options}
	if s.replicated != nil {
		w.store = s.replicated.Fence()
		w.fenced = true
	}
	return w
}

// lock takes this node's locks, and then waits for prepared transactions. None can be added meanwhile.
func (s *Store) lock(ctx context.Context, rows [][]byte, whole []Keyspace) (unlock func(), err error) {
	unlockSpaces, err := s.spaces.lock(ctx, rows, whole)
	if err != nil {
		return nil, fmt.Errorf("%w: another one of the keyspace goes on: %w", ErrBusy, err)
	}
	unlockRows, err := s.locks.lock(ctx, rows...)
	if err != nil {
		unlockSpaces()
		return nil, fmt.Errorf("%w: another one of the key goes on: %w", ErrBusy, err)
	}
	unlock = func() {
		unlockRows()
		unlockSpaces()
	}
	var prefixes [][]byte
	for _, k := range whole {
		prefixes = append(prefixes, k.prefix)
	}
	if err := s.options.Prepared.AwaitLocks(ctx, rows, prefixes); err != nil {
		unlock()
		return nil, err
	}
	return unlock, nil
}

// forget drops what w would write.
func (w *write) forget() {
	w.batch.Reset()
	w.left, w.events, w.more = nil, nil, nil
}

// end unlocks the rows, unless the write continues.
func (w *write) end() {
	if w.unlock != nil {
		w.unlock()
	}
}

// commit applies w. When ctx ends before the store has answered, it returns ErrUnknown, and
// the write continues.
func (s *Store) commit(ctx context.Context, w *write, durability kv.Durability) error {
	if len(w.batch.Ops()) == 0 && w.more == nil && !w.fenced {
		return nil
	}
	if ctx.Done() == nil {
		err := w.apply(durability)
		w.outcome = err
		if err == nil {
			s.clean(w)
		}
		return err
	}
	select {
	case s.slots <- struct{}{}:
	default:
		return fmt.Errorf("%w: %d others still wait for the store", ErrBusy, cap(s.slots))
	}
	unlock := w.unlock
	w.unlock = nil
	applied, gone := make(chan error), make(chan func(), 1)
	go func() {
		defer func() { <-s.slots }()
		defer unlock()
		err := w.apply(durability)
		w.outcome = err
		select {
		case applied <- err:
		case forget := <-gone:
			forget()
		}
		if err == nil {
			s.clean(w)
		}
	}()
	select {
	case err := <-applied:
		return err
	case <-ctx.Done():
		gone <- s.hold(&w.batch)
		return fmt.Errorf("%w: %w", ErrUnknown, ctx.Err())
	}
}

// refuse returns why w does not happen: err, unless that is a condition which was checked
// against rows of the past.
func (s *Store) refuse(ctx context.Context, w *write, err error) error {
	if !w.fenced || !errors.Is(err, ErrCondition) {
		return err
	}
	w.forget()
	lost := s.commit(ctx, w, kv.NoSync)
	switch {
	case lost == nil:
		return err
	case errors.Is(lost, ErrUnknown):
		return fmt.Errorf("%w: the present state is not known: %w", ErrBusy, context.Cause(ctx))
	}
	return fmt.Errorf("check condition: %w", lost)
}

// hold charges what a write holds whose caller has left, until forget is called.
func (s *Store) hold(b *kv.Batch) (forget func()) {
	size := 0
	for _, op := range b.Ops() {
		size += len(op.Key) + len(op.Value)
	}
	held := s.options.Memory.Lasting()
	held.Add(int64(size))
	return held.Close
}

// Close waits for the writes whose callers have left; later ones whose callers may leave
// are refused. It is called before the kv.Store below is closed, and returns once that has
// answered them all.
func (s *Store) Close() {
	s.closing.Do(func() {
		for range cap(s.slots) {
			s.slots <- struct{}{}
		}
	})
}
