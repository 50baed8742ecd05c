package ha

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/ingest/remotewrite"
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
	// endsMin is how many series a seam may have, however small the buffers are.
	endsMin = 1024
)

// seam is the border between the samples of the elected replica and those of the one before it. The
// elected replica's sample at time t is kept only if its series has no stored sample in (t - 5 s, last].
// A stale marker is kept if there is none in [t, last].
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
	// keeps says whether a series with so many samples enters newest. Partial says that one has not.
	keeps   func(hash uint64, samples int) bool
	partial bool
}

// newEnds returns the ends of a seam. They take at most BufferBytesMax. A flood brings series with a sample and
// perhaps a stale marker, and those get only half of it.
func (t *Tracker) newEnds(from int64) *ends {
	e := &ends{from: from, newest: map[uint64]int64{}}
	most := max(int(t.options.BufferBytesMax/endBytes), endsMin)
	e.keeps = func(_ uint64, samples int) bool { return len(e.newest) < most/2 || len(e.newest) < most && samples > 2 }
	return e
}

// newSeam returns nil for a pair that has stored the samples of one replica only.
func newSeam(r row) *seam {
	last, since := r.Last, max(r.Since, r.Filled)
	if r.Previous == "" {
		last = math.MinInt64
	}
	if r.Filled != 0 {
		last = max(last, r.Filled)
	}
	if last == math.MinInt64 {
		return nil
	}
	return &seam{
		last: last, floor: min(last, since) - lookBackMax.Milliseconds(), until: time.UnixMilli(since).Add(lookBackMax),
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

// border is where the elected replica may go on in a series: the first timestamps for its samples and for its
// stale markers. A marker has no value that could be out of order, so it needs no margin.
type border struct{ sample, marker int64 }

var noBorder = border{math.MinInt64, math.MinInt64}

func (b border) admits(at int64, stale bool) bool { return at >= b.sample || stale && at >= b.marker }

// trimming is the sieve for the elected replica. It takes out the samples before the seam, and those that meet
// filled ones. Exemplars stay: both replicas give them the same timestamps.
type trimming struct {
	*Tracker
	tracks   *tracks
	seam     *seam // nil: the request does not overlap it
	tenant   series.TenantID
	stamps   []remotewrite.Stamp // of the samples that are left
	trimmed  bool
	arrivals map[uint64]arrival // by Stamp.Series
	unseamed doubt
}

// storeElected stores a request of the elected replica, and reports whether it has taken samples out. Those count
// as stored.
func (t *Tracker) storeElected(ctx context.Context, p *pair, r *request, s *seam, acknowledged bool) (series.Outcome, bool, error) {
	w := t.workers.Get().(*worker)
	defer t.putWorker(w)
	unread := int64(math.MinInt64) // Samples before it may meet the previous replica's, which are not read.
	switch {
	case !s.overlaps(r.Oldest):
		s = nil
	case t.options.Now().Before(s.until):
		unread = s.floor + marginMillis
	default:
		unread = s.last + marginMillis
		s = nil
	}
	sieve := &trimming{Tracker: t, tracks: p.tracks, seam: s, tenant: r.tenant.ID, stamps: w.stamps}
	outcome, err := t.store(ctx, r, sieve, acknowledged)
	w.stamps = sieve.stamps
	if err != nil {
		return outcome, sieve.trimmed, err
	}
	t.noteStored(p.tracks, sieve.stamps)
	if r.Oldest < unread {
		sieve.unseamed.coverOlder(sieve.stamps, unread)
	}
	if sieve.unseamed.cause != "" && outcome.Samples+outcome.Histograms > 0 {
		t.noteUnseamed(p, sieve.unseamed)
	}
	return outcome, sieve.trimmed, nil
}

func (g *trimming) inspect(w *worker, r *request, from source) bool {
	g.stamps = from.stamps(g.stamps[:0], w)
	g.findArrivals(r)
	return g.seam != nil || len(g.arrivals) > 0 || g.tracks.meetsFilled(g.stamps, g.options.Now().UnixMilli())
}

func (g *trimming) sift(ctx context.Context, w *worker, dropped *series.Outcome) error {
	if err := g.readArrivals(ctx, w); err != nil {
		return tryAgain("read the stored samples of series that are new to an HA pair: %w", err)
	}
	if s := g.seam; s != nil {
		if err := takeTurn(ctx, s.lock, "the stored samples of an HA pair"); err != nil {
			return err
		}
		defer func() {
			s.used = g.options.Now()
			<-s.lock
		}()
	}
	var builder labels.ScratchBuilder
	b, kept, now := &w.batch, 0, g.options.Now().UnixMilli()
	g.stamps = g.stamps[:0]
	for i, before := range b.Rows {
		seam, err := g.seamOf(ctx, b, i, &builder)
		if err != nil {
			return err
		}
		seam = g.arrivals[w.hashes[i]].raise(seam)
		filled := g.tracks.firstFree(w.hashes[i])
		row := keepSamples(b, before, func(s sample) bool {
			keep := seam.admits(s.at, s.stale()) && (filled.admits(s.at, s.stale()) || !watchable(s.at, now))
			if keep {
				g.stamps = append(g.stamps, remotewrite.Stamp{Series: w.hashes[i], At: s.at, Stale: s.stale()})
			}
			return keep
		})
		dropped.Samples += before.Samples.Len() - row.Samples.Len()
		dropped.Histograms += before.Histograms.Len() - row.Histograms.Len()
		if !isEmpty(row) {
			b.Rows[kept] = row
			kept++
		}
	}
	b.Rows = b.Rows[:kept]
	g.trimmed = dropped.Samples+dropped.Histograms > 0
	g.metrics.overlapping.Add(float64(dropped.Samples + dropped.Histograms))
	return nil
}

// seamOf returns the seam in the series of row i.
func (g *trimming) seamOf(ctx context.Context, b *series.Batch, i int, builder *labels.ScratchBuilder) (border, error) {
	oldest := oldestOf(b, b.Rows[i])
	if !g.seam.overlaps(oldest) {
		return noBorder, nil
	}
	ls, stored := g.options.Storage.Stored(b.Labels(i))
	if !stored {
		return noBorder, nil
	}
	decoded, err := ls.Decode(builder)
	if err != nil {
		return noBorder, err
	}
	first, err := g.firstKept(ctx, decoded, oldest)
	if err != nil {
		return noBorder, tryAgain("read the stored samples of an HA pair after its switch: %w", err)
	}
	return first, nil
}

func isEmpty(row series.Row) bool {
	return row.Samples.Len()+row.Histograms.Len()+row.Exemplars.Len() == 0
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

// keepSamples returns a row of b with those of its samples and histograms that keep accepts.
func keepSamples(b *series.Batch, row series.Row, keep func(sample) bool) series.Row {
	end := row.Samples.Start
	for i := row.Samples.Start; i < row.Samples.End; i++ {
		if keep(sample{at: b.Timestamps[i], value: b.Values[i]}) {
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
		if keep(sampleOf(h)) {
			b.Histograms[end] = h
			end++
		}
	}
	row.Histograms.End = end
	return row
}

// firstKept returns the border that the seam draws in a stored series, from oldest on.
func (g *trimming) firstKept(ctx context.Context, ls labels.Labels, oldest int64) (border, error) {
	t, s := g.Tracker, g.seam
	name := ""
	for _, label := range t.options.PairLabels {
		name += ls.Get(label) + "\xff"
	}
	if s.ends == nil {
		s.ends = map[string]*ends{}
	}
	e := s.ends[name]
	if e == nil {
		e = t.newEnds(s.last)
		s.ends[name] = e
	}
	hash := ls.Hash()
	needed := max(oldest, s.floor+marginMillis) - marginMillis
	if _, found := e.newest[hash]; !found && needed < e.from {
		// Going back twice as far as needed keeps the reads few.
		from := max(needed-max(s.last-needed, t.options.Failover.Milliseconds()), s.floor)
		before := len(e.newest)
		err := t.options.Storage.Read(ctx, g.tenant, func(all storage.Queryable) error { return e.read(ctx, all, from, t.selector(ls)) })
		grown := int64(endBytes * (len(e.newest) - before))
		t.options.Memory.Add(grown)
		s.bytes.Add(grown)
		if err != nil {
			return noBorder, err
		}
		e.from = from
	}
	if newest, found := e.newest[hash]; found {
		return border{newest + marginMillis, newest + 1}, nil
	}
	if e.partial {
		g.unseamed.cover(oldest, s.last+marginMillis)
	}
	return noBorder, nil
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
		samples := 0
		it = one.Iterator(it)
		for it.Next() != chunkenc.ValNone && it.AtT() <= e.from {
			newest = max(newest, it.AtT())
			samples++
		}
		if err := it.Err(); err != nil {
			return err
		}
		hash := one.Labels().Hash()
		if _, found := e.newest[hash]; found || newest == from {
			continue
		}
		if e.keeps(hash, samples) {
			e.newest[hash] = newest
		} else {
			e.partial = true
		}
	}
	return set.Err()
}

func (w *worker) hashRows() {
	w.hashes = w.hashes[:0]
	for i := range w.batch.Rows {
		w.hashes = append(w.hashes, w.stamper.Hash(w.batch.Labels(i)))
	}
}
