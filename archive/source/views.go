package source

import (
	"context"
	"math"
	"slices"
	"sync"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/merge"
	"github.com/varve-db/varve/query/plan"
)

// windowed is the view of a live source or a layer.
type windowed interface {
	exec.Querier
	exec.Windowed
	CoverageOf(ctx context.Context, ms []*labels.Matcher) []plan.Coverage
}

// views joins a live view, which comes first, and layers. It implements windowed.
type views struct {
	parts []windowed

	mu       sync.Mutex
	warnings annotations.Annotations
}

// marker is a view that tells the cache of results its moment.
type marker interface{ Mark() (uint64, bool) }

type markedViews struct {
	*views
	marker
}

func (v *views) Select(ctx context.Context, mint, maxt int64, ms []*labels.Matcher) (exec.Selection, error) {
	all, err := v.samples(ctx, mint, maxt, ms)
	if err != nil {
		return nil, err
	}
	return all, query.ChargeUnion(ctx, all.Len())
}

func (v *views) samples(ctx context.Context, mint, maxt int64, ms []*labels.Matcher) (exec.Selection, error) {
	parts, err := selectIn(v, func(part windowed) (exec.Selection, error) {
		return part.Select(query.WithPartBudget(ctx), mint, maxt, ms)
	})
	return merge.Samples(parts), err
}

func (v *views) SelectWindows(ctx context.Context, read exec.WindowRead, ms []*labels.Matcher) (exec.WindowSelection, error) {
	parts, err := selectIn(v, func(part windowed) (exec.WindowSelection, error) {
		return part.SelectWindows(query.WithPartBudget(ctx), read, ms)
	})
	if err != nil {
		return nil, err
	}
	all := merge.Windows(parts, read, merge.Fallback{
		Coverage: func() ([]plan.Coverage, error) { return v.CoverageOf(ctx, ms), ctx.Err() },
		Samples:  func(mint, maxt int64) (exec.Selection, error) { return v.samples(ctx, mint, maxt, ms) },
		Warn:     v.warn, Moves: true,
	})
	return all, query.ChargeUnion(ctx, all.Len())
}

// selectIn returns the selections that are not empty. The layers select first, so a query waits for its slots for
// archived days before it holds the live series.
func selectIn[S merge.List](v *views, in func(windowed) (S, error)) (parts []merge.Part[S], _ error) {
	for _, part := range slices.Backward(v.parts) {
		selected, err := in(part)
		if err != nil {
			return nil, err
		}
		if selected.Len() > 0 {
			parts = append(parts, merge.Part[S]{Selection: selected})
		}
	}
	slices.Reverse(parts)
	return parts, nil
}

func (v *views) Coverage() []plan.Coverage { return v.CoverageOf(context.Background(), nil) }

func (v *views) CoverageOf(ctx context.Context, ms []*labels.Matcher) []plan.Coverage {
	var lists [][]plan.Coverage
	for _, part := range v.parts {
		lists = append(lists, part.CoverageOf(ctx, ms))
	}
	return merge.Coverage(lists)
}

// Earliest returns the time from which on all parts read all series.
func (v *views) Earliest() int64 {
	earliest := int64(math.MinInt64)
	for _, part := range v.parts {
		if limited, ok := part.(interface{ Earliest() int64 }); ok {
			earliest = max(earliest, limited.Earliest())
		}
	}
	return earliest
}

func (v *views) warn(err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.warnings.Add(err)
}

func (v *views) Warnings() (all annotations.Annotations) {
	for _, part := range v.parts {
		all.Merge(part.Warnings())
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return all.Merge(v.warnings)
}

func (v *views) Close() error { return v.parts[0].Close() }
