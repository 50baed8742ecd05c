package exec

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/internal/vector"
	"github.com/varve-db/varve/query/exec/window"
	"github.com/varve-db/varve/query/plan"
)

// selection reads the series of a selector for the operators that evaluate it.
type selection struct {
	query  *Query
	vs     *parser.VectorSelector
	grid   Grid
	span   int64 // of the windows; 0 for instants
	margin margins
	ctx    context.Context // charges reads to the selector
	needed []string        // names of the only labels that are looked at; nil for all
	set    Selection
	reader perWorker[Reader]
	// lastReader serves lastFloat, which a reader that gives dense histograms cannot.
	lastReader perWorker[Reader]
	// pick tells at which values is looked; nil if that may be all.
	pick func(times *chunks.Columns) column.Sieve
}

// margins are what a selection reads beyond its windows, in milliseconds.
type margins struct{ before, after int64 }

// reference returns the time at which step 0 looks, and the distance of the steps
// that follow: 0 for windows under an @ modifier. Instants under one are evaluated
// once, but for those in the parameter of an aggregation: from there Prometheus's
// engine goes on from step to step.
func (s *selection) reference() (start, step int64) {
	switch offset := s.vs.OriginalOffset.Milliseconds(); {
	case s.vs.Timestamp == nil:
		return s.grid.Start - offset, s.grid.Step
	case s.span == 0:
		return *s.vs.Timestamp - offset, s.grid.Step
	default:
		return *s.vs.Timestamp - offset, 0
	}
}

// need lets storage leave out the labels that have none of the names.
func (s *selection) need(names []string) { s.needed = names }

// stepCharge is the least range that a step counts for, in milliseconds. It is a usual scrape interval. So the many
// steps of a fine subquery weigh as much as a long range.
const stepCharge = 15_000

// open selects the series.
func (s *selection) open(ctx context.Context) ([]Series, error) {
	start, step := s.reference()
	last := start
	if s.vs.Timestamp == nil {
		last += int64(s.grid.Count()-1) * step
	}
	back := s.span
	if back == 0 {
		back = s.query.Lookback
	}
	if s.query.Charge != nil {
		ctx = s.query.Charge(ctx, s.vs, min(start-back, last-int64(s.grid.Count())*stepCharge), last)
	}
	s.ctx = ctx
	var err error
	within := plan.Source{Min: start - back - s.margin.before + 1, Max: last + s.margin.after}
	if s.set, err = SelectNeeded(ctx, s.query.From, within, s.vs.LabelMatchers, s.needed); err != nil {
		return nil, storageError(ctx, err)
	}
	series := make([]Series, s.set.Len())
	for i := range series {
		series[i].Labels = s.set.Labels(i)
	}
	return series, nil
}

// storageError words an error of storage as Prometheus's engine does, and the end
// of a context too.
func storageError(ctx context.Context, err error) error {
	_, namesPhase := errors.AsType[promql.ErrQueryTimeout](err) // Storage knows where the query has waited.
	if end := ended(ctx); end != nil && !namesPhase {
		return end
	}
	return fmt.Errorf("expanding series: %w", err)
}

// readerOf returns the worker's reader.
func (s *selection) readerOf(w *Worker) Reader {
	r := s.reader.of(w)
	if *r == nil {
		*r = s.set.Reader()
		if sieving, ok := (*r).(SievingReader); ok && s.pick != nil {
			sieving.Sieve(s.pick)
		}
	}
	return *r
}

// read returns the samples of series i.
func (s *selection) read(w *Worker, i int) (*chunks.Columns, error) {
	c, err := s.readerOf(w).Read(s.ctx, i)
	if err != nil {
		if end := ended(s.ctx); end != nil {
			return nil, end
		}
		return c, err
	}
	w.decoded += int64(len(c.Times) + len(c.Histograms))
	return c, nil
}

// close gives back the readers.
func (s *selection) close() {
	for _, readers := range []*perWorker[Reader]{&s.reader, &s.lastReader} {
		for r := range readers.all {
			if *r != nil {
				(*r).Close()
				*r = nil
			}
		}
	}
}

// takes says what of a sample a selector gives.
type takes int

const (
	takesValue takes = iota
	takesTime        // seconds
	takesStart       // start timestamp, seconds
)

// instant is a selector of instant vectors.
type instant struct {
	selection
	take  takes
	first int // the number that step 0 has in the whole grid
	last  perWorker[lastBounds]
}

// lastBounds are the positions at which the steps look, for one column of times.
type lastBounds struct {
	alike uint64  // number of the times; 0 for none
	first int     // the step of at[0]
	at    []int32 // of the newest sample at or before the step, -1 if it is too old
	found int64
	shape window.Newest // of at; none if that is not regular
	// Steps [from, to) look at positions that lie stride apart.
	from, to, stride int
}

