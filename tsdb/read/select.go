package read

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/lifetime"
	"github.com/varve-db/varve/tsdb/view"
)

// Storage is what queriers read.
type Storage struct {
	Rows      kv.Reader
	Series    *index.Table // in memory
	Views     *view.Current
	Times     *block.TimesCache // of sealed generations
	Facts     *block.Facts      // of sealed generations
	Summaries Summaries
	Lifetimes *lifetime.InForce
	Horizon   *atomic.Int64 // samples before it are gone
	Damages   *Damages
	Width     int64 // of partitions, milliseconds
	// Promised returns the widths at which a tenant's days are to have windows.
	Promised func(series.TenantID) []time.Duration
	// Unreadable are the generations whose summaries could not be read at the
	// start. They are left as they are; answers about their time say so.
	Unreadable []block.ID
	// CensusSeriesMin is from how many stored series on a census of memory and generations
	// together beats a listing.
	CensusSeriesMin int
	// ListBytesMax bounds the label sets that a selection reads at once. It reads further ones
	// a few at a time. 0 sets no bound.
	ListBytesMax int64

	remote       Remote       // nil unless a querier has made the storage: see Attach
	aheadWorkers atomic.Int64 // that run: see readAhead
}

// ownTimesBytes bounds the decoded timestamps that one reader keeps. No request is charged for them.
func (s *Storage) ownTimesBytes() int {
	const listShare = 8
	return int(min(s.ListBytesMax/listShare, block.TimesBytesMax))
}

// Querier reads a tenant's samples of a range of time, as they were when it was
// made. It must be closed.
type Querier struct {
	storage    *Storage
	view       *view.View
	held       *view.View // that Close releases: view without the attached pieces
	tenant     series.TenantID
	mint, maxt int64
	wanted     int64 // mint, as it was asked for
	asked      int64 // mint, as far as the horizon has not passed it: windows are kept longer
	readers    []generationReader
	now        time.Time // by which samples and windows have expired
	expiry     lifetime.Expiry
	parent     *Querier // that is warned in its place, if any

	findDays sync.Once
	found    []*view.Day // see days

	findPromised   sync.Once
	promisedWidths []time.Duration // see promised

	mu       sync.Mutex
	warned   map[Damage]struct{}
	warnings annotations.Annotations
	closed   bool
	streamed []*series.Lease // of selections whose labels do not outlive the querier
}

// generationReader is a generation that overlaps the range, with the flushes
// that are not in memory.
type generationReader struct {
	*block.Reader
	held    *view.Generation
	flushes []block.Summary // that overlap the range
}

// Querier returns a querier of the samples with times in [mint, maxt].
//
// The path of a selection, and what each step relies on:
//
//  1. Take the present view (Acquire). It does not change, and what it names stays until
//     it is released.
//  2. Bound the range by the horizon and the lifetimes: partitions go later than their
//     samples expire.
//  3. Find the generations that overlap the range (collect). A flush whose epoch is in the
//     view is read from memory instead, so that no sample is read twice.
//  4. Find the series (selectSeries). Each generation, and the memory, gives its series in the
//     order of labels; merged they name each series once, with all places of its samples.
//  5. Read the samples, series by series (ColumnReader, or the iterators in queryable.go).
//     Versions of one sample are joined by a fixed order, so that it does not matter in
//     which place each lies.
//  6. Release the view (Close).
//
// Damaged rows are left out at every step, and the answer has a warning (tolerate).
func (s *Storage) Querier(tenant series.TenantID, mint, maxt int64) (*Querier, error) {
	// A mark is set before its partition is hidden, and ends after the repair is in the view.
	marked := s.Damages.Marked()
	v, err := s.Views.Acquire()
	if err != nil {
		return nil, err
	}
	q := s.querierOf(v, tenant, mint, maxt)
	q.warnOfMarks(append(marked, s.Damages.Marked()...))
	return q, nil
}

func (s *Storage) querierOf(v *view.View, tenant series.TenantID, mint, maxt int64) *Querier {
	// What the horizon has passed or has expired is not read, even where its
	// partition still exists.
	now := s.Lifetimes.Now()
	expired := s.Lifetimes.ExpiryAt(tenant, block.Raw, now)
	horizon := s.Horizon.Load()
	oldest := max(horizon, expired.First)
	q := &Querier{storage: s, view: v, tenant: tenant, mint: max(mint, oldest), maxt: maxt, asked: max(mint, horizon), now: now, expiry: expired}
	q.held, q.wanted = v, mint
	q.collect()
	for _, id := range s.StillUnreadable() {
		if id.Tenant == tenant && id.Resolution == block.Raw && id.Start <= q.maxt && id.Start+s.Width > q.mint {
			q.warn(Damage{id, DamagedWhole})
		}
		if id.Tenant == tenant && id.Resolution != block.Raw && id.Start <= q.maxt && id.Start+s.Width > q.asked && q.dependsOn(id) {
			q.warn(Damage{id, DamagedWhole})
		}
	}
	return q
}

// dependsOn reports whether windows that cannot be read may be all that is left of their day.
func (q *Querier) dependsOn(id block.ID) bool {
	p := view.Partition{Tenant: id.Tenant, Start: id.Start}
	return len(p.Of(q.view.Generations))+len(p.Of(q.view.Derived)) == 0
}

