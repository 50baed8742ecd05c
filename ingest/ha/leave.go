package ha

import (
	"context"
	"slices"

	"github.com/varve-db/varve/ingest"
)

var errLeaving = tryAgain("the node that buffers this HA pair stops, send the samples again")

// Leave stores what the buffers have that the stored series lack, until ctx ends. It is for a node that stops.
// From then on the node refuses what it would buffer, so that the senders keep it.
func (t *Tracker) Leave(ctx context.Context) {
	t.leaving.Store(true)
	if takeTurn(ctx, t.turns.fill, "the fill") == nil { // It keeps the turn: this fill is the last.
		for _, p := range t.allPairs() {
			t.fillAll(ctx, p)
			t.passOn(ctx, p)
		}
	}
	for _, p := range t.allPairs() {
		t.judgeDropped(p, nil)
	}
	t.keepLeases(ctx)
	t.mu.Lock()
	defer t.mu.Unlock()
	left := 0
	for _, p := range t.pairs {
		for _, r := range p.replicas {
			for _, h := range r.buffer {
				left += len(h.open)
			}
		}
	}
	if left > 0 {
		t.metrics.unfilled.Add(float64(left))
		t.options.Log.Warn("the node stops with buffered samples of HA pairs that might have filled holes", "samples", left)
	}
}

// passOn sends the requests that may fill holes to the pair's new home, if it has one. What is left after an error
// waits for the next call.
func (t *Tracker) passOn(ctx context.Context, p *pair) {
	shard, now, here := t.home(p.key)
	if here {
		return
	}
	t.judgeDropped(p, nil)
	if t.options.Shards.Leader == nil {
		return
	}
	t.mu.Lock()
	open := p.passableLocked()
	t.mu.Unlock()
	for _, one := range open {
		got, err := t.tell(ctx, t.options.Shards.Leader, shard, now, one.request())
		var receipt ingest.Receipt
		if err == nil {
			receipt, err = got.receipt()
		}
		if err != nil {
			t.warn(p, "the new home of an HA pair has not taken its buffer", "err", err)
			return
		}
		t.loseRefused(ctx, p, one.held, one.open, countRefused(receipt.Outcome, nil, 0))
		t.mu.Lock()
		if i := slices.Index(one.sender.buffer, one.held); i >= 0 {
			t.releaseLocked(one.sender, one.held)
			one.sender.buffer = slices.Delete(one.sender.buffer, i, i+1)
		}
		t.mu.Unlock()
	}
}

// passableLocked returns the requests for a new home. A trimmed request stays, because that home would store it in full.
func (p *pair) passableLocked() (open []*part) {
	for _, r := range p.replicas {
		for _, h := range r.buffer {
			if len(h.open) > 0 && !h.trimmed {
				open = append(open, &part{held: h, sender: r})
			}
		}
	}
	return open
}
