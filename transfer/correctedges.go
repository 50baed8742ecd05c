package transfer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/gap"
)

// The oldest samples expire while a correction runs. It sends them like all others, but does not miss them.
// It refuses a range in which the retention would take a copy and not its original, or would leave windows.

const (
	// edgeMargin is how far an edge may move while a day is read, in milliseconds.
	edgeMargin = 5 * 60_000
	// A proposed start leaves the command one in leadShare of the retention, and at most a day.
	leadShare = 24
)

// edges are the server's retain.Edges. Restricted credentials learn none.
type edges struct {
	Now, Writable int64
	ByWidth       map[int64][]struct {
		Match  []policySelector
		Oldest int64
	}

	asked time.Time
	// newest is the latest edge of a corrected series.
	newest int64
	// refusal names start, the earliest time from which all checks so far pass.
	refusal error
	start   int64
}

type policySelector labels.Selector

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *policySelector) UnmarshalText(text []byte) (err error) {
	*s, err = parser.NewParser(parser.Options{}).ParseMetricSelector(string(text))
	return err
}

func (e *edges) ask(ctx context.Context, server *Target) error {
	*e = edges{Writable: gap.Earliest, asked: time.Now(), newest: gap.Earliest, start: gap.Earliest}
	if err := server.ask(ctx, "status/retention/edges", nil, e); err != nil && !errors.As(err, new(closedError)) {
		return fmt.Errorf("ask for the retention: %w", err)
	}
	return nil
}

// oldest returns the edge of a series' windows, or with the width 0 that of its samples.
func (e *edges) oldest(ls labels.Labels, width int64) int64 {
	for _, policy := range e.ByWidth[width] {
		if policy.Match == nil || slices.ContainsFunc(policy.Match, func(s policySelector) bool { return labels.Selector(s).Matches(ls) }) {
			return policy.Oldest
		}
	}
	return gap.Earliest
}

// lasting returns the time from which samples outlast a read that begins now.
func (e *edges) lasting(edge int64) int64 {
	return edge + time.Since(e.asked).Milliseconds() + edgeMargin
}

// afterWindows returns the start of the next windows. A deletion cannot cut a window that has lost samples.
func (e *edges) afterWindows(t int64) int64 {
	after := t
	for width := range e.ByWidth {
		if width > 0 {
			after = max(after, t+mod(-t, width)+1)
		}
	}
	return after
}

// clearOf returns a start that an edge does not reach while the command runs.
func (e *edges) clearOf(edge int64) int64 {
	return edge + edgeMargin + min(max((e.Now-edge)/leadShare, edgeMargin), dayMilliseconds)
}

// refuse notes that the range has to begin later.
func (e *edges) refuse(start int64, why error) {
	if start += mod(-start, 1000); start > e.start {
		e.start = start
		e.refusal = fmt.Errorf("%w. Nothing was changed: leave the older samples out, and use --start=%s", why, gap.TimeText(start))
	}
}

// refuseArchived notes a refusal if err tells of archived days that cannot be corrected, and reports whether it does.
func (e *edges) refuseArchived(err error) bool {
	days, archived := errors.AsType[archivedError](err)
	if archived {
		e.refuse(days.end, days)
	}
	return archived
}

// check takes a series that is corrected from a time on, and returns the edge of its samples.
func (e *edges) check(ls labels.Labels, first int64) int64 {
	edge := e.oldest(ls, 0)
	e.newest = max(e.newest, edge)
	if e.Writable > edge && first < e.Writable+edgeMargin {
		e.refuse(e.clearOf(e.Writable), fmt.Errorf("the tenant's limit age refuses samples before %s", gap.TimeText(e.Writable)))
	}
	for width := range e.ByWidth {
		if e.oldest(ls, width) < edge && first < e.afterWindows(edge+edgeMargin) {
			e.refuse(e.afterWindows(e.clearOf(edge)),
				fmt.Errorf("%w: the retention leaves only windows of %s before %s", ErrIncomplete, ls, gap.TimeText(edge)))
		}
	}
	return edge
}
