package compact

import (
	"cmp"
	"slices"

	"github.com/varve-db/varve/tsdb/view"
)

const (
	// keptSizeMin is the Size below which a generation costs less to merge than to keep apart.
	keptSizeMin = 1024
	// Late samples in one of lateSeriesShare series repeat much of a day's index, and leave its windows little use.
	lateSeriesShare = 2
)

// Size counts the samples and exemplars of a generation.
func Size(g *view.Generation) (n uint64) {
	for i := range g.Flushes {
		n += g.Flushes[i].Samples + g.Flushes[i].Exemplars
	}
	return n
}

// Kept returns the generations of an ended day that a seal of late samples leaves alone, the largest first. That one
// is the day's main generation. If there is none, the day can only be merged whole (ADR 0153).
//
// Each is more than lateShare times as large as all smaller ones together. So a seal writes a bounded multiple of what
// is new, and a day of 10^10 samples keeps at most six.
func Kept(d *view.Day) []*view.Generation {
	if len(d.Raw) == 0 || d.Thinned() { // Readers cannot tell cheaply what the windows of a thinned day lack.
		return nil
	}
	bySize := slices.Clone(d.Raw)
	slices.SortFunc(bySize, func(a, b *view.Generation) int { return cmp.Compare(Size(b), Size(a)) })
	main := bySize[0]
	wide := func(g *view.Generation) bool {
		// Later flushes may count a series again. The next seal shows how many they have.
		return uint64(g.Flushes[0].NewSeries)*lateSeriesShare >= uint64(main.Series())
	}
	if main.Fast || slices.ContainsFunc(bySize[1:], wide) {
		return nil
	}
	var smaller uint64
	for _, g := range bySize {
		smaller += Size(g)
	}
	for i, g := range bySize {
		size := Size(g)
		smaller -= size
		if g.Flushes[0].Sealed == nil || size < keptSizeMin || smaller*lateShare >= size {
			return bySize[:i]
		}
	}
	return bySize
}

// withoutLate returns the generations of samples, but only the main one of a day that has one.
func withoutLate(v *view.View) (out []*view.Generation) {
	for raw := range v.Partitions() {
		if len(raw) > 1 {
			if kept := Kept(v.Day(raw[0].Partition(), raw[0].End())); len(kept) > 0 {
				raw = kept[:1]
			}
		}
		out = append(out, raw...)
	}
	return out
}
