package local

import (
	"context"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/plan"
	"github.com/varve-db/varve/tsdb"
)

// Coverage implements exec.Windowed.
func (q querier) Coverage() []plan.Coverage { return q.CoverageOf(context.Background(), nil) }

// CoverageOf is Coverage for the series that satisfy ms.
func (q querier) CoverageOf(ctx context.Context, ms []*labels.Matcher) []plan.Coverage {
	parts := q.CoverageUntil(ctx, ms)
	out := make([]plan.Coverage, len(parts))
	for i, part := range parts {
		out[i] = plan.Coverage{Min: part.Min, Max: part.Max, Raw: part.Raw, RawFrom: part.RawFrom, Incomplete: len(part.Partial) > 0}
		widths := part.Widths
		if out[i].Incomplete {
			widths = part.Partial
		}
		for _, width := range widths {
			out[i].Widths = append(out[i].Widths, width.Milliseconds())
		}
	}
	return out
}

// SelectWindows implements exec.Windowed.
func (q querier) SelectWindows(ctx context.Context, read exec.WindowRead, ms []*labels.Matcher) (exec.WindowSelection, error) {
	r := tsdb.WindowRange{Width: milliseconds(read.Width), Min: read.Mint, Max: read.Maxt, Part: read.Part}
	for _, from := range read.From {
		r.Stored = append(r.Stored, tsdb.StoredWindows{Min: from.Min, Max: from.Max, Width: milliseconds(from.Width)})
	}
	set, err := q.Querier.SelectWindows(ctx, r, ms...)
	if err != nil {
		return nil, err
	}
	return windowSelection{set}, nil
}

func milliseconds(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// windowSelection implements exec.WindowSelection.
type windowSelection struct{ *tsdb.WindowSet }

func (s windowSelection) Reader() exec.WindowReader { return s.WindowSet.Reader() }
