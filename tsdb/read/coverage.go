package read

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/tsdb/compact"
	"github.com/varve-db/varve/tsdb/lifetime"
	"github.com/varve-db/varve/tsdb/view"
)

// Coverage says what there is of some series in a tenant's partition. A resolution is whole if
// no other one has anything of these series, stored and not expired, that it lacks.
type Coverage struct {
	Min, Max int64 // milliseconds, both inclusive
	// Raw: the samples are whole.
	Raw bool
	// RawFrom is the time from which on the samples are whole, where Raw is false; 0 if there
	// is no such time.
	RawFrom int64
	// Widths are those of whole windows, ascending. Where Raw is false, they include windows
	// that SelectWindows makes on the way.
	Widths []time.Duration
	// Partial are the widths of the windows that are left, ascending, where nothing is whole.
	// Whoever reads them must say that the answer may lack something.
	Partial []time.Duration
}

// Coverage lists the partitions that have samples or windows in the range that the querier was
// asked for, in order of time: none if there are no windows and no samples have expired. It
// speaks of the series that satisfy ms. Where it cannot tell cheaply it says that something is
// not whole: without matchers, and of the samples of a day that has none.
func (q *Querier) Coverage(ms ...*labels.Matcher) []Coverage {
	return q.CoverageUntil(context.Background(), ms)
}

// CoverageUntil is Coverage that stops comparing series when ctx ends. What it has not compared counts as not whole.
func (q *Querier) CoverageUntil(ctx context.Context, ms []*labels.Matcher) (parts []Coverage) {
	if len(q.view.Derived) == 0 && q.expiry.Last <= q.asked {
		return nil
	}
	s := survey{
		q: q, ctx: ctx, ms: ms, expiries: map[time.Duration]*lifetime.Expiry{},
		gaps: map[[2]*lifetime.Expiry]lifetime.Gaps{}, longer: map[string]*lifetime.Expiry{}, questions: map[[2]*lifetime.Expiry]string{},
	}
	for _, d := range q.days() {
		if c, has := s.cover(d); has {
			parts = append(parts, c)
		}
	}
	return parts
}

// days returns the days in the range that the querier was asked for.
func (q *Querier) days() []*view.Day {
	q.findDays.Do(func() { q.found = q.view.Days(q.tenant, q.asked, q.maxt, q.storage.Width) })
	return q.found
}

// day returns one of days by its start.
func (q *Querier) day(start int64) *view.Day {
	i, _ := slices.BinarySearchFunc(q.days(), start, func(d *view.Day, start int64) int { return cmp.Compare(d.Start, start) })
	return q.days()[i]
}

// survey is one call of Coverage. The width of samples is 0.
type survey struct {
	q         *Querier
	ctx       context.Context
	ms        []*labels.Matcher
	expiries  map[time.Duration]*lifetime.Expiry
	gaps      map[[2]*lifetime.Expiry]lifetime.Gaps
	questions map[[2]*lifetime.Expiry]string // see question
	longer    map[string]*lifetime.Expiry    // see expiryOn
	offers    []offer                        // of the day being covered
	expected  []uint8                        // see expect
}

// offer is a resolution at which a day can be read.
type offer struct {
	width   time.Duration
	expiry  *lifetime.Expiry
	base    *view.Generation // see view.Day.Base
	current bool             // the windows are stored as they are read
}

// cover returns the coverage of a day, and whether anything of it can be read.
func (s *survey) cover(d *view.Day) (c Coverage, has bool) {
	c = Coverage{Min: d.Start, Max: d.End - 1}
	s.findOffers(d)
	windows := s.offers
	if len(windows) > 0 && windows[0].width == 0 {
		from := s.wholeFrom(d, windows[0])
		c.Raw = from == s.from(d)
		if !c.Raw && from < d.End {
			c.RawFrom = from
		}
		windows = windows[1:]
	}
	for _, o := range windows {
		if s.worth(d, &c, o) && s.wholeFrom(d, o) == s.from(d) {
			c.Widths = append(c.Widths, o.width)
		}
	}
	if !c.Raw && len(c.Widths) == 0 {
		for _, o := range windows {
			c.Partial = append(c.Partial, o.width)
		}
	}
	return c, len(s.offers) > 0
}

// from returns the first time of a day that is asked for.
func (s *survey) from(d *view.Day) int64 { return max(d.Start, s.q.asked) }

