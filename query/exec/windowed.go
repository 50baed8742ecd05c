package exec

import (
	"context"
	"sync"

	"github.com/prometheus/prometheus/promql/parser"

	aggregates "github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/internal/metricsql/native"
	"github.com/varve-db/varve/query/exec/window"
	"github.com/varve-db/varve/query/plan"
)

// windowed reads a selector's windows for a piece of its steps.
type windowed struct {
	query  *Query
	vs     *parser.VectorSelector
	of     plan.Piece
	part   aggregates.Part
	set    WindowSelection
	ctx    context.Context // charges reads to the selector
	reader perWorker[WindowReader]
	first  int // the number that step 0 has in the whole selector

	before, ahead int64 // the margins of MetricsQL's window function

	bounds, ofHistograms perWorker[*window.Bounds]
}

// freeBounds are the bounds that one query leaves to the next.
var freeBounds = sync.Pool{New: func() any { return new(window.Bounds) }}

func (p *windowed) Grid() Grid { return p.of.Grid }

func (p *windowed) begin(ctx context.Context) ([]Series, error) {
	p.ctx = p.charged(ctx, p.of.Mint, p.of.Maxt)
	var err error
	read := WindowRead{Mint: p.of.Mint, Maxt: p.of.Maxt, Width: p.of.Width, From: p.of.From, Part: p.part}
	if p.set, err = p.query.Windows.From.SelectWindows(p.ctx, read, p.vs.LabelMatchers); err != nil {
		return nil, storageError(ctx, err)
	}
	if p.of.Head > 0 || p.of.Tail > 0 {
		if p.set, err = p.selectEnds(ctx); err != nil {
			return nil, storageError(ctx, err)
		}
	}
	return seriesIn(p.set), nil
}

// charged returns a context that charges one selection to the selector.
func (p *windowed) charged(ctx context.Context, mint, maxt int64) context.Context {
	if p.query.Charge == nil {
		return ctx
	}
	return p.query.Charge(ctx, p.vs, mint, maxt)
}

func (p *windowed) close() {
	for r := range p.reader.all {
		if *r != nil {
			(*r).Close()
			*r = nil
		}
	}
	for _, bounds := range []*perWorker[*window.Bounds]{&p.bounds, &p.ofHistograms} {
		for b := range bounds.all {
			if *b != nil {
				freeBounds.Put(*b)
				*b = nil
			}
		}
	}
}

// read returns the windows of series i.
func (p *windowed) read(w *Worker, i int) (*aggregates.Windows, error) {
	r := p.reader.of(w)
	if *r == nil {
		*r = p.set.Reader()
	}
	rows, err := (*r).Read(p.ctx, i)
	if err != nil {
		if end := ended(p.ctx); end != nil {
			return nil, end
		}
		return nil, err
	}
	p.query.progress.windows.Add(int64(rows.Len() + len(rows.Histograms)))
	return rows, nil
}

// reference returns the time at which step 0 looks, and the distance of the steps.
func (p *windowed) reference() (start, step int64) {
	start, step = (&selection{vs: p.vs, grid: p.Grid(), span: p.of.Span}).reference()
	return start - p.ahead, step
}

// reach returns the steps that may see one of the windows, if they look back so far.
func (p *windowed) reach(rows *aggregates.Windows, back int64) (own stretch) {
	// A step is answered as of a time less than a window before it.
	all := looks{n: p.of.Grid.Count(), span: back + p.of.Width}
	all.start, all.step = p.reference()
	if n := rows.Len(); n > 0 {
		own = all.touching(rows.End[0], rows.End[n-1])
	}
	if n := len(rows.Histograms); n > 0 {
		own = own.hull(all.touching(rows.Histograms[0].End, rows.Histograms[n-1].End))
	}
	return own
}

// locate returns which of the windows that end at ends the steps of a row look at, in the bounds
// of a worker.
func (p *windowed) locate(of **window.Bounds, ends []int64, back int64, row *Row) *window.Bounds {
	if *of == nil {
		*of = freeBounds.Get().(*window.Bounds)
	}
	b := *of
	b.Start, b.Step = p.reference()
	b.Start = b.Ref(row.First)
	b.First = row.First
	b.Range, b.Width = back, p.of.Width
	if p.of.Grid.Count() == 1 { // the plan says as of when
		b.Start, b.Width = p.of.Maxt+p.of.Tail, 1
	}
	b.SetWindows(ends, len(row.Floats))
	return b
}

// atWindows is a selector of instants that reads windows: the newest sample at or
// before a step is the last of the window.
type atWindows struct {
	*windowed
	take takes
}

