package exec

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/internal/metricsql/native"
	"github.com/varve-db/varve/query/exec/window"
	"github.com/varve-db/varve/query/plan"
)

// newRangeCall returns a call for the operators. One of MetricsQL's window function gets the name that
// the user wrote, so that it has the annotations of PromQL's function.
func newRangeCall(e *parser.Call, grid Grid, args []Operator) (rangeCall, error) {
	if !native.Is(e) {
		return rangeCall{Call: e, grid: grid, args: args}, nil
	}
	dialect := native.WindowOf(e)
	if dialect == nil {
		return rangeCall{}, fmt.Errorf("%w: the arguments of %s", plan.ErrCorrupt, e.Func.Name)
	}
	written := &parser.Call{Func: &parser.Function{Name: dialect.Name}, Args: e.Args[:1], PosRange: e.PosRange}
	return rangeCall{Call: written, grid: grid, args: args[:1], dialect: dialect}, nil
}

// locateInDialect is locate for the windows within the ranges.
func (f *rangeFunction) locateInDialect(b *window.Bounds, s *window.Samples, own stretch, width int64) {
	b.Set(*s, f.looks().end(own.from)-f.dialect.Ahead, f.step, width, own.steps())
	b.First = own.from
}

// dialectRow is row for MetricsQL's window function over floats.
func (f *rangeFunction) dialectRow(w *Worker, sc *rangeScratch, i int, s *samples, row *Row) error {
	if !s.Known.Plain && slices.ContainsFunc(s.Values, math.IsNaN) {
		s = withoutNaN(s)
	}
	own := f.looks().reachOfFloats(&s.Samples)
	if own.empty() {
		return nil
	}
	b, every := &sc.windows, int64(0)
	if s.Rhythm.Exact() {
		every = s.Rhythm.Every
	}
	call := f.dialect.ForInterval(every)
	if s.alike == 0 || s.alike != sc.windowsAlike || b.Range != call.Width {
		f.locateInDialect(b, &s.Samples, own, call.Width)
		sc.windowsAlike = s.alike
	}
	// Resets are sought in the whole series, as one window.
	sc.bounds.Set(s.Samples, s.Time(len(s.Times)-1), 1, s.Time(len(s.Times)-1)-s.Time(0)+1, 1)
	sc.alike = 0
	floats := native.Floats{Times: s.Times, Values: s.Values}
	if call.Form == native.Count {
		sc.moves = call.AppendMoves(sc.moves[:0], s.Values)
		floats.Values = sc.moves
	}
	if f.dialect.NeedsFalls() {
		sc.scratch.FindResets(s.Samples, &sc.bounds)
		floats.Falls = sc.scratch.Resets()
	}
	*row = Row{First: own.from, Floats: w.Floats(own.steps())}
	if err := f.fillInDialect(row.Floats, &call, &floats, b, every); err != nil {
		return err
	}
	f.countWindows(w, b)
	f.noteCounter(sc, i, row)
	f.noteResets(sc, i, s, true)
	if isEven := s.Rhythm.Every > 0 && s.Rhythm.Every+s.Rhythm.Late <= min(call.Before, call.Ahead); !isEven {
		f.notePauses(i, &floats, s.Times)
	}
	return nil
}

// notePauses warns if a graph of series i has a pause that is longer than the search for the next or the earlier sample.
func (f *rangeFunction) notePauses(i int, floats *native.Floats, ends []int64) {
	d := f.dialect
	opens, closes := f.start-d.Ahead-d.Width, f.looks().end(f.grid.Count()-1)-d.Ahead
	if isGraph := d.Ahead > 0; isGraph && d.Overlooks(floats, ends, opens, closes) {
		f.warn(i, "can differ from VictoriaMetrics's, because a series pauses for longer than Varve searches: "+
			"set the parameter lookback_delta above the pause")
	}
}

// warn adds a warning about the function of the metric of series i.
func (f *rangeFunction) warn(i int, text string) {
	subject := f.call.Func.Name
	if name := cmp.Or(f.vs.Name, f.series[i].Labels.Get(model.MetricNameLabel)); name != "" {
		subject += fmt.Sprintf(" of %q", name)
	}
	f.query.noteError(placed(fmt.Errorf("%w: %s %s", annotations.PromQLWarning, subject, text), f.argument))
}

// fillInDialect evaluates the steps of b, in parts if that may take long.
func (f *rangeFunction) fillInDialect(dst []float64, call *native.Window, floats *native.Floats, b *window.Bounds, every int64) error {
	each := max(len(dst)/int(1+b.Looked/looksMax), 1)
	for from := 0; from < len(dst); from += each {
		if from > 0 {
			if err := ended(f.ctx); err != nil {
				return err
			}
		}
		steps := native.Steps{Start: b.Ref(from), Step: b.Step, From: b.From[from:], To: b.To[from:], Every: every}
		call.Fill(dst[from:min(from+each, len(dst))], floats, steps)
	}
	return nil
}

