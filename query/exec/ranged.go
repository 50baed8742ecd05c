package exec

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/promql/parser/posrange"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/internal/metricsql/native"
	"github.com/varve-db/varve/internal/vector"
	"github.com/varve-db/varve/query/exec/window"
)

// samples are what a range function sees of a series: no stale markers.
type samples struct {
	window.Samples
	alike      uint64  // number of Times, 0 for none
	starts     []int64 // empty if none is known
	histograms []promql.HPoint
	histStarts []int64
}

// rangeFunction evaluates a function of a range vector: what of it does not
// depend on where the samples come from.
type rangeFunction struct {
	query *Query
	call  *parser.Call
	grid  Grid
	first int             // the number that step 0 has in the whole grid
	fast  window.Function // nil if there is none
	// dialect is nil unless it is MetricsQL's window function, whose margins span includes.
	dialect *native.Window

	rescans bool                   // fast may take as long as all windows are
	ctx     context.Context        // of the run
	params  [][]float64            // of the scalar arguments, a value for each step
	args    []Operator             // of these
	vs      *parser.VectorSelector // as Prometheus's function wants to see it
	seen    parser.Expressions     // arguments with vs in place
	series  []Series               // of the input

	argument posrange.PositionRange // of the range vector; subqueries have none

	start, step, span int64 // of the windows: see window.Bounds
	before, beyond    int64 // by how much anchored and smoothed windows are wider
	counted           bool  // samples are counted here
	addsResets        bool  // it is rate, irate or increase of a selector
	scratch           perWorker[*rangeScratch]
}

// rangeScratch is a worker's memory.
type rangeScratch struct {
	bounds   window.Bounds
	alike    uint64        // number of the times that bounds are of, 0 for none
	params   [][]float64   // at the steps of bounds
	part     window.Bounds // of bounds
	scratch  window.Scratch
	samples  samples
	points   []promql.FPoint
	helper   promql.EvalNodeHelper
	vectors  []promql.Vector
	matrix   promql.Matrix
	hBounds  window.Bounds
	hTimes   []int64
	hPoints  []int64 // what the histograms before each count for
	noted    string  // the metric that was taken for no counter last
	starts   promql.StartTimestamps
	compress struct {
		times  []int64
		values []float64
		starts []int64
	}

	// windows and windowsAlike are bounds and alike without the margins of the dialect.
	windows      window.Bounds
	windowsAlike uint64
	moves        []float64 // see native.Floats

	falselyReset string // the metric whose false resets were noted last
}

// rangeCall is a call of a function of a range vector, on a grid. args are the
// operators of its arguments, nil for the range vector.
type rangeCall struct {
	*parser.Call
	grid    Grid
	args    []Operator
	dialect *native.Window
}

// newRangeFunction prepares a call, whose range vector comes from selector vs with
// windows of span.
func newRangeFunction(q *Query, c rangeCall, vs *parser.VectorSelector, span time.Duration) *rangeFunction {
	call, grid, args := c.Call, c.grid, c.args
	f := &rangeFunction{query: q, call: call, grid: grid, span: span.Milliseconds(), dialect: c.dialect}
	f.vs = modifiedSelector(vs, grid)
	f.seen = slices.Clone(call.Args)
	for i, arg := range args {
		if arg == nil {
			f.seen[i] = &parser.MatrixSelector{VectorSelector: f.vs, Range: span, EndPos: posrange.Pos(call.Args[i].PositionRange().End)}
			continue
		}
		f.args = append(f.args, arg)
	}
	// Prometheus's functions look at what a range and an offset have below a millisecond.
	whole := span%time.Millisecond == 0 && vs.OriginalOffset%time.Millisecond == 0
	if whole && !vs.Anchored && !vs.Smoothed && f.dialect == nil {
		f.fast, f.rescans = window.Find(call.Func.Name), window.Rescans(call.Func.Name)
	}
	return f
}

// usesStarts reports whether the function looks at start timestamps.
func (f *rangeFunction) usesStarts() bool {
	switch f.call.Func.Name {
	case "rate", "irate", "increase", "resets":
		return f.query.StartTimestamps
	}
	return false
}

