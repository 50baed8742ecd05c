package plan

// timesShownMax bounds the ranges that Times spells out, so that they fit a header.
const timesShownMax = 50

// Times is a set of ranges of time. The zero value is empty.
type Times struct{ ranges []Source }

// Add adds the milliseconds from first to last, widened to whole minutes.
func (t *Times) Add(first, last int64) {
	const minute = 60_000
	t.ranges = addSource(t.ranges, Source{Min: floor(first, minute), Max: floor(last, minute) + minute - 1})
}

// String lists the ranges as the warnings of queries do, without their ends:
// 2026-01-01..2026-01-04, 2026-01-06..2026-01-06T03:16Z. The last may stand for many.
func (t *Times) String() string {
	if len(t.ranges) <= timesShownMax {
		return spans(t.ranges, -1)
	}
	rest := Source{Min: t.ranges[timesShownMax-1].Min, Max: t.ranges[len(t.ranges)-1].Max}
	return spans(append(t.ranges[:timesShownMax-1:timesShownMax-1], rest), -1)
}