// findOffers finds the resolutions at which something of a day has not expired, finest first.
func (s *survey) findOffers(d *view.Day) {
	s.offers = s.offers[:0]
	add := func(width time.Duration) {
		if slices.ContainsFunc(s.offers, func(o offer) bool { return o.width == width }) {
			return
		}
		o := offer{width: width, expiry: s.expiryOn(d, width)}
		if width > 0 {
			o.base, o.current = d.Base(width), d.Current(width) != nil
		}
		if d.End > o.expiry.First && (o.current || o.base != nil || d.HasSamples()) {
			s.offers = append(s.offers, o)
		}
	}
	add(0)
	thinned := false
	for _, g := range d.Windows {
		add(g.ID.WindowWidth())
		thinned = thinned || g.Derivation().Partial
	}
	if thinned || s.expiry(0).Last > s.from(d) {
		for _, width := range s.q.promised() {
			add(width)
		}
	}
	slices.SortFunc(s.offers, func(a, b offer) int { return cmp.Compare(a.width, b.width) })
}

// worth reports whether windows are of use beside what c lists already.
func (s *survey) worth(d *view.Day, c *Coverage, o offer) bool {
	if c.Raw { // samples expire to the millisecond, a window only as a whole
		cut := func(cutoff lifetime.Cutoff) bool { return cutoff.Oldest > d.Start && cutoff.Oldest <= d.End }
		return (o.current || servesBesideLate(d, o.width) || remade(d, o.width)) && !slices.ContainsFunc(o.expiry.Cutoffs, cut)
	}
	answers := func(width time.Duration) bool { return o.width%width == 0 && d.Current(width) != nil }
	return o.current || !slices.ContainsFunc(c.Widths, answers)
}

// servesBesideLate reports whether windows that lack late samples save work. They do not on a day that is to be merged
// whole: that day is tiny, or so much of it is late that most windows would be made of samples.
func servesBesideLate(d *view.Day, width time.Duration) bool {
	return d.BeforeLate(width) != nil && len(compact.Kept(d)) > 0
}

// wholeFrom returns the time from which on an offer lacks nothing that another one has; the
// day's end if there is none.
func (s *survey) wholeFrom(d *view.Day, o offer) int64 {
	if o.base != nil && d.Lost(o.base) {
		return d.End
	}
	from := s.from(d)
	for _, other := range s.offers {
		if other.width != o.width && o.expiry.Last > from {
			from = s.gapEnd(d, from, o, other)
		}
	}
	for _, other := range s.offers {
		if from < d.End && other.base != nil && other.base != o.base && s.exceeds(d, other, o.base) {
			return d.End
		}
	}
	return from
}

// gapEnd returns the time, from at least, from which on o has given up nothing of a day that the
// other offer has. Where the day's series cannot be read, the policies alone decide.
func (s *survey) gapEnd(d *view.Day, from int64, o, other offer) int64 {
	end, found := s.lacks(o.expiry, other.expiry).End(from, d.End)
	if !found || len(s.ms) == 0 || o.expiry.First >= end && other.expiry.Last <= from {
		return end // it is the same for all series
	}
	if gaps, err := s.actualGaps(d, o.expiry, other); err == nil {
		end, _ = gaps.End(from, d.End)
	}
	return end
}

// exceeds reports whether the base of an offer knows of samples that another base lacks; with
// nil, of samples that are gone. What cannot be read counts as lacking.
func (s *survey) exceeds(d *view.Day, o offer, other *view.Generation) bool {
	more := other == nil || o.base.Series() > other.Series()
	if len(s.ms) == 0 || !more && !o.base.Derivation().Mixed && !other.Derivation().Mixed {
		return more
	}
	s.expect(o.base)
	var exceeds bool
	var err error
	if c := newComparison(s.q.storage, d, o.base); other == nil {
		exceeds, err = c.exceedsSamples(s.ctx, s.ms, o.expiry)
	} else {
		exceeds, err = c.exceedsWindows(s.ctx, other, s.ms, o.expiry)
	}
	return exceeds || err != nil
}

// expiry returns what has expired, at a width, of the series that satisfy the matchers.
func (s *survey) expiry(width time.Duration) *lifetime.Expiry {
	if s.expiries[width] == nil {
		all := s.q.expiryOf(width)
		narrow := all.Narrow(s.ms)
		s.expiries[width] = &narrow
	}
	return s.expiries[width]
}

// expiryOn is expiry for one day, whose windows may stand in for others.
func (s *survey) expiryOn(d *view.Day, width time.Duration) *lifetime.Expiry {
	own := s.expiry(width)
	if own.Last <= d.Start {
		return own
	}
	others := s.q.standsInFor(d, width)
	if len(others) == 0 {
		return own
	}
	key := fmt.Sprint(width, others)
	if s.longer[key] == nil {
		all := s.q.expiryOn(d, width)
		narrow := all.Narrow(s.ms)
		s.longer[key] = &narrow
	}
	return s.longer[key]
}

// lacks returns when something has expired by e and not by the other.
func (s *survey) lacks(e, other *lifetime.Expiry) lifetime.Gaps {
	key := [2]*lifetime.Expiry{e, other}
	gaps, known := s.gaps[key]
	if !known {
		gaps = e.Lacks(other)
		s.gaps[key] = gaps
	}
	return gaps
}