// even finds the first steps that look at positions as far apart as the next two.
func (b *lastBounds) even() {
	b.from = 0
	for b.from < len(b.at) && b.at[b.from] < 0 {
		b.from++
	}
	if b.to = b.from; len(b.at)-b.from < 2 {
		return
	}
	b.stride = int(b.at[b.from+1] - b.at[b.from])
	for b.to = b.from + 2; b.to < len(b.at) && int(b.at[b.to]-b.at[b.to-1]) == b.stride; b.to++ {
	}
	if b.stride <= 0 {
		b.to = b.from
	}
}

func newInstant(q *Query, vs *parser.VectorSelector, grid Grid, take takes) *instant {
	s := &instant{selection: selection{query: q, vs: vs, grid: grid}, take: take}
	if vs.Smoothed { // whose timestamps are asked for: see reference
		s.margin.after = q.Lookback
	}
	s.pick = s.newestOf
	return s
}

// newestOf tells at which values of a series the steps look.
func (s *instant) newestOf(times *chunks.Columns) column.Sieve {
	start, step := s.reference()
	c := samplesOf(times)
	var sieve column.Sieve
	if shape, regular := c.Newest(start, step, s.query.Lookback, s.grid.Count()); regular {
		sieve = shape.Sieve()
	}
	if s.take != takesStart {
		sieve.Starts = column.NoStarts
	}
	return sieve
}

func (s *instant) Grid() Grid { return s.grid }

func (s *instant) Series(ctx context.Context) ([]Series, error) {
	series, err := s.open(ctx)
	return s.output(series), err
}

// begin returns the series of the selector.
func (s *instant) begin(ctx context.Context) ([]Series, error) { return s.open(ctx) }

// output returns the series of the result.
func (s *instant) output(series []Series) []Series {
	if s.take != takesValue {
		for i := range series {
			series[i] = s.query.withoutName(series[i])
		}
	}
	return series
}

// reference is that of the selection. With an @ modifier, the functions of
// timestamps look there, whatever the offset, at every step: so does Prometheus's
// engine.
func (s *instant) reference() (start, step int64) {
	if s.take != takesValue && s.vs.Timestamp != nil {
		return *s.vs.Timestamp, 0
	}
	return s.selection.reference()
}

// aloneMax is up to how many newest samples are read without another worker: to wake it
// takes about as long.
const aloneMax = 256

func (s *instant) Run(ctx context.Context, each Each, sink Sink) error {
	defer s.close()
	slots := s.query.Extra
	if s.grid.Count() == 1 && s.set.Len() <= aloneMax {
		slots = nil
	}
	return s.query.runRowsWith(ctx, slots, rowsOf{s.set.Len(), s.grid.Count(), s.fill}, each, sink)
}

func (s *instant) fill(w *Worker, i int, row *Row) error {
	if s.grid.Count() == 1 && s.take != takesStart {
		if r, ok := s.readerOf(w).(LastReader); ok {
			return s.fillLast(r, w, i, row)
		}
	}
	return s.fillWhole(w, i, row)
}

// fillWhole is fill out of all samples of the series.
func (s *instant) fillWhole(w *Worker, i int, row *Row) error {
	c, err := s.read(w, i)
	if err != nil || len(c.Times) == 0 && len(c.Histograms) == 0 {
		return err
	}
	if len(c.Histograms) > 0 {
		return s.fillMixed(w, c, row)
	}
	b := s.last.of(w)
	if c.Alike == 0 || b.alike != c.Alike {
		s.locate(b, samplesOf(c))
		b.alike = c.Alike
	}
	if b.found == 0 {
		return nil
	}
	row.First = b.first
	row.Floats = w.Floats(len(b.at))
	if s.take == takesValue && s.query.PerStep == nil {
		w.looked += b.found - b.lookUp(row.Floats, c.Values, c.Known.Plain)
		return nil
	}
	found := b.found
	for step, at := range b.at {
		v := Absent
		if at >= 0 {
			if v = c.Values[at]; IsAbsent(v) {
				found--
			} else if s.take != takesValue {
				v = s.other(c, int(at))
			}
		}
		row.Floats[step] = v
		if s.query.PerStep != nil && !IsAbsent(v) {
			s.query.count(s.first+b.first+step, 1)
			found--
		}
	}
	w.looked += found
	return nil
}

// lookUp sets dst to the values at the positions, absent where that is -1, and
// returns how many values are absent themselves: none of plain ones.
func (b *lastBounds) lookUp(dst, values []float64, plain bool) (absent int64) {
	from := b.from
	lookUp(dst[:from], values, b.at[:from])
	if from < b.to {
		from += vector.Every(dst[from:b.to], values[b.at[from]:], b.stride)
	}
	lookUp(dst[from:], values, b.at[from:])
	if plain {
		return 0
	}
	for step, k := range b.at {
		if k >= 0 && IsAbsent(dst[step]) {
			absent++
		}
	}
	return absent
}

func lookUp(dst, values []float64, at []int32) {
	dst = dst[:len(at)]
	missing := Absent
	for step, k := range at {
		if k >= 0 {
			dst[step] = values[k]
		} else {
			dst[step] = missing
		}
	}
}

