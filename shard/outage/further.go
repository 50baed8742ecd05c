package outage

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
)

// missAfter is how long a further leader calls the first shard in vain, until its heartbeats say so.
const missAfter = 10 * time.Second

// Through returns a Send to the first shard's leader that notes whether the leader answers.
func (w *Watch) Through(send call.Send) call.Send {
	return func(ctx context.Context, shard placement.Number, r call.Request) ([]byte, error) {
		began := w.o.Now()
		reply, err := send(ctx, shard, r)
		w.mu.Lock()
		defer w.mu.Unlock()
		switch {
		case err == nil:
			w.missed = time.Time{}
			w.endLocked()
		case errors.Is(err, lead.ErrNoLeader), errors.Is(err, context.DeadlineExceeded):
			w.missed = cmp.Or(w.missed, began)
		}
		return reply, err
	}
}

// SeveralShards reports whether more than one shard serves.
func (w *Watch) SeveralShards() bool { return len(w.o.Directory.Newest().Serving()) > 1 }

// Leaderless returns the further shards that the first one would have left out by now.
func (w *Watch) Leaderless() (shards []placement.Number) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for n, s := range w.shards {
		if n != placement.First && w.o.Now().Sub(s.led) >= leaveOutAfter {
			shards = append(shards, n)
		}
	}
	return shards
}

// MissesFirst is the bit in the heartbeats of this node. It counts while the node leads.
func (w *Watch) MissesFirst() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.missesLocked()
}

func (w *Watch) missesLocked() bool {
	return !w.missed.IsZero() && w.o.Now().Sub(w.missed) >= missAfter
}

// agreedLocked reports whether this shard and more than half of the further shards miss the first one.
func (w *Watch) agreedLocked(leads bool) bool {
	votes := 0
	for n, s := range w.shards {
		if s.misses && w.ledLocked(n) {
			votes++
		} else if n == w.o.Directory.Shard() && w.ledLocked(n) {
			return false
		}
	}
	return 2*votes > len(w.shards)-1 && (!leads || w.missesLocked())
}

// agree begins or ends an absence. It takes and returns the start of the one that Duties.Back has yet to end.
func (w *Watch) agree(ctx context.Context, duties Duties, began time.Time) time.Time {
	leads := w.o.Group.View().Here
	w.mu.Lock()
	agreed := w.agreedLocked(leads)
	if agreed {
		began = cmp.Or(began, w.missed, w.o.Now().Add(-missAfter))
	}
	if !leads { // A new leader goes on with the bit of the old one.
		w.missed = time.Time{}
		if agreed {
			w.missed = began
		}
	}
	back := !began.IsZero() && w.missed.IsZero()
	w.mu.Unlock()
	if agreed {
		duties.Alone(began)
	}
	w.stopped.Store(agreed && leads && duties.Evaluates != nil && !duties.Evaluates())
	w.declare(agreed, leads, began)
	if back {
		duties.Back(began, w.takeGone(leads))
		return time.Time{}
	}
	// The first shard may have died while it handed out a map. Package join fetches that map.
	if d := w.o.Directory; agreed && leads && d.Newest().Version > d.Logged().Version {
		ctx, cancel := context.WithTimeout(ctx, lookEvery)
		defer cancel()
		_ = d.Follow(ctx, d.Newest()) // The next look tries again.
	}
	return began
}

// declare tells reads and rules, unless the first shard has answered since the agreement.
func (w *Watch) declare(agreed, leads bool, since time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !agreed || !w.agreedLocked(leads) {
		w.endLocked()
		return
	}
	if w.since.IsZero() {
		w.o.Log.Warn("shard 1 is away, and the other shards go on without it")
	}
	w.since = since
	w.o.Directory.SetFirstAway(true)
	for n, s := range w.shards {
		s.wentOn = s.wentOn || s.misses && w.ledLocked(n)
	}
}

func (w *Watch) endLocked() {
	if !w.since.IsZero() {
		w.o.Log.Info("shard 1 no longer counts as away")
		w.since = time.Time{}
		w.o.Directory.SetFirstAway(false)
	}
}

// takeGone returns the argument of Duties.Back at the leader of the lowest shard that went on and has a leader.
func (w *Watch) takeGone(leads bool) (gone []placement.Number) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var lowest placement.Number
	for _, n := range slices.Sorted(maps.Keys(w.shards)) {
		if s := w.shards[n]; s.wentOn && w.ledLocked(n) {
			lowest = cmp.Or(lowest, n)
		} else if s.wentOn {
			gone = append(gone, n)
		}
		w.shards[n].wentOn = false
	}
	if !leads || lowest != w.o.Directory.Shard() {
		return nil
	}
	return gone
}

// DeputyShard returns the lowest further shard that owns slots, or else the lowest that serves. It is 0 if none does.
func (w *Watch) DeputyShard() placement.Number {
	m := w.o.Directory.Newest()
	for _, n := range slices.Concat(m.Working(), m.Serving()) {
		if n != placement.First {
			return n
		}
	}
	return 0
}

// Role reports whether this node may become the deputy, and whether it is the deputy.
func (w *Watch) Role() (standsBy, acts bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.DeputyShard() == w.o.Directory.Shard(), w.deputy
}

// RulesStopped is a bit in the heartbeats of this node: it was elected while the first shard is away, and has no lease.
func (w *Watch) RulesStopped() bool { return w.stopped.Load() }

// Succeeds reports whether another node may have been the deputy in the present absence.
func (w *Watch) Succeeds() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.succeeds
}
