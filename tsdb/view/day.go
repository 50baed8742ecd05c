package view

import (
	"cmp"
	"slices"
	"time"

	"github.com/varve-db/varve/series"
)

// Day is all that a view has of one partition. Readers, writers, the makers of windows and
// retention ask it which windows can be trusted.
//
// Windows are in one of four states:
//
//   - Current: they know of all samples that the day has or had. They are read as they are.
//   - BeforeLate: they lack only late samples. They are read for the series that have none.
//   - A base: they know of samples that are gone (block.Derived.Partial). New windows of their
//     width and its multiples are made of them and of the samples that are left.
//   - None of these: the samples tell all that they do, and they are made again.
type Day struct {
	Partition
	End     int64
	Raw     []*Generation
	Windows []*Generation // at most one of a width
	Waiting bool          // samples may wait to be flushed
}

// Day returns what the view has of a partition that ends at end.
func (v *View) Day(p Partition, end int64) *Day {
	return &Day{Partition: p, End: end, Raw: p.Of(v.Generations), Windows: p.Of(v.Derived), Waiting: v.Waiting(p, end)}
}

// StoredDays returns the days that have generations, by tenant and time. Width is that of
// partitions.
func (v *View) StoredDays(width int64) []*Day { return v.daysOf(v.All(), width) }

func (v *View) daysOf(generations []*Generation, width int64) (days []*Day) {
	found := map[Partition]*Day{}
	for _, g := range generations {
		p := g.Partition()
		d := found[p]
		if d == nil {
			d = &Day{Partition: p, End: p.Start + width, Waiting: v.Waiting(p, p.Start+width)}
			found[p] = d
			days = append(days, d)
		}
		if g.Derivation() == nil {
			d.Raw = append(d.Raw, g)
		} else {
			d.Windows = append(d.Windows, g)
		}
	}
	slices.SortFunc(days, func(a, b *Day) int { return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Start, b.Start)) })
	return days
}

// Days returns a tenant's days that overlap [mint, maxt], in memory or stored, by time.
func (v *View) Days(tenant series.TenantID, mint, maxt, width int64) []*Day {
	var generations []*Generation
	for _, list := range [][]*Generation{v.Generations, v.Derived} {
		for _, g := range OfTenant(tenant, list) {
			if g.ID.Start <= maxt && g.ID.Start+width > mint {
				generations = append(generations, g)
			}
		}
	}
	days := v.daysOf(generations, width)
	for _, e := range v.Epochs {
		lo, hi := e.Range()
		lo, hi = max(lo, mint), min(hi, maxt)
		if e.Flushed || lo > hi {
			continue
		}
		for start := StartOf(lo, width); start <= hi; start += width {
			p := Partition{tenant, start}
			i, found := slices.BinarySearchFunc(days, start, func(d *Day, start int64) int { return cmp.Compare(d.Start, start) })
			if !found && e.Touches(p, start+width) {
				days = slices.Insert(days, i, &Day{Partition: p, End: start + width, Waiting: true})
			}
		}
	}
	return days
}

// HasSamples reports whether the day has samples, expired or not.
func (d *Day) HasSamples() bool { return len(d.Raw) > 0 || d.Waiting }

// Own returns the windows of a width, nil if there are none.
func (d *Day) Own(width time.Duration) *Generation {
	for _, g := range d.Windows {
		if g.ID.WindowWidth() == width {
			return g
		}
	}
	return nil
}

// Bases returns the windows that know of samples which are gone, and of which those of a
// width can be made. The narrowest come first.
func (d *Day) Bases(width time.Duration) (bases []*Generation) {
	for _, g := range d.Windows {
		if of := g.ID.WindowWidth(); g.Derivation().Partial && of > 0 && width%of == 0 {
			bases = append(bases, g)
		}
	}
	slices.SortFunc(bases, func(a, b *Generation) int { return cmp.Compare(a.ID.WindowWidth(), b.ID.WindowWidth()) })
	return bases
}

// Base returns that of the Bases which has most series, the widest of equal ones; nil if
// there is none.
func (d *Day) Base(width time.Duration) (base *Generation) {
	for _, g := range d.Windows {
		of := g.ID.WindowWidth()
		if !g.Derivation().Partial || of == 0 || width%of != 0 {
			continue
		}
		if base == nil || cmp.Or(cmp.Compare(g.Series(), base.Series()), cmp.Compare(of, base.ID.WindowWidth())) > 0 {
			base = g
		}
	}
	return base
}

// StandsIn reports whether the windows g know of samples that those of a width lack for good: the
// samples are gone, and g's width does not divide that one. They are all that the day can offer
// in their place.
func (d *Day) StandsIn(g *Generation, width time.Duration) bool {
	if g == nil || !g.Derivation().Partial || g.ID.WindowWidth() == 0 || width%g.ID.WindowWidth() == 0 {
		return false
	}
	base := d.Base(width)
	return base == nil || g.Series() > base.Series() || g.Derivation().Mixed && !base.Derivation().Mixed
}

// Current returns the windows of a width if they know of all that the day's samples and its
// narrower windows tell, else nil.
func (d *Day) Current(width time.Duration) *Generation {
	g := d.Own(width)
	if g == nil || d.Waiting || g.Derivation().Outdated || g.Derivation().Histograms && len(d.Raw) > 0 || !g.MadeOf(d.Raw) {
		return nil
	}
	if base := d.Base(width); base != nil && base != g {
		return nil
	}
	return g
}

// Missing returns those of widths at which windows can be made and are not current.
func (d *Day) Missing(widths []time.Duration) (missing []time.Duration) {
	for _, width := range widths {
		if d.Current(width) == nil && (d.HasSamples() || d.Base(width) != nil) {
			missing = append(missing, width)
		}
	}
	return missing
}

// Lost reports whether samples went before the base g knew of them.
func (d *Day) Lost(g *Generation) bool {
	return g.Derivation().Histograms || len(d.Raw) == 0 && len(g.Derivation().Sources) > 0
}
