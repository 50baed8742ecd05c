package ha

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	// fillEvery is the interval at which a home looks for holes in a pair, unless Failover is shorter.
	fillEvery = 5 * time.Second
	// A round judges about roundSamplesMax samples, within roundWait. Each takes about offerBytes.
	roundSamplesMax, roundWait, offerBytes = 1 << 17, time.Minute, 256
)

// patience is how far the elected replica may be past a sample's time before its own sample counts as skipped.
func (t *Tracker) patience() time.Duration {
	return max(t.options.Failover, 2*marginMillis*time.Millisecond)
}

// round is one fill of a pair.
type round struct {
	*Tracker
	pair *pair
	row  row
	now  time.Time
	// passed is the time up to which the elected replica has sent what it has, judging by its newest sample.
	passed int64
	silent bool // the elected replica is

	parts     []*part
	selection selection
	gaps      map[uint64]*gap // by Stamp.Series
	samples   int             // in gaps
}

// part is a buffered request in a round.
type part struct {
	*held
	sender  *replica
	waiting int    // The stamps in open from here on are due.
	lacking int    // of those, how many are of series that the elected replica does not send
	example string // of these series
	due     verdicts
}

// verdicts are the due samples of a request that the stored series may lack.
type verdicts struct {
	chosen []remotewrite.Stamp
	old    []remotewrite.Stamp // They lie in holes too, but are not stored.
	unread []remotewrite.Stamp // The decoder has refused them.
}

func (t *Tracker) allPairs() []*pair {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Values(t.pairs))
}

// fill lets the buffers of all pairs fill the holes in the stored series, here or at their new homes.
func (t *Tracker) fill(ctx context.Context) {
	if takeTurn(ctx, t.turns.fill, "the fill") != nil {
		return
	}
	defer func() { <-t.turns.fill }()
	for _, p := range t.allPairs() {
		t.passOn(ctx, p)
		now := t.options.Now()
		if now.Sub(p.tracks.checked) < min(fillEvery, t.options.Failover) {
			continue
		}
		p.tracks.checked = now
		t.fillAll(ctx, p)
		if now.Sub(p.tracks.swept) >= forgetAfter/3 {
			p.tracks.swept = now
			t.sweepTracks(p.tracks, now)
		}
	}
}

// fillAll runs rounds until no sample of a pair is due, or one fails.
func (t *Tracker) fillAll(ctx context.Context, p *pair) {
	for more := true; more && ctx.Err() == nil; {
		var err error
		if more, err = t.fillPair(ctx, p); err != nil && ctx.Err() == nil {
			t.warn(p, "filling an HA pair failed", "err", err)
		}
	}
}

// warn logs what a fill may repeat in each round, at most once a minute for a pair.
func (t *Tracker) warn(p *pair, message string, args ...any) {
	if now := t.options.Now(); now.Sub(p.tracks.warned) >= time.Minute {
		p.tracks.warned = now
		t.options.Log.Warn(message, append([]any{"tenant", p.Tenant, "pair", p.Pair}, args...)...)
	}
}

// fillPair runs a round, and reports whether more samples are due. After an error the samples stay due.
//
//  1. Drop the stamps that the tracks cover. Claim those for which the elected replica has had its time. From
//     then on the elected replica stores nothing before a claim or near it.
//  2. Wait for the elected replica's requests that began before the claims.
//  3. Decode the claimed samples, read their stored series, and choose the samples that lie in holes.
//  4. Record in the row how far they reach, so that the next home keeps the elected replica's backlog off them.
//  5. Store them.
//  6. Cut the requests that wait only for slow series down to their open samples.
func (t *Tracker) fillPair(ctx context.Context, p *pair) (more bool, err error) {
	r := t.beginRound(p)
	if r == nil {
		return false, nil
	}
	defer t.leave(p)
	more = r.claim()
	t.judgeDropped(p, r)
	if r.samples > 0 {
		defer t.charge(r.samples * offerBytes)()
		ctx, cancel := context.WithTimeout(ctx, roundWait)
		defer cancel()
		if err = r.awaitRequests(ctx); err == nil {
			err = r.carryOut(ctx)
		}
	}
	r.finish(err == nil)
	if err == nil {
		r.shrinkSlow()
	}
	return more && err == nil, err
}

