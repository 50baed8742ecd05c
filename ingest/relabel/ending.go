package relabel

import (
	"bytes"
	"context"
	"errors"
	"hash/maphash"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/series"
)

const (
	// backlogMax is how long after a change of the rules a sender may still bring the samples of that time.
	backlogMax = 3 * time.Hour
	// formerMax bounds the earlier sets of rules whose series are ended.
	formerMax = 16
	// seenBytes is about what a series takes in change.seen.
	seenBytes = 32
	// A write waits readWait for the stored samples. After a failure no write reads them for readPause.
	readWait, readPause = 5 * time.Second, 5 * time.Second
	// After timeoutsMax reads that took too long, dropped series get no marker. The rule that ends an explosion
	// would otherwise slow its sender down for a lookback. No sum counts a dropped series twice.
	timeoutsMax = 3
)

// What a change knows of a label set.
const (
	settled = 1 << iota // A sender's series with these labels needs no marker any more.
	written             // The present rules store a series under these labels.
)

// change ends the series that earlier rules have stored and the present ones do not. Without their stale markers,
// a sum would count a renamed series twice for a lookback.
//
//  1. When a sender's series first comes after the change, find the labels that earlier rules gave it.
//  2. Read the newest stored sample under those labels. So a marker neither creates a series nor lies within one.
//  3. Add the marker to the sender's batch, at the time of the new sample.
//  4. Once the batch is stored, note that the series is settled.
type change struct {
	at     time.Time
	former []*table // the oldest first; nil stands for no rules
	seed   maphash.Seed

	mu       sync.Mutex
	seen     map[uint64]uint8 // It is emptied at seenMax entries, which only repeats steps 1 and 2.
	seenMax  int
	groups   map[group]alive // is emptied likewise
	grouped  int             // its entries
	failed   time.Time       // the last read that has failed
	timeouts int
}

// ending is a stored series that may need a stale marker.
type ending struct {
	sent        uint64 // the key of the sender's series
	labels      series.Labels
	first, last int64 // of the sender's new samples
	newest      int64 // of the stored samples
	alive       bool  // There is such a sample, and it is no stale marker.
}

// newChange follows the state whose rules are replaced.
func newChange(before *state, o Options) *change {
	c := &change{at: o.Now(), seed: maphash.MakeSeed(), seen: map[uint64]uint8{}, seenMax: int(o.CacheBytes / seenBytes)}
	c.groups = map[group]alive{}
	if before.change != nil && c.at.Sub(before.change.at) <= backlogMax {
		c.former = slices.Clone(before.change.former)
	}
	var last *table
	if before.table != nil {
		last = newTable(Rules{&file{before.table.rules}}, o) // without the memory of its outcomes
	}
	c.former = append(c.former, last)
	c.former = c.former[max(len(c.former)-formerMax, 0):]
	return c
}

func (c *change) key(tenant series.TenantID, ls series.Labels) uint64 {
	return maphash.Bytes(c.seed, ls) + uint64(tenant)
}

func (c *change) has(key uint64, fact uint8) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.seen[key]&fact != 0
}

func (c *change) note(key uint64, fact uint8) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.seen) >= c.seenMax {
		clear(c.seen)
	}
	c.seen[key] |= fact
}

// appendEnding is Append after a change of the rules.
func (r *Relabeler) appendEnding(ctx context.Context, s *state, tenant series.TenantID, b *series.Batch) (series.Outcome, error) {
	c := s.change
	endings := r.findEndings(s, tenant, b)
	mine := r.apply(s.table, b)
	markers, done := r.addMarkers(ctx, c, tenant, b, endings)
	out, err := r.next.Append(ctx, tenant, b)
	if err != nil {
		return out, err
	}
	for _, e := range done {
		c.note(e.sent, settled)
	}
	out.Samples = max(out.Samples-markers, 0) // The sender compares the count with its own.
	out.Merge(mine)
	return out, nil
}

// findEndings takes step 1.
func (r *Relabeler) findEndings(s *state, tenant series.TenantID, b *series.Batch) (all []ending) {
	c := s.change
	c.mu.Lock()
	failed, endsDropped := c.failed, c.timeouts < timeoutsMax
	c.mu.Unlock()
	if r.options.Now().Sub(failed) < readPause {
		return nil
	}
	from, to := c.at.Add(-backlogMax).UnixMilli(), c.at.Add(r.options.Lookback).UnixMilli()
	for i, row := range b.Rows {
		first, last := timesOf(b, row)
		if last < from || first > to { // After a lookback the old series has ended by itself.
			continue
		}
		ls := b.Labels(i)
		sent, found := c.key(tenant, ls), len(all)
		if c.has(sent, settled) {
			continue
		}
		present, kept := s.table.stored(ls)
		if kept {
			c.note(c.key(tenant, present), written)
		} else if !endsDropped {
			continue
		}
		for _, t := range c.former {
			if old, stored := t.stored(ls); stored && !bytes.Equal(old, present) {
				all = append(all, ending{sent: sent, labels: bytes.Clone(old), first: max(first, from), last: last})
			}
		}
		if len(all) == found {
			c.note(sent, settled)
		}
	}
	return all
}

func timesOf(b *series.Batch, row series.Row) (first, last int64) {
	first = math.MaxInt64
	last = math.MinInt64
	for _, at := range b.Timestamps[row.Samples.Start:row.Samples.End] {
		first = min(first, at)
		last = max(last, at)
	}
	for _, h := range b.Histograms[row.Histograms.Start:row.Histograms.End] {
		first = min(first, h.Timestamp)
		last = max(last, h.Timestamp)
	}
	return first, last
}

// addMarkers takes steps 2 and 3. It returns the number of markers, and the endings that need no later sample.
func (r *Relabeler) addMarkers(ctx context.Context, c *change, tenant series.TenantID, b *series.Batch, all []ending) (int, []ending) {
	if len(all) == 0 {
		return 0, nil
	}
	b.Spell() // A batch that knows series holds up a flush, so it must not wait for a read.
	if err := r.readNewest(ctx, c, tenant, all); err != nil {
		r.options.Log.Warn("series of earlier write_relabel_configs get their stale markers with a later sample", "err", err)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.failed = r.options.Now()
		if errors.Is(err, context.DeadlineExceeded) {
			if c.timeouts++; c.timeouts == timeoutsMax {
				r.options.Log.Warn("series that write_relabel_configs drops get no stale markers, and end after query.lookback-delta")
			}
		}
		return 0, nil
	}
	marked, waiting := map[uint64]bool{}, map[uint64]bool{}
	for _, e := range all {
		switch old := c.key(tenant, e.labels); {
		case !e.alive || marked[old] || c.has(old, written):
		case e.newest >= e.last: // The sender repeats a request, or sends older samples.
			waiting[e.sent] = true
		default:
			b.AddEncodedRow(e.labels)
			b.AddSample(max(e.first, e.newest+1), 0, math.Float64frombits(value.StaleNaN))
			marked[old] = true
		}
	}
	return len(marked), slices.DeleteFunc(all, func(e ending) bool { return waiting[e.sent] })
}