// withoutNaN returns a copy of the floats that are values in MetricsQL.
func withoutNaN(s *samples) *samples {
	out := &samples{}
	for k, v := range s.Values {
		if !math.IsNaN(v) {
			out.Times, out.Values = append(out.Times, s.Times[k]), append(out.Values, v)
		}
	}
	return out
}

// dialectEndsOf is endsOf for windows that begin with the sample before them.
func (s *overSelector) dialectEndsOf(times *chunks.Columns) column.Sieve {
	d, f, c := s.dialect, s.rangeFunction, samplesOf(times)
	every, late, closes := c.Rhythm.Every, c.Rhythm.Late, f.start-d.Ahead
	mayWiden := d.Widens && d.Width < 5*(every+late) // No native.Tolerance is greater.
	// The second value of a series decides whether the first one is an increase.
	needsSecond := d.Form == native.Change && c.Rhythm.First+late > closes-d.Width
	if !d.AlwaysJoins(every, late) || mayWiden || needsSecond {
		return column.Sieve{Rising: true}
	}
	sieve := c.Ends(closes, f.step, d.Width+every, s.Grid().Count())
	sieve.Rising = true
	return sieve
}

// fillSummarizedInDialect is fillSummarized for a series whose ends decide the result.
// A summary does not tell how far a counter has fallen, so one with resets is read.
func (s *overSelector) fillSummarizedInDialect(w *Worker, i int, row *Row) (done bool, err error) {
	f, d, ctx := s.rangeFunction, s.dialect, s.selection.ctx
	r, can := s.readerOf(w).(SummaryReader)
	isInstant := s.Grid().Count() == 1 && d.Near > 0 && d.Ahead == 0 && !d.Widens
	needsOnlyEnds := (d.Form == native.Change || d.Form == native.Slope) && !f.usesStarts()
	if !can || !isInstant || !needsOnlyEnds {
		return false, nil
	}
	kind := chunks.SummaryEnds
	if d.Counter {
		kind = chunks.SummaryResets
	}
	summary, decoded, err := r.Summarize(ctx, i, kind)
	if err != nil {
		return false, cmp.Or(ended(ctx), err)
	}
	w.decoded += int64(decoded)
	opens := f.start - d.Width
	if summary == nil || len(summary.Resets) > 0 || summary.LastTime <= opens {
		return false, nil
	}
	ends := native.Floats{Times: []int64{summary.FirstTime, summary.LastTime}, Values: []float64{summary.First, summary.Last}}
	steps := native.Steps{Start: f.start, From: []int32{0}, To: []int32{2}}
	// The second value of a new series decides whether a large first one is an increase.
	known := summary.Count > 1 && (d.Form == native.Slope || d.Origin(summary.First, 0) == 0)
	if summary.FirstTime <= opens {
		steps.From[0] = 1
		if ends.Times[0], ends.Values[0], known, err = s.lastFloat(w, i, opens-d.Near, opens); err != nil {
			return false, cmp.Or(ended(ctx), err)
		}
	}
	if !known || slices.ContainsFunc(ends.Values, math.IsNaN) {
		return false, nil
	}
	*row = w.Row(1)
	d.Fill(row.Floats, &ends, steps)
	f.query.count(f.first, int64(summary.Count))
	f.noteCounter(s.scratchOf(w), i, row)
	return true, nil
}

// lastFloat returns the newest sample of series i in (from, to], if a reader finds it without the others.
func (s *selection) lastFloat(w *Worker, i int, from, to int64) (t int64, v float64, ok bool, err error) {
	r := s.lastReader.of(w)
	if *r == nil {
		*r = s.set.Reader()
	}
	finder, can := (*r).(LastReader)
	if !can {
		return 0, 0, false, nil
	}
	t, v, h, ok, err := finder.Last(s.ctx, i, from, to)
	return t, v, ok && h == nil, err
}

// locateCounters sets b to the histograms that each step compares.
func (f *rangeFunction) locateCounters(b *window.Bounds, times *window.Samples, own stretch) {
	if f.dialect == nil {
		f.locate(b, times, own)
		return
	}
	f.locateInDialect(b, times, own, f.dialect.Width)
	for i, to := range b.To {
		b.From[i] = int32(f.dialect.First(f.dialect.Locate(times.Times, b.Ref(i), int(b.From[i]), int(to))))
	}
	// What Set has noted for the next series does not hold for the changed bounds.
	*b = window.Bounds{Start: b.Start, Step: b.Step, First: b.First, From: b.From, To: b.To}
}

// dialectFactor returns what the change between two histograms is multiplied by. Nothing is extrapolated.
func (f *rangeFunction) dialectFactor(first, last int64) float64 {
	if f.dialect.Form == native.Change {
		return 1
	}
	return 1 / (time.Duration(last-first) * time.Millisecond).Seconds()
}

func mapDropNaN(row *Row, _ Grid, _ [][]float64) {
	for i, v := range row.Floats {
		if math.IsNaN(v) {
			row.Floats[i] = Absent
		}
	}
}
