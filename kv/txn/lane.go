package txn

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/varve-db/varve/internal/invariant"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
)

// A group takes no further transaction once it has reached one of these.
const (
	groupMembersMax = 256
	groupBytesMax   = 1 << 20
)

// lane is a turn that transactions pass on. Store.mu guards waiting and committing.
type lane struct {
	name       string
	waiting    []chan struct{}
	committing *group
	open       *group // The holder of the turn owns it.
}

// group is transactions that are applied as one batch.
type group struct {
	store   kv.Store // fenced in a cluster
	writes  writes
	garbage []garbage
	bytes   int
	joined  []*lane // other lanes whose turn it has
	members int
	readers int // the first members, up to one that writes: they have seen only durable rows

	done chan struct{}
	// What the commit means for the readers, and for all others. Set before done is closed.
	readErr, err error
}

// enter returns once the caller has the turn of a lane.
func (s *Store) enter(ctx context.Context, name string) (*lane, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrBusy, err)
	}
	l, turn, err := s.enqueue(name)
	if turn == nil {
		return l, err
	}
	if sleep.On(ctx, turn) {
		return l, nil
	}
	s.mu.Lock()
	at := slices.Index(l.waiting, turn)
	if at >= 0 {
		l.waiting = slices.Delete(l.waiting, at, at+1)
	}
	s.mu.Unlock()
	if at < 0 { // the turn came at the same time
		s.leave(l)
	}
	return nil, fmt.Errorf("%w: %w", ErrBusy, ctx.Err())
}

// enqueue returns a channel that is closed when the turn comes, or nil if the lane was free.
func (s *Store) enqueue(name string) (*lane, chan struct{}, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.lanes[name]
	switch {
	case s.closed:
		return nil, nil, kv.ErrClosed
	case l == nil:
		l = &lane{name: name}
		s.lanes[name] = l
		s.commits.Add(1)
		return l, nil, nil
	case len(l.waiting) >= s.options.WaitingMax:
		return nil, nil, fmt.Errorf("%w: %d others wait", ErrBusy, len(l.waiting))
	}
	turn := make(chan struct{})
	l.waiting = append(l.waiting, turn)
	return l, turn, nil
}

// run adds a transaction to the open group and gives the turn up, also when change panics.
// reader reports that neither it nor an earlier member has written.
func (s *Store) run(l *lane, change func(*Tx) error) (g *group, reader bool, err error) {
	defer s.leave(l)
	invariant.Check(l.committing == nil, "a transaction runs only after the commit of the earlier group")
	if l.open == nil {
		l.open = &group{store: s.rows, done: make(chan struct{})}
		if s.replicated != nil {
			l.open.store = s.replicated.Fence()
		}
	}
	g = l.open
	g.members++
	invariant.Check(g.members <= groupMembersMax && g.bytes < groupBytesMax, "a full group takes no transaction")
	tx := &Tx{group: g, store: g.store, disk: g.store.Disk(), writes: g.writes.clone()}
	if err = change(tx); err == nil && tx.size > BytesMax {
		err = fmt.Errorf("%w: it writes %d bytes, the limit is %d", ErrTooLarge, tx.size, BytesMax)
	}
	if err == nil {
		g.writes, g.garbage, g.bytes = tx.writes, append(g.garbage, tx.garbage...), g.bytes+tx.size
	}
	if reader = g.bytes == 0; reader {
		g.readers++
	}
	return g, reader, err
}

// leave passes the turn on. It commits the open group first if that is full or nobody waits.
func (s *Store) leave(l *lane) {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := l.open
	switch {
	case g != nil && (len(l.waiting) == 0 || g.members >= groupMembersMax || g.bytes >= groupBytesMax || g.bytes > 0 && s.full.Load()):
		l.open, l.committing = nil, g
		for _, other := range g.joined {
			other.committing = g
		}
		go s.commit(l, g) // its members may stop waiting
	case len(l.waiting) > 0:
		l.committing = nil
		close(l.waiting[0])
		l.waiting = l.waiting[1:]
	default:
		delete(s.lanes, l.name)
		s.commits.Done()
	}
}

func (s *Store) commit(l *lane, g *group) {
	invariant.Check(l.committing == g && l.open == nil, "a lane commits one group at a time")
	s.store(g)
	for _, other := range g.joined {
		s.leave(other)
	}
	s.leave(l)
}

// store applies the batch of a group, and lets its members return.
func (s *Store) store(g *group) {
	defer close(g.done)
	batch := g.writes.batch()
	g.err = s.apply(g, batch)
	g.readErr = g.err
	if errors.Is(g.err, kv.ErrFull) {
		if s.full.Store(true); g.readers > 0 {
			g.readErr = s.apply(g, &kv.Batch{})
		}
	}
	if g.err != nil {
		return
	}
	if s.full.Load() && g.bytes > 0 && !batch.Relieves() {
		s.full.Store(false)
	}
	for _, one := range g.garbage {
		s.rows.Disk().Garbage(one.key, one.size)
	}
}

// apply hands an empty batch only to a cluster, where it confirms what was read.
func (s *Store) apply(g *group, batch *kv.Batch) error {
	if len(batch.Ops()) == 0 && s.replicated == nil {
		return nil
	}
	return g.store.Apply(batch, kv.Sync)
}
