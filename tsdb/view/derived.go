package view

import (
	"slices"
	"sort"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

// Derivation returns what a generation of windows was made of.
func (g *Generation) Derivation() *block.Derived { return g.Flushes[0].Derived }

// OfTenant returns the part of a list that belongs to a tenant. The list is in key order.
func OfTenant(tenant series.TenantID, list []*Generation) []*Generation {
	first := sort.Search(len(list), func(i int) bool { return list[i].ID.Tenant >= tenant })
	end := sort.Search(len(list), func(i int) bool { return list[i].ID.Tenant > tenant })
	return list[first:end]
}

// Of returns those of a list that belong to a partition. The list is in key order.
func (p Partition) Of(list []*Generation) (out []*Generation) {
	for list = OfTenant(p.Tenant, list); len(list) > 0; { // Starts ascend within a resolution.
		n := sort.Search(len(list), func(i int) bool { return list[i].ID.Resolution != list[0].ID.Resolution })
		first := sort.Search(n, func(i int) bool { return list[i].ID.Start >= p.Start })
		end := sort.Search(n, func(i int) bool { return list[i].ID.Start > p.Start })
		out, list = append(out, list[first:end]...), list[n:]
	}
	return out
}

// Waiting reports whether samples of a partition, which ends at end, may wait to be
// flushed.
func (v *View) Waiting(p Partition, end int64) bool {
	return slices.ContainsFunc(v.Epochs, func(e *Epoch) bool { return !e.Flushed && e.Touches(p, end) })
}

// Series returns how many series a sealed generation, or one of windows, has.
func (g *Generation) Series() uint32 { return g.Flushes[0].NewSeries }

// MadeOf reports whether windows know of all these generations of samples.
func (g *Generation) MadeOf(raw []*Generation) bool {
	return !slices.ContainsFunc(raw, func(r *Generation) bool { return !slices.Contains(g.Derivation().Sources, r.ID.Generation) })
}

// Rederived returns g as made of other sources.
func Rederived(g *Generation, d block.Derived) block.Generation {
	next := block.Generation{ID: g.ID, Flushes: slices.Clone(g.Flushes), Incomplete: g.Incomplete}
	next.Flushes[0].Derived = &d
	return next
}

// KeepWindows adds to batch what makes windows outlast samples that are dropped for
// their age, and returns the generations that change: those of derived, of whose
// partition inputs leave. In their place result stays, nil for none. Windows that do
// not know of all samples keep the names of those that they know, gone or not: by
// them Day.Lost tells what they lack.
func KeepWindows(batch *kv.Batch, derived, inputs []*Generation, result *block.ID) (changed []block.Generation) {
	for _, g := range derived {
		if g.Derivation().Outdated {
			continue
		}
		d := *g.Derivation()
		d.Partial = true
		if g.MadeOf(inputs) {
			d.Sources = slices.DeleteFunc(slices.Clone(d.Sources), func(source uint32) bool {
				return slices.ContainsFunc(inputs, func(in *Generation) bool { return in.ID.Generation == source })
			})
			if result != nil {
				d.Sources = append(d.Sources, result.Generation)
				slices.Sort(d.Sources)
			}
		}
		next := Rederived(g, d)
		next.AddSummary(batch)
		changed = append(changed, next)
	}
	return changed
}

// Outlasting sees to it that windows stay whose samples go with the generations of
// gone, and returns those that change for it.
func (v *View) Outlasting(batch *kv.Batch, gone []*Generation) (changed []block.Generation) {
	inputs := map[Partition][]*Generation{}
	whole := map[block.ID]bool{}
	for _, g := range gone {
		whole[g.ID] = true
		if g.ID.Resolution == block.Raw {
			inputs[g.Partition()] = append(inputs[g.Partition()], g)
		}
	}
	for p, list := range inputs {
		stay := slices.DeleteFunc(p.Of(v.Derived), func(g *Generation) bool { return whole[g.ID] })
		changed = append(changed, KeepWindows(batch, stay, list, nil)...)
	}
	return changed
}