// collect finds the generations that overlap the range.
func (q *Querier) collect() {
	for _, g := range view.OfTenant(q.tenant, q.view.Generations) {
		if g.ID.Start <= q.maxt && g.End() > q.mint {
			q.include(g)
		}
	}
}

// include adds a reader of g, if g has samples in the range.
func (q *Querier) include(g *view.Generation) {
	r := generationReader{held: g, flushes: q.flushesOf(g)}
	if len(r.flushes) > 0 {
		r.Reader = block.NewReader(q.storage.Rows, g.Generation).With(q.storage.Facts)
		q.readers = append(q.readers, r)
		if g.Incomplete {
			q.warn(Damage{g.ID, DamagedBefore})
		}
	}
}

// flushesOf returns the flushes of g that overlap the range and are not in memory. They are
// mostly neighbours, and then share the view's memory.
func (q *Querier) flushesOf(g *view.Generation) (flushes []block.Summary) {
	first := 0
	for i := range g.Flushes {
		f := &g.Flushes[i]
		if f.MinTime > q.maxt || f.MaxTime < q.mint || q.view.InMemory(f.Epoch) {
			continue
		}
		if len(flushes) == 0 {
			first = i
		}
		if first+len(flushes) == i {
			flushes = slices.Clip(g.Flushes[first : i+1])
		} else {
			flushes = append(flushes, *f)
		}
	}
	return flushes
}

// Earliest returns the time from which on the querier reads all series: later than
// what it was asked for if the samples before have expired, be it of some series.
func (q *Querier) Earliest() int64 { return max(q.mint, q.expiry.Last) }

// Close gives back what the querier holds.
func (q *Querier) Close() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, lease := range q.streamed {
		lease.Release()
	}
	if !q.closed {
		q.closed = true
		q.storage.Views.Release(q.held)
	}
	return nil
}

// tolerate turns an error about damaged rows into a warning; other errors are
// returned. What is damaged is left out of the answer, unless it is remote.
func (q *Querier) tolerate(err error, id block.ID, flush int64) error {
	if err == nil || id.IsRemote() || !errors.Is(err, kv.ErrCorrupt) && !errors.Is(err, block.ErrCorrupt) &&
		!errors.Is(err, chunks.ErrCorrupt) && !errors.Is(err, column.ErrCorrupt) {
		return err
	}
	if d := (Damage{id, flush}); q.warn(d) {
		q.storage.Damages.Note(d, err)
	}
	return nil
}

// warn adds to the answer what it lacks, and reports whether that is new: thousands of
// series may lie in what is damaged.
func (q *Querier) warn(d Damage) bool {
	if q.parent != nil {
		q = q.parent
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if _, known := q.warned[d]; known {
		return false
	}
	if q.warned == nil {
		q.warned = map[Damage]struct{}{}
	}
	q.warned[d] = struct{}{}
	q.storage.Damages.warned.Add(1)
	what := fmt.Sprintf("flush %d of %s", d.Flush, d.ID)
	switch d.Flush {
	case DamagedIndex:
		what = fmt.Sprintf("the index of %s", d.ID)
	case DamagedWhole:
		what = d.ID.String()
	case DamagedBefore:
		what = fmt.Sprintf("a part of what %s was made of", d.ID)
	case AwaitsRepair:
		what = fmt.Sprintf("a part of the partition from %s, which awaits repair,", time.UnixMilli(d.ID.Start).UTC().Format(time.RFC3339))
	}
	q.warnings.Add(gap.DamageWarning{
		What: what, Start: time.UnixMilli(d.ID.Start), Anytime: d.ID.IsMonth(), Repairs: d.Flush == AwaitsRepair,
	})
	return true
}

// Warnings returns what the querier's answers lack.
func (q *Querier) Warnings() annotations.Annotations {
	q.mu.Lock()
	defer q.mu.Unlock()
	return annotations.New().Merge(q.warnings)
}

// entry is a series of a selection: where its samples are.
type entry struct {
	labels labels.Labels
	ref    index.Ref // in memory, 0 if it is not
	cutoff uint16    // number of that in the querier's expiry, plus 1; 0: no less than all is read
	rows   []rowPlace
}

// rowPlace is a series's number in one of the querier's readers.
type rowPlace struct {
	reader  int32
	ordinal uint32
	newest  *block.Newest // what is kept of its newest sample; nil for nothing
}

// selection is the series that match, in label order.
type selection struct {
	entries []entry
	rest    *merger // has the series after entries; nil unless listing.pieces allows it
	memory  *series.Lease
}

// advance replaces the entries by the next piece, which is empty after the last one.
func (s *selection) advance() (err error) {
	s.entries = nil
	if s.rest != nil {
		s.entries, err = s.rest.nextPiece()
	}
	return err
}

// memory returns the epochs of the view that may have samples in [mint, maxt].
func (q *Querier) memory(mint, maxt int64) []*view.Epoch {
	mint, maxt = max(mint, q.mint), min(maxt, q.maxt)
	var out []*view.Epoch
	for _, e := range q.view.Epochs {
		if lo, hi := e.Range(); lo <= maxt && hi >= mint {
			out = append(out, e)
		}
	}
	return out
}