// check refuses modifiers that do not go with the function.
func (f *rangeFunction) check() error {
	name := f.call.Func.Name
	if _, ok := promql.AnchoredSafeFunctions[name]; f.vs.Anchored && !ok {
		return fmt.Errorf("anchored modifier can only be used with: %s - not with %s", strings.Join(slices.Sorted(maps.Keys(promql.AnchoredSafeFunctions)), ", "), name)
	}
	if _, ok := promql.SmoothedSafeFunctions[name]; f.vs.Smoothed && !ok {
		return fmt.Errorf("smoothed modifier can only be used with: %s - not with %s", strings.Join(slices.Sorted(maps.Keys(promql.SmoothedSafeFunctions)), ", "), name)
	}
	return nil
}

// output returns the series of the result.
func (f *rangeFunction) output(input []Series) []Series {
	f.series = input
	if f.keepsName() {
		return input
	}
	out := make([]Series, len(input))
	for i, s := range input {
		out[i] = f.query.withoutName(s)
	}
	return out
}

func (f *rangeFunction) keepsName() bool {
	name := f.call.Func.Name
	return name == "last_over_time" || name == "first_over_time"
}

// prepare evaluates the scalar arguments.
func (f *rangeFunction) prepare(ctx context.Context) error {
	f.ctx = ctx
	for _, arg := range f.args {
		values, err := f.query.scalar(ctx, arg)
		if err != nil {
			return err
		}
		f.params = append(f.params, values)
	}
	return nil
}

func (f *rangeFunction) scratchOf(w *Worker) *rangeScratch {
	s := f.scratch.of(w)
	if *s == nil {
		*s = &rangeScratch{vectors: make([]promql.Vector, len(f.params)), matrix: make(promql.Matrix, 1)}
		(*s).helper.LookbackDelta = time.Duration(f.query.Lookback) * time.Millisecond
	}
	return *s
}

// samplesOf returns the floats of c.
func samplesOf(c *chunks.Columns) window.Samples {
	return window.Samples{Times: c.Times, Rhythm: c.Rhythm, Values: c.Values, Known: c.Known}
}

// firstAbsent returns the position of the first of values that is absent, which a
// stale marker is, -1 if none is.
func firstAbsent(values []float64) int {
	i := vector.Below(values, math.Inf(1)) // A marker is a NaN.
	for ; i+4 <= len(values); i += 4 {
		if v := values[i : i+4 : i+4]; IsAbsent(v[0]) || IsAbsent(v[1]) || IsAbsent(v[2]) || IsAbsent(v[3]) {
			break
		}
	}
	for ; i < len(values); i++ {
		if IsAbsent(values[i]) {
			return i
		}
	}
	return -1
}

// clean takes the stale markers off c.
func (f *rangeFunction) clean(sc *rangeScratch, from *selection, c *chunks.Columns) (*samples, error) {
	s := &sc.samples
	s.Samples = samplesOf(c)
	s.alike = c.Alike
	s.starts = c.Starts
	s.histograms = s.histograms[:0]
	s.histStarts = s.histStarts[:0]
	at := -1
	if !c.Known.Plain {
		at = firstAbsent(c.Values)
	}
	if at >= 0 && at == len(c.Values)-1 { // The series has ended, as a pod does. Its other samples keep their rhythm.
		s.Samples, s.alike = window.Samples{Times: c.Times[:at], Rhythm: c.Rhythm, Values: c.Values[:at]}, 0
		s.starts = c.Starts[:min(at, len(c.Starts))]
	} else if at >= 0 {
		k := &sc.compress
		k.times, k.values, k.starts = append(k.times[:0], c.Times[:at]...), append(k.values[:0], c.Values[:at]...), k.starts[:0]
		if len(c.Starts) > 0 {
			k.starts = append(k.starts, c.Starts[:at]...)
		}
		for i := at; i < len(c.Values); i++ {
			if IsAbsent(c.Values[i]) {
				continue
			}
			k.times, k.values = append(k.times, c.Times[i]), append(k.values, c.Values[i])
			if len(c.Starts) > 0 {
				k.starts = append(k.starts, c.Starts[i])
			}
		}
		s.Samples, s.alike, s.starts = window.Samples{Times: k.times, Values: k.values}, 0, k.starts
	}
	if len(c.Histograms) == 0 {
		return s, nil
	}
	points, err := from.histograms(s.histograms, c, f.looks())
	s.histograms = s.histograms[:0]
	for i, p := range points {
		if !value.IsStaleNaN(p.H.Sum) {
			s.histograms = append(s.histograms, p)
			s.histStarts = append(s.histStarts, c.Histograms[i].Start)
		}
	}
	return s, err
}

