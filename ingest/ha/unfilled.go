package ha

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	missing "github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/series"
)

// How an acknowledged sample that is neither stored nor covered by the elected replica becomes a gap.
//
//  1. A request that leaves the buffer early leaves the times of its open samples. The elected replica may still cover them.
//  2. Such a time is lost when a fill would have stored its sample. A sample that a fill cannot store is lost at once.
//  3. The row's entry covers both until the list of gaps has stored the loss. So a crash only widens the gap.

// droppedBytes is about what a series needs in unfilled.dropped.
const droppedBytes = 64

// The reasons for a loss. Each has a gap of its own.
const (
	whyDropped   = "the buffer could not keep them"
	whyUntracked = "the memory for series was full, or their timestamps were wrong"
	whyOld       = "they were over 3 hours old"
	whyRefused   = "the storage refused them"
)

// unfilled is what a home knows of such samples. The mutex of the tracks guards it.
type unfilled struct {
	dropped  map[uint64]dropped // by Stamp.Series, so the tracks bound it
	guests   bool               // of dropped, as in lease
	lost     doubt
	losses   int   // counts the notes
	unlisted int64 // bounds the lost samples whose gap may not be stored, or is 0
}

// dropped bounds the dropped samples of a series.
type dropped struct {
	from, to int64
	arrived  int64 // of from
	stale    bool  // to is
}

// earliest returns the earlier of two times, of which 0 is none.
func earliest(a, b int64) int64 {
	if a == 0 || b == 0 {
		return a + b
	}
	return min(a, b)
}

// oldestUnlisted returns the time from which the row's entry has to cover such samples, or 0.
func (all *tracks) oldestUnlisted() int64 {
	all.mu.Lock()
	defer all.mu.Unlock()
	oldest := all.unfilled.unlisted
	for _, d := range all.unfilled.dropped {
		oldest = earliest(oldest, d.from)
	}
	return oldest
}

// dropLocked takes step 1.
func (t *Tracker) dropLocked(p *pair, h *held) {
	if len(h.open) == 0 {
		return
	}
	p.tracks.mu.Lock()
	defer p.tracks.mu.Unlock()
	for _, s := range h.open {
		t.dropStampLocked(&p.tracks.unfilled, h, s)
	}
}

// dropStampLocked needs the mutex of the tracks.
func (t *Tracker) dropStampLocked(u *unfilled, h *held, s remotewrite.Stamp) {
	t.metrics.unfilled.Inc()
	if u.dropped == nil {
		u.dropped = map[uint64]dropped{}
	}
	d, known := u.dropped[s.Series]
	if !known {
		d.arrived = h.arrived.UnixMilli()
		t.options.Holder.Add(droppedBytes)
	}
	d.from = earliest(d.from, s.At)
	if s.At > d.to {
		d.to = s.At
		d.stale = s.Stale
	}
	u.dropped[s.Series] = d
	u.guests = u.guests || h.Guests
}

// judgeDropped takes step 2. Without a round all times are due.
func (t *Tracker) judgeDropped(p *pair, r *round) {
	all, u, now := p.tracks, &p.tracks.unfilled, t.options.Now().UnixMilli()
	all.mu.Lock()
	defer all.mu.Unlock()
	var lost doubt
	before := len(u.dropped)
	for hash, d := range u.dropped {
		k := all.series.find(hash)
		switch {
		case k != nil && d.shorten(k, all.since+t.patience().Milliseconds(), now):
		case k == nil || r == nil || r.isDue(k, d.from, time.Duration(now-d.arrived)*time.Millisecond):
			lost.cover(d.from, d.to)
		default:
			u.dropped[hash] = d
			continue
		}
		delete(u.dropped, hash)
	}
	t.options.Holder.Add(-droppedBytes * int64(before-len(u.dropped)))
	if lost.cause != "" {
		t.loseLocked(p, lost, t.storedLabels(p.Pair, u.guests), whyDropped)
	}
	if len(u.dropped) == 0 {
		u.dropped = nil
		u.guests = false
	}
}

// shorten removes the first times if the elected replica has covered them, and reports whether no time is left.
func (d *dropped) shorten(k *track, watched, now int64) bool {
	if !k.covers(remotewrite.Stamp{At: d.from, Stale: d.stale && d.from == d.to}, watched) {
		return false
	}
	d.from = min(max(d.from, k.elected.last+k.interval()*3/5+1), d.to) // just beyond farAfter
	d.arrived = now
	return k.covers(remotewrite.Stamp{At: d.to, Stale: d.stale}, watched)
}

