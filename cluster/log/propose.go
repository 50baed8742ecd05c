package log

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/varve-db/varve/internal/sleep"
)

const (
	// proposedBytesMax bounds what a cycle adds to the log, so that it stays short.
	proposedBytesMax = 4 << 20

	// A round costs the same for one small entry as for many. So while there are crowdMin writers or
	// more, a round starts only when all of them wait, when crowdBytes wait, or crowdPause after the last.
	crowdMin   = 9
	crowdBytes = 256 << 10
	crowdPause = 2 * time.Millisecond
)

// proposal is an entry whose caller waits. Group.mu guards it.
type proposal struct {
	data  []byte
	size  int
	local any
	stage stage
	place place // once it is in the log

	done   chan struct{} // closed behind result and err
	result any
	err    error
}

type stage uint8

const (
	queued stage = iota // surely not in the log
	logged              // in the log of this node, at least
	taken               // the machine has it
	given               // up, by its caller
)

func (p *proposal) end(result any, err error) {
	p.result, p.err = result, err
	close(p.done)
}

// proposals are in the order in which they came.
type proposals struct {
	queue  []*proposal
	logged []*proposal
	bytes  int // of those logged

	crowd     int       // The most writers that waited at one time since the last round.
	lastRound time.Time // It added entries.
}

// gathering reports whether the queue waits for more writers.
func (q *proposals) gathering(now time.Time) bool {
	q.crowd = max(q.crowd, len(q.queue)+len(q.logged))
	if len(q.queue) == 0 || q.crowd < crowdMin || len(q.queue) >= q.crowd || now.Sub(q.lastRound) >= crowdPause {
		return false
	}
	bytes := 0
	for _, p := range q.queue {
		bytes += p.size
	}
	return bytes < crowdBytes
}

// Propose adds data to the log and returns what the machine of this node made of it.
// Only the leader can: ErrNotLeader. The entry's Local is local while the caller waits.
//
// Without an end of ctx it returns once the entry's fate is known: it is applied here,
// or another has its place (ErrNotLeader). When ctx ends before the machine has got
// the entry, local is taken back and the error is ErrUnknown, or only that of ctx when
// the entry is surely not in the log. An entry that the machine has got is waited for.
// Data must not be changed before Propose returns; no reference is kept afterwards.
// A machine must not wait for it inside Apply.
func (g *Group) Propose(ctx context.Context, data []byte, local any) (result any, err error) {
	if len(data) == 0 {
		return nil, errors.New("propose: an entry needs data")
	}
	if len(data) > EntryBytesMax {
		return nil, fmt.Errorf("propose %d bytes, the limit is %d: %w", len(data), EntryBytesMax, ErrTooLarge)
	}
	p := &proposal{data: data, size: len(data) + entryOverhead, local: local, done: make(chan struct{})}
	g.mu.Lock()
	if g.err != nil {
		defer g.mu.Unlock()
		return nil, fmt.Errorf("propose: %w", g.err)
	}
	g.proposals.queue = append(g.proposals.queue, p)
	g.mu.Unlock()
	g.host.wake()
	if !sleep.On(ctx, p.done) {
		if err := g.giveUp(p, context.Cause(ctx)); err != nil {
			return nil, fmt.Errorf("propose: %w", err)
		}
		<-p.done
	}
	if p.err != nil {
		return nil, fmt.Errorf("propose: %w", p.err)
	}
	return p.result, nil
}

// giveUp takes p back. It returns nil when the machine has it, or had.
func (g *Group) giveUp(p *proposal, cause error) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch p.stage {
	case queued:
		i := slices.Index(g.proposals.queue, p)
		if i < 0 {
			return nil // it has ended
		}
		g.proposals.queue = slices.Delete(g.proposals.queue, i, i+1)
		return cause
	case logged:
		p.stage, p.local = given, nil
		return fmt.Errorf("%w: %w", ErrUnknown, cause)
	}
	return nil
}

// submit hands waiting proposals to Raft, which copies them, and returns how many. They
// become the last entries of the next Ready.
func (g *Group) submit(now time.Time) []*proposal {
	g.mu.Lock()
	defer g.mu.Unlock()
	q := &g.proposals
	if q.gathering(now) {
		g.host.wakeAt(q.lastRound.Add(crowdPause))
		return nil
	}
	n, bytes := 0, 0
	room := g.host.options.WaitingBytes - q.bytes
	for n < len(q.queue) && bytes < proposedBytesMax && (q.bytes+bytes == 0 || bytes+q.queue[n].size <= room) {
		bytes += q.queue[n].size
		n++
	}
	if n == 0 {
		return nil
	}
	entries := make([]*pb.Entry, n)
	for i, p := range q.queue[:n] {
		entries[i] = &pb.Entry{Data: p.data}
	}
	chosen := slices.Clone(q.queue[:n])
	q.queue = slices.Delete(q.queue, 0, n)
	err := g.raw.Step(&pb.Message{Type: pb.MsgProp.Enum(), From: new(g.host.options.ID), Entries: entries})
	if err != nil { // it leads no more, or is about to hand over
		for _, p := range chosen {
			p.end(nil, ErrNotLeader)
		}
		return nil
	}
	for _, p := range chosen {
		p.stage, p.data, p.place = logged, nil, nowhere
	}
	q.logged = append(q.logged, chosen...)
	q.bytes += bytes
	q.crowd = 0
	q.lastRound = now
	return chosen
}

// nowhere is behind all places.
var nowhere = place{math.MaxUint64, math.MaxUint64}

// locate notes the places that proposals have got.
func (g *Group) locate(submitted []*proposal, entries []*pb.Entry) {
	if len(submitted) == 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, p := range submitted {
		p.place = place{entries[i].GetIndex(), entries[i].GetTerm()}
	}
}

// take returns the proposal that is committed at a place, if there is one. Those before
// it have lost theirs: terms never fall along a log, and within a term it has one order.
func (q *proposals) take(at place) *proposal {
	for len(q.logged) > 0 {
		p := q.logged[0]
		if p.place.term > at.term || p.place.term == at.term && p.place.index > at.index {
			return nil
		}
		q.logged[0] = nil
		q.logged = q.logged[1:]
		q.bytes -= p.size
		if p.place == at {
			return p
		}
		p.end(nil, ErrNotLeader)
	}
	return nil
}

// end ends all waiting proposals.
func (q *proposals) end(err error) {
	for _, p := range q.queue {
		p.end(nil, err)
	}
	for _, p := range q.logged {
		p.end(nil, fmt.Errorf("%w: %w", ErrUnknown, err))
	}
	*q = proposals{}
}
