package exec

import (
	"context"
	"math"
	"slices"
	"sync"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	aggregates "github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/internal/metricsql/native"
	"github.com/varve-db/varve/query/exec/window"
)

// resampler evaluates MetricsQL's window function from samples, for series whose windows give only an estimate.
// It divides the steps into runs, so that one outage does not have all samples of a long graph read.
type resampler struct {
	ctx   context.Context
	call  *native.Window
	steps int // of a run
	runs  []sampleRun
	// beside is how far around its windows a run with short margins reads, in milliseconds. It is 0 if no run has those.
	beside int64
}

// sampleRun has the samples of some steps. A series without pauses around these steps needs only short margins.
type sampleRun struct {
	opens, closes int64 // of the first window, and of the last one
	short, whole  lazySelector
}

// lazySelector selects samples when the first series needs them.
type lazySelector struct {
	open func() (*overSelector, error)
	over *overSelector // nil until it is open
}

const (
	// runsMax bounds the selections, each of which holds all its series until the query ends.
	runsMax = 16
	// runRanges is at least how many times a run is as long as the range of a step, by which the runs overlap.
	runRanges = 4
	// runStepsMin is enough steps to tell an uneven series from an even one.
	runStepsMin = 24
	// runLengthMin is a partition's usual width in milliseconds. Shorter runs would decode the same chunks again.
	runLengthMin = 24 * 60 * 60 * 1000
)

func newResampler(p *windowed, c rangeCall, m *parser.MatrixSelector) *resampler {
	grid, d, width := c.grid, c.dialect, p.of.Width
	r := &resampler{call: d}
	closes, _ := p.reference()
	stepRange := d.Range()
	if grid.Count() > 1 && grid.Step%width == 0 {
		// Samples answer as of the same times as windows, or their steps would overlap those beside them.
		behind := closes - aggregates.EndOf(closes-width+1, width)
		closes, grid.Start, grid.End = closes-behind, grid.Start-behind, grid.End-behind
		if !d.Widens && d.Ahead > 0 {
			r.beside = aggregates.EndOf(native.BesideTime, width)
			stepRange = d.Width + 2*r.beside
		}
	}
	stepsMin := max(int(max(runRanges*stepRange, runLengthMin)/grid.Step), runStepsMin)
	runs := min(max(grid.Count()/stepsMin, 1), runsMax)
	r.steps = (grid.Count() + runs - 1) / runs
	r.runs = make([]sampleRun, (grid.Count()+r.steps-1)/r.steps)
	for k := range r.runs {
		run, part := &r.runs[k], c
		first, last := k*r.steps, min((k+1)*r.steps, grid.Count())-1
		part.grid = Grid{Start: grid.At(first), End: grid.At(last), Step: grid.Step}
		run.opens, run.closes = closes+int64(first)*grid.Step-d.Width, closes+int64(last)*grid.Step
		prepare := func(s *lazySelector, beyond margins) {
			s.open = sync.OnceValues(func() (*overSelector, error) {
				s.over = newOverSelector(p.query, part, m)
				s.over.counted = false // The windows have been counted.
				s.over.margin = beyond
				_, err := s.over.begin(r.ctx)
				return s.over, err
			})
		}
		prepare(&run.whole, margins{})
		prepare(&run.short, margins{before: min(r.beside-d.Before, 0), after: min(r.beside-d.Ahead, 0)})
	}
	return r
}

// needsMargins reports whether the rows of a series have samples beyond the short margins that may change a run.
func (r *resampler) needsMargins(run *sampleRun, rows *aggregates.Windows) bool {
	// samples counts those in the rows that end in (after, until]. MetricsQL skips NaN, so a row with one is not sure.
	samples := func(after, until int64) (all, sure float64) {
		k, _ := slices.BinarySearch(rows.End, after+1)
		for ; k < rows.Len() && rows.End[k] <= until; k++ {
			all += rows.Count[k]
			if !math.IsNaN(rows.Sum[k] + rows.First[k] + rows.Last[k]) {
				sure += rows.Count[k]
			}
		}
		return all, sure
	}
	_, before := samples(run.opens-r.beside, run.opens)
	_, after := samples(run.closes, run.closes+r.beside)
	earlier, _ := samples(run.opens-r.call.Before, run.opens-r.beside)
	later, _ := samples(run.closes+r.beside, run.closes+r.call.Ahead)
	return before < native.Beside && earlier > 0 || after < native.Beside && later > 0
}

// fill sets row to the run that has a step. It reports false if the series has no samples there.
func (r *resampler) fill(w *Worker, series labels.Labels, e *estimates, step int, row *Row) (found bool, err error) {
	run := &r.runs[step/r.steps]
	selector := &run.short
	if r.beside == 0 || e.isMixed || r.needsMargins(run, e.rows) {
		selector = &run.whole
	}
	over, err := selector.open()
	if err != nil {
		return false, err
	}
	i, found := slices.BinarySearchFunc(over.series, series, func(s Series, ls labels.Labels) int { return labels.Compare(s.Labels, ls) })
	if !found {
		return false, nil
	}
	err = over.fill(w, i, row)
	row.First += step / r.steps * r.steps
	return true, err
}

func (r *resampler) close() {
	for _, run := range r.runs {
		for _, over := range []*overSelector{run.short.over, run.whole.over} {
			if over != nil {
				over.close()
			}
		}
	}
}

// estimates are the steps of a series at which its windows do not tell what its samples give.
type estimates struct {
	steps   []int // ascending, counted from the first step of the series' row
	rows    *aggregates.Windows
	bounds  *window.Bounds // of rows
	isMixed bool           // the series has native histograms besides the floats of rows
}

// replaceEstimates gives series i the result of its samples in each run that has an estimate. It warns where they are gone.
// A whole run is replaced, because an uneven series may look even at some steps.
func (s *overWindows) replaceEstimates(w *Worker, i int, e *estimates, row *Row) error {
	d, b := s.function.dialect, e.bounds
	hasSamples := func(k int) bool {
		oldest := b.AsOf(k) - b.Range + 1
		if from := b.From[k]; from > 0 && e.rows.LastTime[from-1] >= oldest-d.Before {
			oldest = e.rows.LastTime[from-1]
		}
		return s.of.SamplesFrom != 0 && oldest >= s.of.SamplesFrom
	}
	isGone, done := false, 0
	for _, k := range e.steps {
		isGone = isGone || !hasSamples(k)
		if k < done || !hasSamples(k) {
			continue
		}
		var exact Row
		found, err := s.exact.fill(w, s.function.series[i].Labels, e, row.First+k, &exact)
		if err != nil {
			return err
		}
		isGone = isGone || !found
		first := (row.First+k)/s.exact.steps*s.exact.steps - row.First
		done = min(first+s.exact.steps, len(row.Floats))
		for k := max(first, 0); found && k < done; k++ {
			if step := row.First + k; hasSamples(k) {
				row.Set(step, exact.Float(step), exact.Histogram(step))
			}
		}
	}
	if isGone {
		s.function.warn(i, "is estimated from downsampled data where samples are gone or exceed a limit: "+
			"that data does not show all that happens at a fall, a pause or the start of a series")
	}
	return nil
}
