package query

import (
	"cmp"
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/plan"
)

// selectiveWindows is storage with windows that tells the coverage of some series.
type selectiveWindows interface {
	exec.Windowed
	CoverageOf(ctx context.Context, ms []*labels.Matcher) []plan.Coverage
}

// SamplesGone adds to gone the asked times of which series that satisfy ms have only
// windows left. Whoever hands out samples asks it after opening their querier: samples that
// expire in between are then reported, and not missed.
func SamplesGone(ctx context.Context, from storage.Queryable, asked plan.Source, ms []*labels.Matcher, gone *plan.Times) error {
	columns, ok := from.(Columnar)
	if !ok {
		return nil
	}
	view, err := ColumnsOf(columns, asked.Min, asked.Max, [][]*labels.Matcher{ms})
	if err != nil {
		return err
	}
	defer func() { _ = view.Close() }() // it was only read
	windows, ok := view.(selectiveWindows)
	if !ok {
		return nil
	}
	parts := windows.CoverageOf(ctx, ms)
	if err := ctx.Err(); err != nil {
		return err
	}
	parts = slices.DeleteFunc(parts, func(c plan.Coverage) bool { return c.Raw || goneUntil(c) <= max(asked.Min, c.Min) })
	// Series may begin and end at any time, so the parts before their first and after their
	// last lack nothing. Those in between are not searched: there may be years of them.
	for _, end := range []func() int{func() int { return 0 }, func() int { return len(parts) - 1 }} {
		for len(parts) > 0 {
			i := end()
			found, err := hasWindows(ctx, windows, parts[i], ms)
			if err != nil {
				return err
			}
			if found {
				break
			}
			parts = slices.Delete(parts, i, i+1)
		}
	}
	for _, c := range parts {
		gone.Add(c.Min, goneUntil(c)-1)
	}
	return nil
}

// goneUntil returns the time from which a part that is not Raw has all samples, or its end.
func goneUntil(c plan.Coverage) int64 { return cmp.Or(c.RawFrom, c.Max+1) }

// hasWindows reports whether a part may have windows of a series that satisfies ms.
func hasWindows(ctx context.Context, from exec.Windowed, c plan.Coverage, ms []*labels.Matcher) (bool, error) {
	for _, width := range slices.Backward(c.Widths) {
		read := exec.WindowRead{Mint: c.Min, Maxt: c.Max, Width: width, From: []plan.Source{{Min: c.Min, Max: c.Max, Width: width}}}
		found, err := from.SelectWindows(ctx, read, ms)
		if err != nil {
			return false, err
		}
		if found.Len() > 0 {
			return true, nil
		}
	}
	return len(c.Widths) == 0, nil
}
