package read

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// Remote has the rows of generations outside the store, for one querier. Its errors are not tolerated.
type Remote interface {
	kv.Reader
	// Expect announces a read, so that the rows of all its days can be fetched together. Later reads end with ctx.
	// It returns the error of an earlier read, because Coverage cannot.
	Expect(ctx context.Context, e Expected) error
	// Gone tells which of some generations do not exist any more.
	Gone(ids []block.ID) map[block.ID]bool
}

// Expected is a read that is about to begin.
type Expected struct {
	Generations []block.Generation
	Matchers    []*labels.Matcher
	Policies    []*labels.Matcher // are looked up too
	Labels      []string          // whose values are read
	Names       bool              // the names of all labels are read
	IndexOnly   bool              // samples are read only at the ends of the range
}

// Piece is remote generations of one partition, the samples first. Their numbers must differ from all others in the
// process, since they share the storage's caches. Attach sets their tenant.
type Piece []block.Generation

// Empty returns a querier of the same tenant, range and moment that has neither samples nor a horizon.
func (q *Querier) Empty() *Querier {
	return &Querier{
		storage: q.storage, view: &view.View{}, closed: true, tenant: q.tenant, now: q.now, expiry: q.expiry,
		wanted: q.wanted, asked: q.wanted, mint: max(q.wanted, q.expiry.First), maxt: q.maxt,
	}
}

// Attach makes the querier read pieces as if they were stored. It may be called once, before any selection.
//
// It returns the pieces that need another querier: those behind the horizon, and those whose day has other windows,
// because a day has only one generation of each width. With remake, such a piece gives only its samples, unless
// windows know of more. An Empty querier takes at least one piece.
func (q *Querier) Attach(from Remote, pieces []Piece, remake bool) (left []Piece) {
	v := &view.View{
		Epochs: q.view.Epochs, Months: q.view.Months,
		Generations: slices.Clone(view.OfTenant(q.tenant, q.view.Generations)),
		Derived:     slices.Clone(view.OfTenant(q.tenant, q.view.Derived)),
	}
	days := map[int64]dayKind{}
	for _, g := range v.All() {
		days[g.ID.Start] = max(days[g.ID.Start], kindOf(g.Generation))
	}
	q.storage = q.storage.with(from)
	oldest := oldestTimes{q, map[time.Duration]int64{}}
	gone := oldest.gone(from, pieces)
	for _, whole := range pieces {
		p := oldest.needed(whole, gone)
		if len(p) == 0 {
			continue
		}
		start, own := p[0].ID.Start, kindOf(p...)
		kind := max(days[start], own)
		shared := days[start] != noDay || own == thinnedDay && v.Waiting(view.Partition{Tenant: q.tenant, Start: start}, view.EndOf(p[0]))
		fixedWindows := kind == thinnedDay || kind == windowedDay && !remake
		if shared && fixedWindows || oldest.behindHorizon(p) {
			left = append(left, whole)
			continue
		}
		for _, g := range p {
			g.ID.Tenant = q.tenant
			if g.ID.Resolution == block.Raw {
				q.include(v.Set(g))
			} else if days[start] < windowedDay {
				v.Set(g)
			}
		}
		days[start] = kind
	}
	q.view = v
	slices.SortStableFunc(q.readers, func(a, b generationReader) int { return cmp.Compare(a.held.ID.Start, b.held.ID.Start) })
	return left
}

// remade reports whether a day's windows of a width are made on the way, because no maker sees its remote samples.
func remade(d *view.Day, width time.Duration) bool {
	return !d.Waiting && d.Own(width) != nil && slices.ContainsFunc(d.Raw, func(g *view.Generation) bool { return g.ID.IsRemote() })
}

// dayKind says how much the windows of a day matter.
type dayKind int

const (
	noDay       dayKind = iota
	rawDay              // It has only samples.
	windowedDay         // Its windows can be made again.
	thinnedDay          // Its windows know of samples that are gone.
)

func kindOf(generations ...block.Generation) dayKind {
	kind := rawDay
	for _, g := range generations {
		if d := g.Flushes[0].Derived; d != nil && d.Partial {
			return thinnedDay
		} else if d != nil {
			kind = windowedDay
		}
	}
	return kind
}

// with returns a storage that also reads remote rows.
func (s *Storage) with(from Remote) *Storage {
	return &Storage{
		Rows: joinedRows{s.Rows, from}, Series: s.Series, Views: s.Views, Times: s.Times, Facts: s.Facts, Summaries: s.Summaries,
		Lifetimes: s.Lifetimes, Horizon: s.Horizon, Damages: s.Damages, Width: s.Width, Promised: s.Promised, Unreadable: s.Unreadable,
		CensusSeriesMin: s.CensusSeriesMin, ListBytesMax: s.ListBytesMax, remote: from,
	}
}

// joinedRows implements kv.Reader for scans within one generation.
type joinedRows struct{ stored, remote kv.Reader }

func (r joinedRows) of(key []byte) kv.Reader {
	if id, _ := block.IDOf(key); id.IsRemote() {
		return r.remote
	}
	return r.stored
}

func (r joinedRows) Get(key []byte) ([]byte, error) { return r.of(key).Get(key) }

func (r joinedRows) Scan(lower, upper []byte) (kv.Iterator, error) {
	return r.of(lower).Scan(lower, upper)
}

// expect announces a read of those remote generations among readers that have samples within a range.
func (q *Querier) expect(ctx context.Context, readers []generationReader, within span, e Expected) error {
	if q.storage.remote == nil {
		return nil
	}
	for i := range readers {
		if r := &readers[i]; r.held.ID.IsRemote() && r.overlaps(within.min, within.max) {
			e.Generations = append(e.Generations, r.held.Generation)
		}
	}
	if e.IndexOnly {
		for _, cutoff := range q.expiry.Cutoffs {
			e.Policies = append(e.Policies, slices.Concat(cutoff.Selectors...)...)
		}
	}
	return q.storage.remote.Expect(ctx, e)
}

// expectLate announces the remote sources of all parts at once, because each part is selected on its own.
func (q *Querier) expectLate(ctx context.Context, parts []latePart, ms []*labels.Matcher) error {
	if q.storage.remote == nil || len(parts) < 2 {
		return nil
	}
	e := Expected{Matchers: ms}
	for _, part := range parts {
		sources := []*view.Generation{part.base}
		for start := part.min; start < part.max; start += q.storage.Width {
			sources = append(sources, q.day(start).Raw...)
		}
		for _, g := range sources {
			if g != nil && g.ID.IsRemote() {
				e.Generations = append(e.Generations, g.Generation)
			}
		}
	}
	return q.storage.remote.Expect(ctx, e)
}

// expect announces that the survey reads the index of g, and so probably those of the later days at its resolution.
func (s *survey) expect(g *view.Generation) {
	if g == nil || !g.ID.IsRemote() || slices.Contains(s.expected, g.ID.Resolution) {
		return
	}
	s.expected = append(s.expected, g.ID.Resolution)
	e := Expected{Matchers: s.ms, IndexOnly: true}
	for _, other := range s.q.view.All() {
		if other.ID.IsRemote() && other.ID.Resolution == g.ID.Resolution && other.ID.Start >= g.ID.Start {
			e.Generations = append(e.Generations, other.Generation)
		}
	}
	_ = s.q.expect(s.ctx, nil, span{}, e) // The next selection returns it.
}