// fillLast is fill for a single step: the newest sample is all that is wanted.
func (s *instant) fillLast(r LastReader, w *Worker, i int, row *Row) error {
	at, _ := s.reference()
	t, v, h, ok, err := r.Last(s.ctx, i, at-s.query.Lookback, at)
	if err != nil {
		if end := ended(s.ctx); end != nil {
			return end
		}
		return err
	}
	if !ok || h == nil && IsAbsent(v) {
		return nil
	}
	if h != nil && s.vs.SkipHistogramBuckets {
		// What is known of resets depends on the samples before.
		return s.fillWhole(w, i, row)
	}
	w.decoded++
	points := int64(1)
	row.Floats = w.Floats(1)
	if h != nil {
		decoded, err := s.histograms(nil, &chunks.Columns{Histograms: []chunks.Sample{{Time: t, Histogram: h}}}, looks{})
		if err != nil {
			return err
		}
		whole := decoded[0].H
		if value.IsStaleNaN(whole.Sum) {
			row.Floats = nil
			return nil
		}
		if s.take == takesValue {
			points = histogramPoints(whole.Size())
			row.Set(0, 0, whole)
		}
	}
	switch {
	case s.take == takesTime:
		row.Floats[0] = float64(t) / 1000
	case h == nil:
		row.Floats[0] = v
	}
	s.query.count(s.first, points)
	return nil
}

// other returns what is not the value of the sample at.
func (s *instant) other(c *chunks.Columns, at int) float64 {
	if s.take == takesTime {
		return float64(c.Times[at]) / 1000
	}
	start := int64(0)
	if len(c.Starts) > 0 {
		start = c.Starts[at]
	}
	return float64(start) / 1000
}

// looks returns the windows in which the steps look for a sample.
func (s *instant) looks() looks {
	start, step := s.reference()
	return looks{start, step, s.grid.Count(), s.query.Lookback}
}

// locate finds where the steps look in the times of c.
func (s *instant) locate(b *lastBounds, c window.Samples) {
	all := s.looks()
	own := all.reachOfFloats(&c)
	start, step, n := all.end(own.from), all.step, max(own.steps(), 0)
	b.first = own.from
	shape, regular := c.Newest(start, step, s.query.Lookback, n)
	if regular && shape == b.shape {
		return
	}
	b.shape = shape
	if cap(b.at) < n {
		b.at = make([]int32, n)
	}
	b.at, b.found = b.at[:n], 0
	c.After(b.at, start, step)
	ref := start - s.query.Lookback // of the step: what is not after it is too old
	for i, at := range b.at {
		b.at[i] = at - 1
		if at == 0 || c.Time(int(at)-1) <= ref {
			b.at[i] = -1
		} else {
			b.found++
		}
		ref += step
	}
	b.even()
}

// fillMixed is fill for series that have histograms.
func (s *instant) fillMixed(w *Worker, c *chunks.Columns, row *Row) error {
	all := s.looks()
	own := all.reach(c)
	f, h := 0, 0
	points, err := s.histograms(nil, c, all)
	if err != nil || own.empty() {
		return err
	}
	*row = w.Stretch(own.from, own.to)
	for i := own.from; i < own.to; i++ {
		ref := all.end(i)
		for f < len(c.Times) && c.Times[f] <= ref {
			f++
		}
		for h < len(c.Histograms) && c.Histograms[h].Time <= ref {
			h++
		}
		t := int64(math.MinInt64)
		if f > 0 {
			t = c.Times[f-1]
		}
		if h > 0 && c.Histograms[h-1].Time > t {
			sample := c.Histograms[h-1]
			if sample.Time <= ref-s.query.Lookback {
				continue
			}
			decoded := points[h-1].H
			if value.IsStaleNaN(decoded.Sum) {
				continue
			}
			if s.take == takesValue {
				row.Set(i, 0, decoded)
				s.query.count(s.first+i, histogramPoints(decoded.Size()))
			} else {
				v := float64(sample.Time) / 1000
				if s.take == takesStart {
					v = float64(sample.Start) / 1000
				}
				row.Set(i, v, nil)
				s.query.count(s.first+i, 1)
			}
			continue
		}
		if f == 0 || t <= ref-s.query.Lookback || IsAbsent(c.Values[f-1]) {
			continue
		}
		v := c.Values[f-1]
		if s.take != takesValue {
			v = s.other(c, f-1)
		}
		row.Set(i, v, nil)
		s.query.count(s.first+i, 1)
	}
	return nil
}

// modifiedSelector returns vs as Prometheus's functions want to see it when they
// are called on this grid: with its Offset set.
func modifiedSelector(vs *parser.VectorSelector, grid Grid) *parser.VectorSelector {
	out := *vs
	out.Offset = vs.OriginalOffset
	if vs.Timestamp != nil {
		out.Offset += time.Duration(grid.Start-*vs.Timestamp) * time.Millisecond
	}
	return &out
}
