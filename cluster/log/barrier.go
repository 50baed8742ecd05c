package log

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
)

// patienceTicks is how long an answer to a barrier is waited for before it is asked for
// again: questions and answers may be lost.
const patienceTicks = 3

// reader is a caller of Barrier. Group.mu guards it.
type reader struct {
	round uint64 // the first that was asked after it came; 0: none yet
	index uint64 // what has to be applied
	done  chan error
}

// readers are the callers of Barrier.
type readers struct {
	asking   []*reader // wait for an index
	answered []*reader // wait until theirs is applied
	round    uint64    // the last that was asked
	quiet    int       // ticks since then
	life     uint64    // tells this life's rounds from an earlier one's
	latest   uint64    // the index of the last answer
}

// Barrier returns once all entries that were acknowledged anywhere before the call are
// applied here. A majority has to confirm it. Callers that wait together share a round.
func (g *Group) Barrier(ctx context.Context) error {
	r := &reader{done: make(chan error, 1)}
	g.mu.Lock()
	if g.err != nil {
		defer g.mu.Unlock()
		return fmt.Errorf("barrier: %w", g.err)
	}
	g.readers.asking = append(g.readers.asking, r)
	g.mu.Unlock()
	g.host.wake()
	select {
	case err := <-r.done:
		if err != nil {
			return fmt.Errorf("barrier: %w", err)
		}
		return nil
	case <-ctx.Done():
		g.mu.Lock()
		defer g.mu.Unlock()
		is := func(x *reader) bool { return x == r }
		g.readers.asking = slices.DeleteFunc(g.readers.asking, is)
		g.readers.answered = slices.DeleteFunc(g.readers.answered, is)
		return fmt.Errorf("barrier: %w", context.Cause(ctx))
	}
}

// ask begins a round for all who wait, unless one is under way.
func (g *Group) ask(tick bool) {
	g.mu.Lock()
	r := &g.readers
	if tick {
		r.quiet++
	}
	underWay := len(r.asking) > 0 && r.asking[0].round > 0 && r.quiet < patienceTicks
	if len(r.asking) == 0 || underWay || !g.settled() {
		g.mu.Unlock()
		return
	}
	r.round++
	r.quiet = 0
	for _, x := range r.asking {
		if x.round == 0 {
			x.round = r.round
		}
	}
	question := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, r.life), r.round)
	g.mu.Unlock()
	g.raw.ReadIndex(question)
}

// answer takes the leader's answer: all that was acknowledged before the round is at or
// before index.
func (r *readers) answer(question []byte, index, applied uint64) {
	if len(question) != 16 || binary.BigEndian.Uint64(question) != r.life {
		return
	}
	round := binary.BigEndian.Uint64(question[8:])
	r.latest = max(r.latest, index)
	rest := r.asking[:0]
	for _, x := range r.asking {
		if x.round == 0 || x.round > round {
			rest = append(rest, x)
			continue
		}
		x.index = index
		r.answered = append(r.answered, x)
	}
	clear(r.asking[len(rest):])
	r.asking = rest
	r.release(applied)
}

// release lets those go on whose index is applied.
func (r *readers) release(applied uint64) {
	if len(r.answered) == 0 {
		return
	}
	r.answered = slices.DeleteFunc(r.answered, func(x *reader) bool {
		if x.index > applied {
			return false
		}
		x.done <- nil
		return true
	})
}

func (r *readers) end(err error) {
	for _, x := range slices.Concat(r.asking, r.answered) {
		x.done <- err
	}
	r.asking, r.answered = nil, nil
}
