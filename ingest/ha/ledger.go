package ha

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"
)

const (
	// A home enters its buffer in the row for twice leaseEvery, and renews the entry after half of that.
	leaseEvery = 5 * time.Minute
	// leaseSlack is how much older than the oldest buffered sample an entry begins. It spares writes of the row.
	leaseSlack = time.Minute
	// leaseGrace is how long a former home has to pass its buffer on and to remove its entry.
	leaseGrace = 15 * time.Second
	// A row has at most leasesMax entries, each for leaseKept after its end, and until its gap is listed.
	leasesMax, leaseKept = 8, 7 * 24 * time.Hour
)

// lease is an entry of a row. It says that a home has acknowledged samples from From on, which are only in its memory
// and may fill holes, and that it takes none after Until. A home removes its entry when it has no such samples. So an
// entry that has ended stands for a lost buffer. The first shard removes it if the stored series have no hole in its time.
type lease struct {
	Holder string `json:"holder"`
	From   int64  `json:"from"` // 0: there is no such sample
	Until  int64  `json:"until"`
	// Guests says that some of the series may lack the pair's labels. Listed says that the list of gaps has got the loss.
	Guests bool `json:"guests,omitempty"`
	Listed bool `json:"listed,omitempty"`
}

// leasing replaces the entry of a holder, if it names one. The pair's home also ends the entries of all others.
type leasing struct {
	lease
	Now  int64
	Home bool
}

// apply returns the entries after the change, the oldest first.
func (l leasing) apply(before []lease) (after []lease) {
	for _, one := range before {
		if l.Home && l.Now >= one.From-aheadMax.Milliseconds() { // A clock that is far behind would leave no time of the entry.
			one.Until = min(one.Until, l.Now)
		}
		if (one.Holder != l.Holder || l.Holder == "") && (!one.Listed || l.Now-one.Until < leaseKept.Milliseconds()) {
			after = append(after, one)
		}
	}
	if l.From != 0 {
		after = append(after, l.lease)
	}
	for ; len(after) > leasesMax; after = after[1:] {
		a, b := after[0], after[1]
		after[1] = lease{From: min(a.From, b.From), Until: max(a.Until, b.Until), Guests: a.Guests || b.Guests}
		after[1].Listed = a.Listed && b.Listed
	}
	return after
}

// unjudged reports whether the entry has ended, and is no gap yet.
func (l lease) unjudged(now int64) bool { return !l.Listed && now >= l.Until+leaseGrace.Milliseconds() }

// ledger is what a node knows of the entries of a pair. Its fields change under both the turn and Tracker.mu.
type ledger struct {
	turn    chan struct{} // is also held from the check of the entry until a request is buffered
	own     lease         // as the row certainly has it, in this tenure
	written bool          // The row may have an entry of this node.
	tenure  tenure
	others  []lease
	read    int64 // when others were read

	guests   bool  // as in lease. The turn alone guards it.
	unseamed doubt // Tracker.mu alone guards it.
}

// enterHeld has the row cover a request before it is buffered and acknowledged. The caller calls done after both.
func (t *Tracker) enterHeld(ctx context.Context, p *pair, h *held) (done func(), err error) {
	if h.oldest == 0 {
		return func() {}, nil
	}
	l := p.ledger
	if err := takeTurn(ctx, l.turn, "the buffer of an HA pair"); err != nil {
		return nil, err
	}
	done = func() { <-l.turn }
	_, now, _ := t.home(p.key)
	l.guests = l.guests || h.Guests
	if t.leaving.Load() {
		err = errLeaving
	} else if l.tenure != now || l.own.From == 0 || h.oldest < l.own.From || h.arrived.UnixMilli() >= l.own.Until ||
		l.guests != l.own.Guests {
		err = t.writeLease(ctx, p, h.oldest)
	}
	if err != nil {
		done()
		return nil, err
	}
	return done, nil
}

// writeLease makes the row's entry fit the buffers and a further sample, which may be 0. The caller has the ledger's turn.
func (t *Tracker) writeLease(ctx context.Context, p *pair, oldest int64) error {
	l, at := p.ledger, t.options.Now().UnixMilli()
	shard, now, here := t.home(p.key)
	t.mu.Lock()
	oldest = earliest(oldest, p.oldestOpenLocked())
	t.mu.Unlock()
	own := lease{Holder: cmp.Or(l.own.Holder, fmt.Sprintf("%d/%d/%d", shard, now.term, p.tracks.since)), Guests: l.guests}
	if oldest != 0 {
		own.From = max(oldest-leaseSlack.Milliseconds(), 1)
		own.Until = at + 2*leaseEvery.Milliseconds()
	}
	if t.leaving.Load() {
		own.Until = at
	}
	stored, err := t.askRow(ctx, change{key: p.key, Lease: &leasing{own, at, here}})

	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil { // The write may still take effect.
		l.own = lease{Holder: own.Holder}
		l.written = true
		l.tenure = tenure{}
		return err
	}
	others := slices.DeleteFunc(stored.Leases, func(one lease) bool { return one.Holder == own.Holder })
	for _, one := range others {
		if here && one.Listed && !slices.Contains(l.others, one) && at-one.Until < doubtShown.Milliseconds() {
			t.options.Log.Warn("HA buffer lost", "tenant", p.Tenant, "pair", p.Pair, "problem", lostBuffer(one).problem(p.Pair))
		}
	}
	l.own = own
	l.written = own.From != 0
	l.tenure = now
	l.others = others
	l.read = at
	return nil
}

// oldestOpenLocked bounds the buffered samples that may fill holes, and those whose gap is not stored. 0 is none.
func (p *pair) oldestOpenLocked() (oldest int64) {
	for _, r := range p.replicas {
		for _, h := range r.buffer {
			if len(h.open) > 0 && (oldest == 0 || h.oldest < oldest) {
				oldest = h.oldest
			}
		}
	}
	return earliest(oldest, p.tracks.oldestUnlisted())
}

// keepLeases renews and removes this node's entries, and learns of lost buffers. It stops at the first failure.
func (t *Tracker) keepLeases(ctx context.Context) {
	t.storeLosses(ctx)
	for _, p := range t.allPairs() {
		if !t.leaseIsDue(p) {
			continue
		}
		if takeTurn(ctx, p.ledger.turn, "the buffer") != nil {
			return
		}
		err := t.writeLease(ctx, p, 0)
		<-p.ledger.turn
		if err != nil { // The entry stays, so the status tells of the buffer.
			return
		}
	}
}

func (t *Tracker) leaseIsDue(p *pair) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	l, at := p.ledger, t.options.Now().UnixMilli()
	_, now, here := t.home(p.key)
	switch {
	case t.pairs[p.key] != p:
		return false
	case t.leaving.Load():
		return l.written && (l.own.From == 0 || l.own.Until > at || p.oldestOpenLocked() == 0) || len(l.turn) > 0
	case !here:
		return l.written && p.oldestOpenLocked() == 0
	case l.tenure != now:
		return l.written || p.tenure == now && len(p.row.Leases) > 0
	case l.written && l.own.Until-at <= leaseEvery.Milliseconds():
		return true
	case l.own.Until-at > 2*leaseEvery.Milliseconds(): // The clock has stepped back.
		return true
	}
	// Each question about an undecided entry reads the pair's series, so the pauses grow.
	return slices.ContainsFunc(l.others, func(one lease) bool { return one.unjudged(at) && at-l.read >= (at-one.Until)/5 })
}
