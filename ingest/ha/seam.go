package ha

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/series"
)

const (
	// marginMillis is the least distance between samples of two replicas. A scrape has the time of its start
	// by its own clock, so of two close samples the later one may have the older value.
	marginMillis = 5000
	// lookBackMax bounds how far before a switch stored samples are read. A sender's queue is shorter.
	lookBackMax = 3 * time.Hour
	// endBytes is about what a series takes in ends.
	endBytes = 40
)

// seam is the border between the samples of the elected replica and those of the one before it. The
// elected replica's sample at time t is kept only if its series has no stored sample in (t - 5 s, last].
type seam struct {
	last  int64 // No earlier replica has a later sample.
	floor int64 // Samples up to here are not read.
	// until is when any backlog has passed. A series with a constant old timestamp would keep the seam in use.
	until time.Time

	lock  chan struct{}
	ends  map[string]*ends // by the pair's labels as they are stored, which relabelling may change
	used  time.Time
	bytes atomic.Int64
}

// ends has the newest timestamp in (from, last] of some series, by the hash of their labels. One read
// serves all requests of a switch.
type ends struct {
	from   int64
	newest map[uint64]int64
}

// newSeam returns nil for a pair that has never switched.
func newSeam(r row) *seam {
	if r.Previous == "" || r.Last == math.MinInt64 {
		return nil
	}
	return &seam{
		last: r.Last, floor: min(r.Last, r.Since) - lookBackMax.Milliseconds(), until: time.UnixMilli(r.Since).Add(lookBackMax),
		lock: make(chan struct{}, 1),
	}
}

func (s *seam) overlaps(oldest int64) bool { return s != nil && oldest < s.last+marginMillis }

// free gives back the memory of a seam that is no longer needed.
func (s *seam) free(t *Tracker) {
	if s != nil {
		t.options.Memory.Give(s.bytes.Swap(0))
	}
}

// freeIfIdle forgets what was read. A late request reads it again.
func (s *seam) freeIfIdle(t *Tracker, now time.Time) {
	if s == nil {
		return
	}
	select {
	case s.lock <- struct{}{}:
		if now.Sub(s.used) > 2*t.options.Failover {
			s.ends = nil
			s.free(t)
		}
		<-s.lock
	default:
	}
}

// trim takes the samples and histograms before the seam out of b, and counts them in dropped. Exemplars
// stay: both replicas give them the same timestamps.
func (t *Tracker) trim(ctx context.Context, s *seam, id series.TenantID, b *series.Batch, dropped *series.Outcome) error {
	if err := takeTurn(ctx, s.lock, "the stored samples of an HA pair"); err != nil {
		return err
	}
	defer func() {
		s.used = t.options.Now()
		<-s.lock
	}()
	var builder labels.ScratchBuilder
	kept := 0
	for i := range b.Rows {
		first := int64(math.MinInt64) // of the timestamps that are kept
		if oldest := oldestOf(b, b.Rows[i]); s.overlaps(oldest) {
			if ls, stored := t.options.Storage.Stored(b.Labels(i)); stored {
				decoded, err := ls.Decode(&builder)
				if err != nil {
					return err
				}
				if first, err = t.firstKept(ctx, s, id, decoded, oldest); err != nil {
					return tryAgain("read the stored samples of an HA pair after its switch: %w", err)
				}
			}
		}
		row := cutBefore(b, b.Rows[i], first)
		dropped.Samples += b.Rows[i].Samples.Len() - row.Samples.Len()
		dropped.Histograms += b.Rows[i].Histograms.Len() - row.Histograms.Len()
		if row.Samples.Len()+row.Histograms.Len()+row.Exemplars.Len() > 0 {
			b.Rows[kept] = row
			kept++
		}
	}
	b.Rows = b.Rows[:kept]
	t.metrics.overlapping.Add(float64(dropped.Samples + dropped.Histograms))
	return nil
}