// beginRound returns nil unless this node is the pair's home, and knows its election.
func (t *Tracker) beginRound(p *pair) *round {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, now, here := t.home(p.key); !here || p.tenure != now || t.pairs[p.key] != p || p.row.Replica == "" {
		return nil
	}
	p.users++
	r := &round{Tracker: t, pair: p, row: p.row, now: t.options.Now(), gaps: map[uint64]*gap{}, selection: selection{}}
	r.silent = r.leaving.Load() || p.active == 0 && r.now.Sub(p.heard) >= 2*t.patience()
	if elected := p.replicas[p.row.Replica]; elected != nil && p.refusal == nil {
		r.passed = elected.newest - t.patience().Milliseconds()
	}
	for _, sender := range p.replicas {
		for _, h := range sender.buffer {
			// The replay stores the rest of the elected replica's buffer.
			if len(h.open) > 0 && (!h.replayable() || h.Replica != p.row.Replica || r.silent) {
				r.parts = append(r.parts, &part{held: h, sender: sender, waiting: len(h.open)})
			}
		}
	}
	slices.SortStableFunc(r.parts, func(a, b *part) int { return cmp.Or(a.arrived.Compare(b.arrived), cmp.Compare(a.Replica, b.Replica)) })
	return r
}

// claim takes step 1, and reports whether it has left requests to the next round.
func (r *round) claim() (more bool) {
	for i, part := range r.parts {
		if r.samples >= roundSamplesMax {
			r.parts = r.parts[:i]
			return true
		}
		open := r.claimPart(part)
		r.mu.Lock()
		r.shortenLocked(part.sender, part.held, open)
		r.mu.Unlock()
	}
	return false
}

// claimPart sorts the stamps of a request into waiting and due ones, and returns how many are left.
func (r *round) claimPart(part *part) (open int) {
	all := r.pair.tracks
	watched := all.since + r.patience().Milliseconds()
	age := r.now.Sub(part.arrived)
	all.mu.Lock()
	defer all.mu.Unlock()
	stamps := part.open
	part.waiting = 0
	for i, s := range stamps {
		all.series.warm(stamps, i)
		k := all.series.find(s.Series)
		if k == nil {
			r.dropStampLocked(&all.unfilled, part.held, s)
		}
		if k == nil || k.covers(s, watched) {
			continue
		}
		due := r.leaving.Load() || r.isDue(k, s.At, age)
		stamps[open] = s
		if !due {
			stamps[open], stamps[part.waiting] = stamps[part.waiting], stamps[open]
			part.waiting++
		} else {
			r.claimLocked(part, s, k)
		}
		open++
	}
	return open
}

// isLate reports whether a request of this age waits no longer for an elected replica that lags.
func (r *round) isLate(age time.Duration) bool {
	return age > lagMax*r.options.Failover && age > 2*r.patience()
}

// isDue reports whether the elected replica has had its time for a sample near at.
func (r *round) isDue(k *track, at int64, age time.Duration) bool {
	interval := k.interval()
	expected := k.elected.last + interval
	if k.elected.last != 0 && interval > r.patience().Milliseconds() { // The patience would end before its next sample.
		expected = k.elected.last + interval*max(replaces(at-k.elected.last, interval), 1)
	}
	switch {
	case r.isLate(age):
		return expected <= r.now.Add(-r.patience()).UnixMilli() || at < k.elected.last || r.silent
	case interval == 0, !watchable(at, r.now.Add(-age).UnixMilli()): // The elected replica's other series tell nothing of an old sample.
		return false
	case at < k.elected.last:
		return k.elected.step+k.standby.step > 0 || at <= r.passed
	}
	return max(at, expected) <= r.passed || r.silent && age >= 2*r.patience()
}

func (r *round) claimLocked(part *part, s remotewrite.Stamp, k *track) {
	all := r.pair.tracks
	g := r.gaps[s.Series]
	if g == nil {
		g = &gap{interval: cmp.Or(k.interval(), lookbackMillis), last: k.elected.last, filled: k.filled, filler: k.filler}
		r.gaps[s.Series] = g
	}
	r.samples++
	if all.claims == nil {
		all.claims = map[uint64]int64{}
	}
	all.claims[s.Series] = max(all.claims[s.Series], s.At)
	all.until = max(all.until, s.At)
	k.born = false
	standby := part.Replica != r.row.Replica
	if s.At > k.elected.last+g.interval+r.patience().Milliseconds() && s.At <= r.passed && s.At > r.row.Since && standby {
		g.lacking = true
		part.lacking++
	}
}

