package strong

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/kv"
)

// Store is this node's copy of the common rows. Reads go to the store below, through a Guard.
type Store struct {
	kv.Store
	machine *machine
	group   *log.Group
	id      uint16     // of the group
	cutting sync.Mutex // held by who writes parts: see parts
}

var _ kv.Replicated = (*Store)(nil)

// Open starts a group of host, whose store is base. The group has to be founded.
func Open(host *log.Host, group uint16, base kv.Store) (*Store, error) {
	m := &machine{base: base}
	m.guard = newGuard(base, m.alone)
	m.gate.moved.L = &m.gate.mu
	s := &Store{Store: m.guard, machine: m, id: group}
	var err error
	if s.group, err = host.Group(group, s.machine); err != nil {
		return nil, fmt.Errorf("open replicated rows: %w", err)
	}
	s.machine.group.Store(s.group)
	return s, nil
}

// Group returns the log, for barriers, members and its state.
func (s *Store) Group() *log.Group { return s.group }

// RowsVersion rises after the log has changed a row of the family Node here.
func (s *Store) RowsVersion() uint64 { return s.machine.nodeRows.Load() }

// VotedAsCopy returns the time of the log's last open vote, or zero.
func (s *Store) VotedAsCopy() time.Time {
	if d := s.group.OpenVotes(); d != nil {
		return d.Voted
	}
	return time.Time{}
}

// IsCopy reports whether the folder is a copy that has yet to catch up with the log.
func (s *Store) IsCopy() bool { return s.group.Doubt() != nil }

// Guard returns the store below, with reads that fail at damage.
func (s *Store) Guard() *Guard { return s.machine.guard }

// Observe implements kv.Replicated. A Store has one observer.
func (s *Store) Observe(observer func(*kv.Batch) (done func())) { s.machine.observer.Store(&observer) }

// Close does nothing: the host ends the group, and the store below has other users.
func (s *Store) Close() error { return nil }

// Apply has batch applied on all nodes, and on this one before it returns. Only the leader
// can: else the error is kv.ErrNotLeader. It is durable on a majority in any case.
func (s *Store) Apply(batch *kv.Batch, _ kv.Durability) error {
	if len(batch.Ops()) == 0 {
		return nil
	}
	return s.apply(batch, anyTerm)
}

func (s *Store) apply(batch *kv.Batch, term uint64) error {
	if !batch.Relieves() {
		if err := s.group.Room(); err != nil {
			return fmt.Errorf("replicate batch: %w", err)
		}
	}
	data, err := EncodeRows(batch, term)
	if err != nil {
		return fmt.Errorf("replicate batch: %w", err)
	}
	if len(data) <= log.EntryBytesMax {
		err = s.propose(data)
	} else {
		err = s.proposeParts(data)
	}
	if err != nil {
		return fmt.Errorf("replicate batch: %w", err)
	}
	return nil
}

// propose returns once the fate of an entry is known.
func (s *Store) propose(data []byte) error {
	void, err := s.group.Propose(context.Background(), data, nil)
	if err != nil {
		return lost(err)
	}
	err, _ = void.(error)
	return err
}

// lost says in the words of kv why a log did not take something.
func lost(err error) error {
	switch {
	case errors.Is(err, log.ErrUnknown): // It comes first, since its cause may be any of the others.
		return fmt.Errorf("%w: %w", kv.ErrUnconfirmed, err)
	case errors.Is(err, log.ErrNotLeader):
		return fmt.Errorf("%w: %w", kv.ErrNotLeader, err)
	case errors.Is(err, kv.ErrFull):
		return err
	case errors.Is(err, log.ErrClosed):
		return fmt.Errorf("%w: %w", kv.ErrClosed, err)
	}
	return fmt.Errorf("%w: %w", kv.ErrUnconfirmed, err) // the group has ended over an entry, maybe this one
}

// Leads implements kv.Replicated.
func (s *Store) Leads() bool {
	leader, term := s.group.Leader()
	return leader != 0 && term == s.machine.leads.Load()
}

// aheadMax is by how many calls a paced writer may lead the slowest node.
const aheadMax = 2

// Pace implements kv.Replicated. It does not wait for replicas that are away or far behind.
func (s *Store) Pace() (wait func()) {
	var applied [aheadMax]uint64
	return func() {
		s.group.WaitForMembers(applied[0])
		copy(applied[:], applied[1:])
		applied[aheadMax-1] = s.group.Status().Applied
	}
}

// Fence implements kv.Replicated.
//
// The entry of a fenced batch names the term in which this node leads, and has applied all of
// earlier terms. An entry that gets into the log under another term is void. Writers of
// one term are all on this node: they exclude each other by locks.
func (s *Store) Fence() kv.Store {
	return fenced{s, s.machine.leads.Load(), s.machine.guard.era.Load()}
}

type fenced struct {
	*Store
	term uint64
	era  uint64 // of the Guard
}

func (f fenced) Apply(batch *kv.Batch, _ kv.Durability) error {
	if f.term == 0 {
		return fmt.Errorf("replicate batch: %w", kv.ErrNotLeader)
	}
	if err := f.machine.guard.trusted(f.era); err != nil {
		return fmt.Errorf("replicate batch: %w", err)
	}
	if len(batch.Ops()) == 0 {
		return f.confirm()
	}
	return f.apply(batch, f.term)
}

// confirm returns nil if no other node has written before the call. Then all that was
// acknowledged anywhere is applied here, and none of it is of a later term.
func (f fenced) confirm() error {
	if err := f.group.Barrier(context.Background()); err != nil {
		return fmt.Errorf("confirm what was read: %w", lost(err))
	}
	if f.machine.leads.Load() != f.term {
		return fmt.Errorf("confirm what was read: %w", kv.ErrNotLeader)
	}
	return nil
}