func (s *atWindows) fill(w *Worker, i int, row *Row) error {
	rows, err := s.read(w, i)
	if err != nil || rows.Empty() {
		return err
	}
	own := s.reach(rows, s.query.Lookback)
	if own.empty() {
		return nil
	}
	*row = w.Stretch(own.from, own.to)
	back := s.of.Head + s.of.Maxt - s.of.Mint + 1 + s.of.Tail
	b := s.locate(s.bounds.of(w), rows.End, back, row)
	for step, to := range b.To {
		if b.From[step] == to {
			continue
		}
		at := to - 1
		if rows.Stale[at] != 0 || rows.Count[at] == 0 || rows.LastTime[at] <= b.AsOf(step)-s.query.Lookback {
			continue
		}
		if row.Floats[step] = rows.Last[at]; s.take == takesTime {
			row.Floats[step] = float64(rows.LastTime[at]) / 1000
		}
		s.query.count(s.first+row.First+step, 1)
	}
	if len(rows.Histograms) > 0 {
		s.fillHistograms(s.locate(s.ofHistograms.of(w), rows.Histograms.Times().End, back, row), b, rows, row)
	}
	return nil
}

// overWindows is a function of a range vector that reads windows.
type overWindows struct {
	*windowed
	function *rangeFunction
	rollup   window.Rollup
	counted  perWorker[*aggregates.Windows]
	exact    *resampler // nil unless it is MetricsQL's window function
}

func newOverWindows(p *windowed, c rangeCall, m *parser.MatrixSelector) *overWindows {
	f := newRangeFunction(p.query, c, p.vs, m.Range)
	f.first, f.counted, f.argument = p.first, true, c.Args[0].PositionRange()
	f.start, f.step = p.reference()
	over := &overWindows{windowed: p, function: f}
	over.rollup, p.part = window.FindRollup(c.Func.Name)
	if d := c.dialect; d != nil {
		over.rollup, p.part = window.DialectRollup(d, p.of.Maxt+p.of.Tail)
		p.before, f.span, p.ahead = d.Before, d.Width, d.Ahead
		over.exact = newResampler(p, c, m)
	}
	return over
}

func (s *overWindows) begin(ctx context.Context) ([]Series, error) {
	series, err := s.windowed.begin(ctx)
	s.function.output(series)
	if s.exact != nil {
		s.exact.ctx = ctx
	}
	return series, err
}

func (s *overWindows) close() {
	s.windowed.close()
	if s.exact != nil {
		s.exact.close()
	}
}

func (s *overWindows) fill(w *Worker, i int, row *Row) error {
	all, err := s.read(w, i)
	if err != nil {
		return err
	}
	rows := window.Counted(s.counted.of(w), all)
	own := s.reach(all, s.of.Span+s.before)
	if rows.Len()+len(all.Histograms) == 0 || own.empty() {
		return nil
	}
	*row = Row{First: own.from, Floats: w.Floats(own.steps())}
	d := s.function.dialect
	hasHistograms := len(all.Histograms) > 0 && (d == nil || d.PromQL != "")
	if d != nil && d.Form != native.LastSlope && hasHistograms && rows.Len() == 0 {
		return s.fillDialectHistograms(w, i, all.Histograms, row)
	}
	b := s.locate(s.bounds.of(w), rows.End, s.of.Span, row)
	sc := s.function.scratchOf(w)
	s.rollup(row.Floats, rows, b, &sc.scratch)
	s.function.countWindows(w, b)
	if hasHistograms {
		s.fillHistograms(w, i, all.Histograms, rows, row)
	}
	s.scale(row)
	s.function.noteCounter(sc, i, row)
	if d == nil {
		return nil
	}
	s.function.notePauses(i, &native.Floats{Times: rows.FirstTime, Values: rows.First}, rows.LastTime)
	if d.Form == native.LastSlope || d.Form == native.Area { // The plan has warned of these.
		return nil
	}
	estimated := estimates{steps: sc.scratch.Estimated, rows: rows, bounds: b, isMixed: hasHistograms}
	if hasHistograms { // Beside floats, their windows give PromQL's result.
		estimated.steps = nil
		for k := range row.Floats {
			estimated.steps = append(estimated.steps, k)
		}
	}
	return s.replaceEstimates(w, i, &estimated, row)
}

// scale makes what adds up over time that of the range, where that is not of whole
// windows.
func (s *overWindows) scale(row *Row) {
	if s.of.Span == s.function.span {
		return
	}
	switch s.function.call.Func.Name {
	case "sum_over_time", "count_over_time", "increase", "delta", "increase_pure", "integrate":
		by := float64(s.function.span) / float64(s.of.Span)
		for i, v := range row.Floats {
			if !IsAbsent(v) {
				row.Floats[i] *= by
			}
		}
		for _, h := range row.Histograms {
			if h != nil {
				h.Mul(by)
			}
		}
	}
}
