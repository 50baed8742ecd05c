package query

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/merge"
	"github.com/varve-db/varve/query/plan"
)

// Coverage implements exec.Windowed. It describes partitions, and CoverageOf decides for each selector.
func (v *filteredView) Coverage() []plan.Coverage {
	if windows, ok := v.from.(exec.Windowed); ok {
		return windows.Coverage()
	}
	return nil
}

// CoverageOf implements selectiveWindows.
//
// If one alternative has only windows of a partition, all alternatives read its stored windows.
// A retention policy may have kept the samples of another alternative and not its windows. So a
// width stays only if each alternative with samples lists it, or if it is whole for all series of ms.
func (v *filteredView) CoverageOf(ctx context.Context, ms []*labels.Matcher) []plan.Coverage {
	windows, ok := v.from.(selectiveWindows)
	if !ok {
		return slices.Clone(v.Coverage())
	}
	var lists [][]plan.Coverage
	for _, narrowed := range v.filter.Narrow(ms) {
		lists = append(lists, windows.CoverageOf(ctx, narrowed))
	}
	if len(lists) == 1 {
		return lists[0]
	}
	unfiltered := sync.OnceValue(func() []plan.Coverage { return windows.CoverageOf(ctx, ms) })
	merged := merge.Coverage(lists)
	for i, c := range merged {
		if c.Raw || c.Incomplete || len(c.Widths) == 0 {
			continue
		}
		whole := slices.DeleteFunc(slices.Clone(c.Widths), func(width int64) bool {
			doubted := slices.ContainsFunc(lists, func(list []plan.Coverage) bool {
				own := coverageAt(list, c.Min)
				return own.Raw && !hasWidth(own, width)
			})
			return doubted && !hasWidth(coverageAt(unfiltered(), c.Min), width)
		})
		if len(whole) > 0 {
			merged[i].Widths = whole
		} else {
			merged[i].Incomplete = true
		}
	}
	return merged
}

// coverageAt returns the partition of an ascending list that begins at a time, or the zero value.
func coverageAt(list []plan.Coverage, start int64) plan.Coverage {
	if i, found := slices.BinarySearchFunc(list, start, func(c plan.Coverage, t int64) int { return cmp.Compare(c.Min, t) }); found {
		return list[i]
	}
	return plan.Coverage{}
}

// hasWidth reports whether the windows of a width lack nothing.
func hasWidth(c plan.Coverage, width int64) bool {
	return !c.Incomplete && slices.Contains(c.Widths, width)
}
