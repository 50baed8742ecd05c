package view

import (
	"slices"
	"sort"
	"time"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/block"
)

// Derivation returns what a generation of windows was made of.
func (g *Generation) Derivation() *block.Derived { return g.Flushes[0].Derived }

// Of returns those of a list that belong to a partition. The list is in key order.
func (p Partition) Of(list []*Generation) (out []*Generation) {
	first := sort.Search(len(list), func(i int) bool { return list[i].ID.Tenant >= p.Tenant })
	for _, g := range list[first:] {
		if g.ID.Tenant != p.Tenant {
			break
		}
		if g.Partition() == p {
			out = append(out, g)
		}
	}
	return out
}

// Waiting reports whether samples of a partition, which ends at end, may wait to be
// flushed.
func (v *View) Waiting(p Partition, end int64) bool {
	return slices.ContainsFunc(v.Epochs, func(e *Epoch) bool { return !e.Flushed && e.Touches(p, end) })
}

// Complete reports whether windows are made of all samples that their partition has.
func (v *View) Complete(g *Generation) bool {
	if d := g.Derivation(); d.Outdated || d.Histograms {
		return false
	}
	p := g.Partition()
	for _, raw := range p.Of(v.Generations) {
		if !slices.Contains(g.Derivation().Sources, raw.ID.Generation) {
			return false
		}
	}
	return !v.Waiting(p, g.End())
}

// Usable reports whether windows may be read: they are complete, or are all that is
// left of samples that were dropped.
func (v *View) Usable(g *Generation) bool {
	return g.Derivation().Partial || v.Complete(g)
}

// Rederived returns g as made of other sources.
func Rederived(g *Generation, d block.Derived) block.Generation {
	next := block.Generation{ID: g.ID, Flushes: slices.Clone(g.Flushes)}
	next.Flushes[0].Derived = &d
	return next
}

// KeepWindows adds to batch what makes windows outlast samples that are dropped for
// their age, and returns the generations that change: those of derived, of whose
// partition inputs leave. In their place result stays, nil for none. Windows that do
// not know of all samples keep the names of those that they know, gone or not: by
// them they are read together with what is left until they have been made again.
func (v *View) KeepWindows(batch *kv.Batch, derived, inputs []*Generation, result *block.ID) (changed []block.Generation) {
	for _, g := range derived {
		if g.Derivation().Outdated {
			continue
		}
		d := block.Derived{Partial: true, Histograms: g.Derivation().Histograms, Sources: g.Derivation().Sources}
		if v.Complete(g) {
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
		changed = append(changed, v.KeepWindows(batch, stay, list, nil)...)
	}
	return changed
}

// Missing returns those of widths of which a partition has no complete windows.
func (v *View) Missing(p Partition, widths []time.Duration) (missing []time.Duration) {
	derived := p.Of(v.Derived)
	for _, width := range widths {
		if !slices.ContainsFunc(derived, func(g *Generation) bool { return g.ID.WindowWidth() == width && v.Complete(g) }) {
			missing = append(missing, width)
		}
	}
	return missing
}
