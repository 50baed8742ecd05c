package merge

import (
	"cmp"
	"slices"

	"github.com/varve-db/varve/query/plan"
)

// Coverage returns what several storages have together. Their partitions have the same borders. A
// storage that does not list a partition has all its samples there, or none.
func Coverage(lists [][]plan.Coverage) (merged []plan.Coverage) {
	all := slices.Concat(lists...)
	slices.SortStableFunc(all, func(a, b plan.Coverage) int { return cmp.Compare(a.Min, b.Min) })
	for _, c := range all {
		if n := len(merged); n > 0 && merged[n-1].Min == c.Min {
			merged[n-1] = shared(merged[n-1], c)
		} else {
			merged = append(merged, c)
		}
	}
	return merged
}

// shared returns the coverage of a partition that two storages have. One with all its samples can
// make windows of any width, so the other one decides.
func shared(a, b plan.Coverage) plan.Coverage {
	switch {
	case a.Raw && !b.Raw:
		return b
	case b.Raw && !a.Raw:
		return a
	}
	c := plan.Coverage{Min: a.Min, Max: a.Max, Raw: a.Raw, Incomplete: a.Incomplete || b.Incomplete}
	if a.RawFrom != 0 && b.RawFrom != 0 {
		c.RawFrom = max(a.RawFrom, b.RawFrom)
	}
	c.Widths = slices.DeleteFunc(slices.Clone(a.Widths), func(w int64) bool { return !slices.Contains(b.Widths, w) })
	if len(c.Widths) == 0 && !c.Raw {
		c.Widths = slices.Compact(slices.Sorted(slices.Values(slices.Concat(a.Widths, b.Widths))))
		c.Incomplete = c.Incomplete || len(c.Widths) > 0
	}
	return c
}