// looks returns the windows of all steps.
func (f *rangeFunction) looks() looks {
	return looks{f.start + f.beyond, f.step, f.grid.Count(), f.span + f.before + f.beyond}
}

// locate sets b to the windows of some steps over s.
func (f *rangeFunction) locate(b *window.Bounds, s *window.Samples, own stretch) {
	b.Set(*s, f.start+f.beyond+int64(own.from)*f.step, f.step, f.span+f.before+f.beyond, own.steps())
	b.EvaluatedAt(f.grid.At(own.from), f.grid.Step)
	b.First = own.from
}

// row evaluates the function over s, at the steps that may see a sample.
func (f *rangeFunction) row(w *Worker, sc *rangeScratch, i int, s *samples, row *Row) error {
	onlyFloats := len(s.histograms) == 0 && (len(s.starts) == 0 || !f.usesStarts())
	if f.dialect != nil && onlyFloats {
		return f.dialectRow(w, sc, i, s, row)
	}
	own := f.looks().reachOfFloats(&s.Samples)
	if n := len(s.histograms); n > 0 {
		own = own.hull(f.looks().touching(s.histograms[0].T, s.histograms[n-1].T))
		s.alike = 0 // the floats alone do not decide the steps
	}
	if own.empty() {
		return nil
	}
	if s.alike == 0 || s.alike != sc.alike {
		f.locate(&sc.bounds, &s.Samples, own)
		sc.alike = s.alike
	}
	if onlyFloats && f.fast != nil {
		dst := w.Floats(own.steps())
		fast, err := f.fastRow(sc, dst, s.Samples)
		if err != nil {
			return err
		}
		if fast {
			row.First = own.from
			row.Floats = dst
			f.countWindows(w, &sc.bounds)
			f.noteCounter(sc, i, row)
			f.noteResets(sc, i, s, true)
			return nil
		}
	}
	*row = w.Stretch(own.from, own.to)
	if err := f.slowRow(sc, i, s, row); err != nil {
		return err
	}
	f.noteCounter(sc, i, row)
	f.noteResets(sc, i, s, false)
	return nil
}

// looksMax is about how many samples may be looked at before the end of the query
// is noticed: some ten milliseconds of the slowest function.
const looksMax = 1 << 20

// fastRow evaluates the function at the steps of the bounds, in parts if that takes long. It
// returns false if it leaves the series to Prometheus's function.
func (f *rangeFunction) fastRow(sc *rangeScratch, dst []float64, s window.Samples) (bool, error) {
	if sc.bounds.Looked <= looksMax || !f.rescans {
		return f.fast(dst, s, &sc.bounds, f.paramsAt(sc, 0, len(dst)), &sc.scratch), nil
	}
	for from := 0; from < len(dst); {
		if err := ended(f.ctx); err != nil {
			return false, err
		}
		to, looked := from, int64(0)
		for to < len(dst) && (to == from || looked < looksMax) {
			looked += int64(sc.bounds.To[to] - sc.bounds.From[to])
			to++
		}
		if !f.fast(dst[from:to], s, sc.bounds.Part(&sc.part, from, to), f.paramsAt(sc, from, to), &sc.scratch) {
			return false, nil
		}
		sc.bounds.Keep(&sc.part, from)
		from = to
	}
	return true, nil
}

// paramsAt returns the scalar arguments at steps [from, to) of the worker's bounds.
func (f *rangeFunction) paramsAt(sc *rangeScratch, from, to int) [][]float64 {
	sc.params = sc.params[:0]
	for _, values := range f.params {
		sc.params = append(sc.params, values[sc.bounds.First:][from:to])
	}
	return sc.params
}

