package view

import (
	"slices"
	"time"

	"github.com/varve-db/varve/tsdb/block"
)

// Thinned reports whether some windows know of samples that are gone.
func (d *Day) Thinned() bool {
	return slices.ContainsFunc(d.Windows, func(g *Generation) bool { return g.Derivation().Partial })
}

// BeforeLate returns the windows of a width if they would be current without late samples, else nil. They are right
// for each series that is only in their sources. They never allow a drop: only Current does.
func (d *Day) BeforeLate(width time.Duration) *Generation {
	g := d.Own(width)
	if g == nil || d.Thinned() {
		return nil
	}
	from, sources := g.Derivation(), 0
	for _, raw := range d.Raw {
		if raw.ID.IsRemote() {
			return nil
		}
		if slices.Contains(from.Sources, raw.ID.Generation) {
			sources++
		}
	}
	if from.Outdated || from.Histograms || from.Apart() || sources < len(from.Sources) {
		return nil
	}
	return g
}

// AwaitMerge has the day merged whole, however few its late samples are. The wish ends with that merge or the process.
func (d *Day) AwaitMerge() {
	if len(d.Raw) < 2 {
		return
	}
	for _, g := range d.Raw {
		g.awaitsMerge.Store(true)
	}
}

// AwaitsMerge reports whether AwaitMerge was called.
func (d *Day) AwaitsMerge() bool {
	return slices.ContainsFunc(d.Raw, func(g *Generation) bool { return g.awaitsMerge.Load() })
}

// mergedDigest is the digest that a merge of some sealed generations would have.
type mergedDigest struct {
	of  []block.ID
	sum string
}

// KeepMergedDigest remembers the digest of a partition's sealed generations.
func KeepMergedDigest(raw []*Generation, sum string) {
	d := &mergedDigest{sum: sum}
	for _, g := range raw {
		d.of = append(d.of, g.ID)
	}
	raw[0].digest.Store(d)
}

// MergedDigest returns what KeepMergedDigest was told of exactly these generations, or "".
func MergedDigest(raw []*Generation) string {
	d := raw[0].digest.Load()
	if d == nil || !slices.EqualFunc(d.of, raw, func(id block.ID, g *Generation) bool { return id == g.ID }) {
		return ""
	}
	return d.sum
}
