package forward

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/tsdb/wal"
)

// How a region learns that it has all writes which this shard has acknowledged. No clocks are compared.
//
//  1. Flush draws a ticket, and wakes the sender.
//  2. The sender notes the newest ticket, and then the newest place of the log. That is its goal.
//  3. The sender delivers without waiting for a full batch. At the goal it answers the ticket.

var errNoQueue = errors.New("this node has no queue for the region")

// flushes are the tickets of one destination.
type flushes struct {
	wake chan struct{}

	mu              sync.Mutex
	drawn, answered uint64
	changed         chan struct{} // closed when answered rises; nil without a waiter
	// stopping has the cursor stored before each answer, so that the next sender repeats nothing.
	stopping bool
}

// goal is a place that no write lies behind which was acknowledged before a time.
type goal struct {
	place  wal.Place
	time   time.Time // zero: the sender has no goal
	ticket uint64
	// urgent says that somebody waits for the goal, and stores that the node stops.
	urgent, stores bool
	// passed is the time of the last goal that the sender has reached, or zero.
	passed time.Time
}

// Flush returns once the queue for a peer has passed all writes that were acknowledged before the call.
// In a cluster the caller leads, and has passed a barrier.
func (f *Forwarder) Flush(ctx context.Context, peer string, stopping bool) error {
	_, destinations, _ := f.current()
	d := destinations[regionScheme+peer]
	if d == nil {
		return errNoQueue
	}
	ticket := d.flushes.draw(stopping)
	for changed := d.flushes.open(ticket); changed != nil; changed = d.flushes.open(ticket) {
		if !sleep.On(ctx, changed) {
			return ctx.Err()
		}
	}
	return nil
}

func (f *flushes) draw(stopping bool) (ticket uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.drawn++
	f.stopping = f.stopping || stopping
	sleep.Wake(f.wake)
	return f.drawn
}

// open returns what to wait for, or nil once a ticket is answered.
func (f *flushes) open(ticket uint64) <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if ticket <= f.answered {
		return nil
	}
	if f.changed == nil {
		f.changed = make(chan struct{})
	}
	return f.changed
}

// setGoal takes step 2. A goal stays until it is reached, or a sender with a backlog would reach none.
func (s *sender) setGoal(ctx context.Context) error {
	if s.peer() == "" || s.goal.urgent {
		return nil
	}
	f := &s.state.flushes
	f.mu.Lock()
	next := goal{time: s.options.Now(), ticket: f.drawn, urgent: f.drawn > f.answered, stores: f.stopping, passed: s.goal.passed}
	f.mu.Unlock()
	if next.passed.IsZero() { // What an earlier sender has left goes at once, apart from new writes.
		next.urgent = true
		if err := s.options.Group.Barrier(ctx); err != nil {
			return err
		}
	}
	if s.goal.time.IsZero() || next.urgent {
		next.place = s.newest()
		s.goal = next
	}
	return nil
}

// newest is the end of the log, unless its commits end out of order. An acknowledged record may then lie behind that end.
func (s *sender) newest() wal.Place {
	if log, ok := s.log.(interface{ Newest() wal.Place }); ok {
		return log.Newest()
	}
	return s.log.End()
}

// passGoal takes step 3.
func (s *sender) passGoal() error {
	g, r := s.goal, &s.round
	if g.time.IsZero() || len(r.items) > 0 || r.read.Compare(g.place) < 0 && r.seen.Compare(g.place) < 0 {
		return nil
	}
	if g.stores && s.unstored != 0 {
		if err := s.store(); err != nil {
			return err
		}
	}
	s.goal = goal{passed: g.time}
	f := &s.state.flushes
	f.mu.Lock()
	defer f.mu.Unlock()
	f.answered = g.ticket
	if f.changed != nil {
		close(f.changed)
		f.changed = nil
	}
	return nil
}