// loseLocked notes a gap, or widens the gap of the last minutes. It needs the mutex of the tracks.
func (t *Tracker) loseLocked(p *pair, times doubt, matchers missing.Matchers, why string) {
	u, now := &p.tracks.unfilled, t.options.Now().UnixMilli()
	end, before := now+aheadMax.Milliseconds(), u.lost // JSON has no form for a stray timestamp.
	from, to := min(max(times.from, 1), end), min(max(times.to, 1), end)
	u.lost.cover(from, to)
	u.lost.cause = causeUnfilled
	if u.lost != before { // A sample that comes again is no news.
		u.lost.arose = now
	}
	u.losses++
	u.unlisted = earliest(u.unlisted, from)
	t.options.Gaps.Lose(missing.Gap{
		Tenant: p.Tenant, Cause: missing.HA, Source: p.Pair + ": " + why, Min: from, Max: to, Matchers: matchers,
		Text: "samples of the HA pair " + p.Pair + " have filled no hole, as " + why, Advice: lossAdvice,
	})
}

func (t *Tracker) lose(p *pair, times doubt, matchers missing.Matchers, why string) {
	p.tracks.mu.Lock()
	defer p.tracks.mu.Unlock()
	t.loseLocked(p, times, matchers, why)
}

// loseStamps notes the gap of some samples of a request, with the labels that their stored series share.
func (t *Tracker) loseStamps(ctx context.Context, p *pair, h *held, stamps []remotewrite.Stamp, why string) {
	if len(stamps) == 0 {
		return
	}
	var times doubt
	n := &naming{stored: t.options.Storage.Stored, wanted: map[uint64]bool{}}
	for _, s := range stamps {
		times.cover(s.At, s.At)
		n.wanted[s.Series] = true
	}
	if _, err := t.store(ctx, h.request(), n, true); err != nil || len(n.wanted) > 0 {
		t.lose(p, times, t.storedLabels(p.Pair, h.Guests), why)
	} else if n.found {
		t.lose(p, times, n.shared, why)
	}
}

// loseRefused follows a buffered request that was stored but for n samples. Any open sample may be among those.
func (t *Tracker) loseRefused(ctx context.Context, p *pair, h *held, open []remotewrite.Stamp, n int) {
	if n > 0 {
		t.metrics.unfilled.Add(float64(n))
		t.loseStamps(ctx, p, h, open, whyRefused)
	}
}

// naming is the sieve that finds the labels which some series share, and stores nothing.
type naming struct {
	stored func(series.Labels) (series.Labels, bool)
	wanted map[uint64]bool // by Stamp.Series, until they are met
	found  bool
	shared missing.Matchers
}

func (*naming) inspect(*worker, *request, source) bool { return true }

func (n *naming) sift(_ context.Context, w *worker, _ *series.Outcome) error {
	b := &w.batch
	for i, hash := range w.hashes {
		if !n.wanted[hash] {
			continue
		}
		delete(n.wanted, hash)
		ls, kept := n.stored(b.Labels(i))
		if !kept {
			continue
		}
		for name, value, rest, ok := ls.CutPair(); ok && !n.found; name, value, rest, ok = rest.CutPair() {
			n.shared = append(n.shared, labels.MustNewMatcher(labels.MatchEqual, string(name), string(value)))
		}
		n.found = true
		n.shared = slices.DeleteFunc(n.shared, func(m *labels.Matcher) bool { return string(ls.Get(m.Name)) != m.Value })
	}
	b.Rows = b.Rows[:0]
	b.Metadata = b.Metadata[:0]
	return nil
}

// storeLosses ends step 3 for the losses that are noted so far.
func (t *Tracker) storeLosses(ctx context.Context) {
	noted := map[*tracks]int{}
	for _, p := range t.allPairs() {
		p.tracks.mu.Lock()
		if u := &p.tracks.unfilled; u.unlisted != 0 {
			noted[p.tracks] = u.losses
		}
		p.tracks.mu.Unlock()
	}
	if len(noted) == 0 || t.options.Gaps.Sync(ctx) != nil {
		return
	}
	for all, losses := range noted {
		all.mu.Lock()
		if all.unfilled.losses == losses {
			all.unfilled.unlisted = 0
		}
		all.mu.Unlock()
	}
}
