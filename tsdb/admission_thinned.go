package tsdb

import (
	"fmt"

	"github.com/varve-db/varve/tsdb/read"
)

// thinnedDays is what one admission knows of the days that have lost samples and kept their
// windows. Only batches with samples of days that are over use it.
//
// Only the node that takes a request asks. The log has what it admitted, so replicas and a
// replay store the same samples.
type thinnedDays struct {
	days *read.Thinned // nil until it is needed
	err  error         // the first; the batch fails with it

	// The closed windows that were looked up last, and of which row and day.
	closed read.ClosedWindows
	known  bool
	row    int
	start  int64
}

func (t *thinnedDays) close() {
	if t.days != nil {
		t.days.Close()
	}
}

// isThinned reports whether the day that begins at start has windows of samples that are gone.
func (a *admission) isThinned(start int64) bool {
	t := &a.thinned
	if start+a.db.options.Width.Milliseconds() > a.bounds.now.UnixMilli() {
		return false
	}
	if t.days == nil && t.err == nil {
		t.days, t.err = a.db.readable.Thinned(a.tenant)
	}
	return t.err == nil && t.days.Has(start)
}

// inClosedWindow reports whether a sample of a thinned day lies in a window of its series whose
// own samples are gone. Nobody can tell whether that window has counted it.
func (a *admission) inClosedWindow(row int, start, at int64) bool {
	t := &a.thinned
	if !t.known || t.row != row || t.start != start {
		closed, err := t.days.Closed(start, a.batch.Labels(row))
		if err != nil {
			t.err = fmt.Errorf("look up the windows of %s: %w", formatTime(start), err)
		}
		t.closed, t.known = closed, true
		t.row, t.start = row, start
	}
	return t.closed.Contain(at)
}