// awaitRequests takes step 2. Only a node that stops gives up, because no later round would wait for these requests.
func (r *round) awaitRequests(ctx context.Context) error {
	r.mu.Lock()
	before := r.pair.flight
	r.pair.flight = new(sync.WaitGroup)
	r.mu.Unlock()
	if !r.leaving.Load() {
		before.Wait()
		return nil
	}
	ended := make(chan struct{})
	go func() { // It ends with the requests, which the stop cancels.
		before.Wait()
		close(ended)
	}()
	if !sleep.On(ctx, ended) {
		return ctx.Err()
	}
	return nil
}

// carryOut takes steps 3 to 5.
func (r *round) carryOut(ctx context.Context) error {
	for _, part := range r.parts {
		if len(part.open) > part.waiting {
			part.due.unread = slices.Clone(part.open[part.waiting:])
			if _, err := r.store(ctx, part.request(), gathering{r, part}, true); temporary(err) {
				return err
			}
		}
	}
	if err := r.choose(ctx, r.parts[0].owner.ID); err != nil {
		return fmt.Errorf("read the stored samples: %w", err)
	}
	if err := r.record(ctx, r.trailing()); err != nil {
		return err
	}
	r.noteChosen()
	for _, part := range r.parts {
		r.loseUnstorable(ctx, part)
		if len(part.due.chosen) == 0 {
			continue
		}
		outcome, err := r.store(ctx, part.request(), filling{r, part}, true)
		if temporary(err) {
			return err
		}
		if err != nil || !outcome.Refused.Empty() {
			r.warn(r.pair, "buffered samples refused", "refused", outcome.Refused.String(), "err", err)
			r.loseRefused(ctx, r.pair, part.held, part.due.chosen, countRefused(outcome, err, len(part.due.chosen)))
		}
		r.metrics.filled.Add(float64(outcome.Samples + outcome.Histograms))
	}
	return nil
}

// loseUnstorable notes the gaps of the due samples that the round will not offer to the storage.
func (r *round) loseUnstorable(ctx context.Context, part *part) {
	r.metrics.unfilled.Add(float64(len(part.due.old)))
	r.loseStamps(ctx, r.pair, part.held, part.due.old, whyOld)
	r.loseRefused(ctx, r.pair, part.held, part.due.unread, len(part.due.unread))
}

// record takes step 4.
func (r *round) record(ctx context.Context, trailing int64) error {
	r.mu.Lock()
	r.pair.reach(trailing, r.now)
	r.mu.Unlock()
	if trailing <= r.pair.tracks.recorded {
		return nil
	}
	next := r.row
	next.Filled = trailing
	stored, err := r.askRow(ctx, change{key: r.pair.key, From: r.row, To: &next})
	if err == nil && !stored.same(r.row) {
		err = tryAgain("the pair has switched meanwhile")
	}
	if err != nil {
		return err
	}
	r.pair.tracks.recorded = trailing
	return nil
}

// finish gives up the claims, and frees the requests that are needed no longer.
func (r *round) finish(done bool) {
	all := r.pair.tracks
	all.mu.Lock()
	all.claims = nil
	all.mu.Unlock()
	if done {
		r.countFalling()
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	for _, part := range r.parts {
		if done {
			part.sender.lacking += part.lacking
			part.sender.example = cmp.Or(part.example, part.sender.example)
			r.shortenLocked(part.sender, part.held, part.waiting)
		}
	}
	for name, sender := range r.pair.replicas {
		r.judgeLocked(r.pair, name, sender)
		sender.buffer = slices.DeleteFunc(sender.buffer, func(h *held) bool {
			gone := len(h.open) == 0 && r.spentLocked(h)
			if gone {
				r.releaseLocked(sender, h)
			}
			return gone
		})
	}
}

// spentLocked reports whether no switch would store a request any more.
func (r *round) spentLocked(h *held) bool {
	return !h.replayable() || h.Replica != r.pair.row.Replica && r.bufferExpired(r.pair, h, r.passed+r.patience().Milliseconds())
}