// countWindows counts the samples that the steps look at.
func (f *rangeFunction) countWindows(w *Worker, b *window.Bounds) {
	if !f.counted {
		return
	}
	if f.query.PerStep == nil {
		w.looked += b.Looked
		return
	}
	for i, from := range b.From {
		f.query.count(f.first+b.First+i, int64(b.To[i]-from))
	}
}

// slowRow asks Prometheus's function for each step.
func (f *rangeFunction) slowRow(sc *rangeScratch, i int, s *samples, row *Row) error {
	sc.points = sc.points[:0]
	for k, t := range s.Times {
		sc.points = append(sc.points, promql.FPoint{T: t, F: s.Values[k]})
	}
	sc.hTimes = sc.hTimes[:0]
	for _, h := range s.histograms {
		sc.hTimes = append(sc.hTimes, h.T)
	}
	f.locate(&sc.hBounds, &window.Samples{Times: sc.hTimes}, row.stretch())
	withStarts, looked := f.usesStarts(), int64(0)
	slow := promql.FunctionCalls[f.call.Func.Name]
	if f.dialect != nil {
		slow = f.dialect.Call
	}
	var starts, histStarts []int64
	if withStarts {
		starts, histStarts = zerosOr(s.starts, len(s.Times)), zerosOr(s.histStarts, len(s.histograms))
	}
	sc.helper.StartTimestamps = nil
	sc.matrix[0].Metric = f.series[i].Labels
	for at := range row.Floats {
		step := row.First + at
		from, to := sc.bounds.From[at], sc.bounds.To[at]
		hFrom, hTo := sc.hBounds.From[at], sc.hBounds.To[at]
		if from == to && hFrom == hTo {
			continue
		}
		// A histogram takes as long as some hundred floats.
		if looked += int64(to-from) + 256*int64(hTo-hFrom); looked > looksMax {
			if err := ended(f.ctx); err != nil {
				return err
			}
			looked = 0
		}
		sc.matrix[0].Floats, sc.matrix[0].Histograms = sc.points[from:to:to], s.histograms[hFrom:hTo:hTo]
		if withStarts {
			sc.starts.Floats, sc.starts.Histograms = starts[from:to], histStarts[hFrom:hTo]
			sc.helper.StartTimestamps = &sc.starts
		}
		for k := range f.params {
			sc.vectors[k] = append(sc.vectors[k][:0], promql.Sample{F: f.params[k][step]})
		}
		sc.helper.Ts = f.grid.At(step)
		out, notes := slow(sc.vectors, sc.matrix, f.seen, &sc.helper)
		f.query.note(notes)
		if f.counted {
			f.query.count(f.first+step, f.windowSize(step, sc.matrix[0]))
		}
		if len(out) > 0 {
			row.Set(step, out[0].F, out[0].H)
		}
		sc.helper.Out = out[:0]
	}
	return nil
}

func zerosOr(starts []int64, n int) []int64 {
	if len(starts) == n {
		return starts
	}
	return make([]int64, n)
}

// windowSize returns what the points in the range of a step count for. The margins of MetricsQL do not count.
func (f *rangeFunction) windowSize(step int, in promql.Series) int64 {
	if d := f.dialect; d != nil {
		closes := f.looks().end(step) - d.Ahead
		in.Floats = pointsWithin(in.Floats, closes-d.Width, closes, func(p promql.FPoint) int64 { return p.T })
		in.Histograms = pointsWithin(in.Histograms, closes-d.Width, closes, func(p promql.HPoint) int64 { return p.T })
	}
	return int64(len(in.Floats)) + histogramsSize(in.Histograms)
}

// pointsWithin returns the points in (opens, closes].
func pointsWithin[P any](points []P, opens, closes int64, timeOf func(P) int64) []P {
	after := func(t int64) int { return sort.Search(len(points), func(k int) bool { return timeOf(points[k]) > t }) }
	return points[after(opens):after(closes)]
}

func histogramsSize(points []promql.HPoint) (n int64) {
	for _, p := range points {
		n += histogramPoints(p.H.Size())
	}
	return n
}

