package read

import (
	"cmp"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/lifetime"
	"github.com/varve-db/varve/tsdb/view"
)

// Coverage says what there is of a tenant's partition.
type Coverage struct {
	Min, Max int64 // milliseconds, both inclusive
	// Raw: its samples are there as they were written, all of them.
	Raw bool
	// Widths are those at which there are windows made of all samples that the
	// partition holds or held, ascending.
	Widths []time.Duration
}

// Coverage lists the partitions that have samples or windows in the range that the
// querier was asked for, in order of time: none if there are no windows and all samples
// are there. It speaks of the series that satisfy ms, as far as the lifetimes tell.
func (q *Querier) Coverage(ms ...*labels.Matcher) []Coverage {
	if len(q.view.Derived) == 0 && q.expiry.Last <= q.asked {
		return nil
	}
	width := q.storage.Width
	found := map[int64]*Coverage{} // by start
	at := func(start int64) *Coverage {
		if found[start] == nil {
			found[start] = &Coverage{Min: start, Max: start + width - 1}
		}
		return found[start]
	}
	for _, g := range q.view.Generations {
		if g.ID.Tenant == q.tenant {
			at(g.ID.Start).Raw = true
		}
	}
	for _, e := range q.view.Epochs {
		lo, hi := e.Range()
		lo, hi = max(lo, q.asked), min(hi, q.maxt)
		for start := view.StartOf(lo, q.storage.Width); !e.Flushed && start <= hi; start += width {
			if e.Touches(view.Partition{Tenant: q.tenant, Start: start}, start+width) {
				at(start).Raw = true
			}
		}
	}
	now := q.storage.Lifetimes.Now()
	all := q.storage.Lifetimes.ExpiryAt(q.tenant, block.Raw, now)
	samples := all.Narrow(ms)
	expired := map[time.Duration]lifetime.Expiry{0: samples} // by width
	for _, g := range q.view.Derived {
		if g.ID.Tenant != q.tenant || !q.keeps(g) {
			continue
		}
		c, of := at(g.ID.Start), g.ID.WindowWidth()
		e, known := expired[of]
		if !known {
			e = q.storage.Lifetimes.ExpiryAt(q.tenant, g.ID.Resolution, now)
			e = e.Narrow(ms)
			expired[of] = e
		}
		outlast := c.Min < samples.Last && !samples.SameWithin(&e, c.Min, c.Max+1)
		// Those that lack late samples are read with the samples if nothing else tells of
		// these: they have expired.
		if !q.view.Usable(g) && (!outlast || g.Derivation().Outdated) {
			continue
		}
		c.Widths = append(c.Widths, of)
		// What has gone was of others, if that explains it.
		others := samples.Last <= c.Min && c.Min < all.Last && len(g.Derivation().Sources) > 0
		c.Raw = c.Raw && (!g.Derivation().Partial || others && q.hasSamples(g, ms))
		if outlast && c.Max < samples.Last {
			c.Raw = false // of some series at least there are windows alone
		}
	}
	var out []Coverage
	for start, c := range found {
		if start > q.maxt || c.Max < q.asked {
			continue
		}
		c.Raw = c.Raw && c.Max >= samples.First
		c.preferWhole(expired)
		if c.Raw || len(c.Widths) > 0 {
			slices.Sort(c.Widths)
			out = append(out, *c)
		}
	}
	slices.SortFunc(out, func(a, b Coverage) int { return cmp.Compare(a.Min, b.Min) })
	return out
}

// hasSamples reports whether there are samples of as many series that satisfy ms as there are
// in the windows of a partition: those of some may have gone by a lifetime that was shorter
// than the present one.
func (q *Querier) hasSamples(g *view.Generation, ms []*labels.Matcher) bool {
	prepared := index.Prepare(ms)
	count := func(g *view.Generation) (n uint64) {
		r := block.NewReader(q.storage.Rows, g.Generation).With(q.storage.Facts)
		found, pending, err := r.Match(prepared)
		if err != nil {
			return 0 // whoever reads it tells of the damage
		}
		if len(pending) == 0 {
			return found.GetCardinality()
		}
		_ = r.Labels(found.ToArray(), func(_ int, ls series.Labels) error {
			if block.Accepts(pending, ls) {
				n++
			}
			return nil
		})
		return n
	}
	there := uint64(0)
	for _, raw := range g.Partition().Of(q.view.Generations) {
		there += count(raw)
	}
	return there >= count(g)
}

// preferWhole leaves out what has expired of a part of the partition where something
// else has not: steps in that part would find nothing. The samples' width is 0.
func (c *Coverage) preferWhole(expired map[time.Duration]lifetime.Expiry) {
	within := func(t int64) int64 { return min(max(t, c.Min), c.Max+1) }
	all := slices.Clone(c.Widths)
	if c.Raw {
		all = append(all, 0)
	}
	outlasted := func(width time.Duration) bool {
		first, last := within(expired[width].First), within(expired[width].Last)
		return slices.ContainsFunc(all, func(other time.Duration) bool {
			f, l := within(expired[other].First), within(expired[other].Last)
			return f <= first && l <= last && (f < first || l < last)
		})
	}
	c.Raw = c.Raw && !outlasted(0)
	c.Widths = slices.DeleteFunc(c.Widths, outlasted)
}

// keeps reports whether any windows of a generation have not expired.
func (q *Querier) keeps(g *view.Generation) bool {
	e := q.storage.Lifetimes.ExpiryAt(q.tenant, g.ID.Resolution, q.storage.Lifetimes.Now())
	return g.End() > e.First
}
