package exec

import (
	"cmp"

	"github.com/varve-db/varve/query/exec/window"
)

// summarySpanMin is the shortest range that always has a whole day, in milliseconds.
const summarySpanMin = 2 * 24 * 60 * 60 * 1000

// fillSummarized is fill for one step, from a summary of the series. It reports false if the
// function or the series needs all samples.
func (s *overSelector) fillSummarized(w *Worker, i int, row *Row) (done bool, err error) {
	f := s.rangeFunction
	if f.dialect != nil {
		return s.fillSummarizedInDialect(w, i, row)
	}
	if s.Grid().Count() != 1 || f.fast == nil || f.usesStarts() {
		return false, nil
	}
	function, known := window.FindSummarized(f.call.Func.Name)
	r, can := s.readerOf(w).(SummaryReader)
	if !known || !can {
		return false, nil
	}
	summary, decoded, err := r.Summarize(s.selection.ctx, i, function.Kind)
	if err != nil {
		return false, cmp.Or(ended(s.selection.ctx), err)
	}
	w.decoded += int64(decoded)
	if summary == nil {
		return false, nil
	}
	// Only samples show that resets are false. One such series is enough for the warning.
	if f.addsResets && mayResetFalsely(summary, f.vs.Name) && s.scratchOf(w).falselyReset == "" {
		return false, nil
	}
	*row = w.Row(1)
	row.Floats[0] = function.Value(summary, f.start, f.span)
	f.query.count(f.first, int64(summary.Count))
	f.noteCounter(s.scratchOf(w), i, row)
	return true, nil
}