// noteCounter notes that rate or increase of what is not named like a counter may
// be a mistake.
func (f *rangeFunction) noteCounter(sc *rangeScratch, i int, row *Row) {
	if name := f.call.Func.Name; name != "rate" && name != "increase" {
		return
	}
	name := f.vs.Name
	if name == "" {
		name = f.series[i].Labels.Get(model.MetricNameLabel)
	}
	if name == "" || name == sc.noted || namesCounter(name) {
		return
	}
	if slices.ContainsFunc(row.Floats, func(v float64) bool { return !IsAbsent(v) }) {
		sc.noted = name
		f.query.noteError(annotations.NewPossibleNonCounterInfo(name, f.argument))
	}
}

// overSelector is a range function over a selector.
type overSelector struct {
	*rangeFunction
	selection
	marginReaders perWorker[marginReaders]
}

func newOverSelector(q *Query, c rangeCall, ms *parser.MatrixSelector) *overSelector {
	vs := ms.VectorSelector.(*parser.VectorSelector)
	s := &overSelector{
		rangeFunction: newRangeFunction(q, c, vs, ms.Range),
		selection:     selection{query: q, vs: vs, grid: c.grid, span: ms.Range.Milliseconds()},
	}
	s.counted, s.argument = true, c.Args[0].PositionRange()
	s.addsResets = c.Func.Name == "rate" || c.Func.Name == "irate" || c.Func.Name == "increase"
	s.rangeFunction.start, s.rangeFunction.step = s.reference()
	if vs.Anchored || vs.Smoothed {
		s.before, s.margin.before = q.Lookback, q.Lookback
	}
	if vs.Smoothed {
		s.beyond, s.margin.after = q.Lookback, q.Lookback
	}
	s.pick = s.sieve()
	return s
}

func (s *overSelector) Grid() Grid { return s.rangeFunction.grid }

func (s *overSelector) Series(ctx context.Context) ([]Series, error) {
	series, err := s.begin(ctx)
	return s.output(series), err
}

// begin returns the series of the selector.
func (s *overSelector) begin(ctx context.Context) ([]Series, error) {
	if err := s.check(); err != nil {
		// What is wrong with an argument is told first.
		return nil, cmp.Or(s.prepare(ctx), err)
	}
	s.rangeFunction.ctx = ctx // as a piece it is not prepared
	series, err := s.open(ctx)
	s.series = series
	return series, err
}

func (s *overSelector) Run(ctx context.Context, each Each, sink Sink) error {
	return s.run(ctx, s.fill, each, sink)
}

func (s *overSelector) run(ctx context.Context, fill compute, each Each, sink Sink) error {
	defer s.close()
	if err := s.prepare(ctx); err != nil {
		return err
	}
	return s.selection.query.runRows(ctx, rowsOf{s.set.Len(), s.Grid().Count(), fill}, each, sink)
}

func (s *overSelector) fill(w *Worker, i int, row *Row) error {
	err := s.fillDense(w, i, row)
	if row.dense != nil {
		row.leaveDense()
	}
	return err
}

// absentOverTime gives a point where none of the child's series has one.
type absentOverTime struct {
	query  *Query
	child  Operator
	series Series
}

func newAbsentOverTime(q *Query, call *parser.Call, child Operator) Operator {
	return &absentOverTime{query: q, child: child, series: Series{Labels: absentLabels(call.Args[0]), DropName: true}}
}

func (a *absentOverTime) Grid() Grid { return a.child.Grid() }

func (a *absentOverTime) Series(ctx context.Context) ([]Series, error) {
	_, err := a.child.Series(ctx)
	return []Series{a.series}, err
}

func (a *absentOverTime) Run(ctx context.Context, each Each, sink Sink) error {
	w := &Worker{}
	row := w.Row(a.Grid().Count())
	for i := range row.Floats {
		row.Floats[i] = 1
	}
	err := a.child.Run(ctx, nil, func(_ int, found *Row) error {
		for i := found.First; i < found.End(); i++ {
			if found.Has(i) {
				row.Floats[i] = Absent
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	a.query.excuse(&row)
	return give(w, 0, &row, each, sink)
}

// give passes one row on.
func give(w *Worker, i int, row *Row, each Each, sink Sink) error {
	if each != nil {
		if err := each(w, i, row); err != nil {
			return err
		}
	}
	return sink(i, row)
}