func oldestOf(b *series.Batch, row series.Row) int64 {
	oldest := int64(math.MaxInt64)
	for _, at := range b.Timestamps[row.Samples.Start:row.Samples.End] {
		oldest = min(oldest, at)
	}
	for _, h := range b.Histograms[row.Histograms.Start:row.Histograms.End] {
		oldest = min(oldest, h.Timestamp)
	}
	return oldest
}

// cutBefore returns a row of b without its samples and histograms before first.
func cutBefore(b *series.Batch, row series.Row, first int64) series.Row {
	end := row.Samples.Start
	for i := row.Samples.Start; i < row.Samples.End; i++ {
		if b.Timestamps[i] >= first {
			b.Timestamps[end] = b.Timestamps[i]
			b.Values[end] = b.Values[i]
			if len(b.Starts) > 0 {
				b.Starts[end] = b.Starts[i]
			}
			end++
		}
	}
	row.Samples.End = end
	end = row.Histograms.Start
	for _, h := range b.Histograms[row.Histograms.Start:row.Histograms.End] {
		if h.Timestamp >= first {
			b.Histograms[end] = h
			end++
		}
	}
	row.Histograms.End = end
	return row
}

// firstKept returns the first timestamp that the seam lets a stored series have, from oldest on.
func (t *Tracker) firstKept(ctx context.Context, s *seam, id series.TenantID, ls labels.Labels, oldest int64) (int64, error) {
	name := ""
	for _, label := range t.options.PairLabels {
		name += ls.Get(label) + "\xff"
	}
	if s.ends == nil {
		s.ends = map[string]*ends{}
	}
	e := s.ends[name]
	if e == nil {
		e = &ends{from: s.last, newest: map[uint64]int64{}}
		s.ends[name] = e
	}
	hash := ls.Hash()
	needed := max(oldest, s.floor+marginMillis) - marginMillis
	if _, found := e.newest[hash]; !found && needed < e.from {
		// Going back twice as far as needed keeps the reads few.
		from := max(needed-max(s.last-needed, t.options.Failover.Milliseconds()), s.floor)
		before := len(e.newest)
		err := t.options.Storage.Read(ctx, id, func(all storage.Queryable) error { return e.read(ctx, all, from, t.selector(ls)) })
		grown := int64(endBytes * (len(e.newest) - before))
		t.options.Memory.Add(grown)
		s.bytes.Add(grown)
		if err != nil {
			return 0, err
		}
		e.from = from
	}
	if newest, found := e.newest[hash]; found {
		return newest + marginMillis, nil
	}
	return math.MinInt64, nil
}

// selector matches all series that have the pair's labels as ls has them.
func (t *Tracker) selector(ls labels.Labels) []*labels.Matcher {
	var matchers []*labels.Matcher
	selective := false
	for _, name := range t.options.PairLabels {
		matchers = append(matchers, labels.MustNewMatcher(labels.MatchEqual, name, ls.Get(name)))
		selective = selective || ls.Has(name)
	}
	if !selective {
		matchers = append(matchers, labels.MustNewMatcher(labels.MatchNotEqual, series.MetricName, ""))
	}
	return matchers
}

// read adds the samples in (from, e.from]. Stale markers count.
func (e *ends) read(ctx context.Context, all storage.Queryable, from int64, matchers []*labels.Matcher) error {
	q, err := all.Querier(from+1, e.from)
	if err != nil {
		return err
	}
	defer func() { _ = q.Close() }() // it was only read
	set := q.Select(ctx, false, nil, matchers...)
	var it chunkenc.Iterator
	for set.Next() {
		one := set.At()
		newest := from
		it = one.Iterator(it)
		for it.Next() != chunkenc.ValNone && it.AtT() <= e.from {
			newest = max(newest, it.AtT())
		}
		if err := it.Err(); err != nil {
			return err
		}
		hash := one.Labels().Hash()
		if _, found := e.newest[hash]; !found && newest > from {
			e.newest[hash] = newest
		}
	}
	return set.Err()
}
