package exec

import (
	"context"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	aggregates "github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/query/plan"
)

// piece computes a selector, or a function of one, at some of the steps.
type piece interface {
	Grid() Grid
	// begin returns the series, in the order of their labels, with their names.
	begin(ctx context.Context) ([]Series, error)
	// fill is a compute.
	fill(w *Worker, i int, row *Row) error
	close()
}

// pieced joins the pieces of a selector to rows.
type pieced struct {
	query  *Query
	grid   Grid
	pieces []piece
	// places are the numbers that a series has in the pieces, -1 for none.
	places [][]int32
	// output returns the series of the result.
	output func([]Series) []Series
	parts  perWorker[[]Row] // of the series at hand, one for each piece
}

func (p *pieced) Grid() Grid { return p.grid }

func (p *pieced) Series(ctx context.Context) ([]Series, error) {
	inputs := make([][]Series, len(p.pieces))
	for k, part := range p.pieces {
		var err error
		if inputs[k], err = part.begin(ctx); err != nil {
			return nil, err
		}
	}
	series, places := uniteLists(inputs)
	p.places = places
	return p.output(series), nil
}

// uniteLists merges lists of series, and returns the number that each series has in each list, -1
// for none.
func uniteLists(inputs [][]Series) (out []Series, all [][]int32) {
	next := make([]int, len(inputs))
	for {
		var least *labels.Labels
		for k, input := range inputs {
			if next[k] < len(input) && (least == nil || labels.Compare(input[next[k]].Labels, *least) < 0) {
				least = &input[next[k]].Labels
			}
		}
		if least == nil {
			return out, all
		}
		out = append(out, Series{Labels: *least})
		places := make([]int32, len(inputs))
		for k, input := range inputs {
			places[k] = -1
			if next[k] < len(input) && labels.Equal(input[next[k]].Labels, *least) {
				places[k] = int32(next[k])
				next[k]++
			}
		}
		all = append(all, places)
	}
}

func (p *pieced) Run(ctx context.Context, each Each, sink Sink) error {
	defer func() {
		for _, part := range p.pieces {
			part.close()
		}
	}()
	return p.query.runRows(ctx, rowsOf{len(p.places), p.grid.Count(), p.fill}, each, sink)
}

func (p *pieced) fill(w *Worker, i int, row *Row) error {
	if len(p.pieces) == 1 {
		return p.pieces[0].fill(w, int(p.places[i][0]), row)
	}
	parts := p.parts.of(w)
	*parts = append((*parts)[:0], make([]Row, len(p.pieces))...)
	first, own := 0, stretch{}
	for k, piece := range p.pieces {
		if at := p.places[i][k]; at >= 0 {
			part := &(*parts)[k]
			if err := piece.fill(w, int(at), part); err != nil {
				return err
			}
			part.First += first
			own = own.hull(part.stretch())
		}
		first += piece.Grid().Count()
	}
	if own.empty() {
		return nil
	}
	*row = w.Stretch(own.from, own.to)
	for _, part := range *parts {
		if part.Floats != nil {
			row.put(&part)
		}
	}
	return nil
}

// instantPieces returns the operator for a selector of instants, of which some are
// read in windows.
func (b *builder) instantPieces(s *plan.Selector, grid Grid, take takes) Operator {
	p := &pieced{query: b.query, grid: grid}
	first := 0
	for _, of := range s.Pieces {
		raw := newInstant(b.query, s.Vector, of.Grid, take)
		raw.first = first
		if p.output = raw.output; of.Width == 0 {
			p.pieces = append(p.pieces, raw)
		} else {
			read := &windowed{query: b.query, vs: s.Vector, of: of, part: aggregates.Ends, first: first}
			p.pieces = append(p.pieces, &atWindows{windowed: read, take: take})
		}
		first += of.Grid.Count()
	}
	return p
}

// rangePieces returns the operator for a function of a selector of ranges, of which
// some are read in windows.
func (b *builder) rangePieces(c rangeCall, s *plan.Selector, m *parser.MatrixSelector) Operator {
	p := &pieced{query: b.query, grid: c.grid}
	first := 0
	for _, of := range s.Pieces {
		part := c
		part.grid = of.Grid
		raw := newOverSelector(b.query, part, m)
		raw.rangeFunction.first = first
		if p.output = raw.output; of.Width == 0 {
			p.pieces = append(p.pieces, raw)
		} else {
			p.pieces = append(p.pieces, newOverWindows(&windowed{query: b.query, vs: s.Vector, of: of, first: first}, part, m))
		}
		first += of.Grid.Count()
	}
	return p
}

// CountSeries returns how many series a selector finds in the index; windows and
// samples of one series at different times count once.
func (q *Query) CountSeries(ctx context.Context, s *plan.Selector) (int, error) {
	var inputs [][]Series
	for _, of := range s.Pieces {
		if of.Width == 0 {
			continue
		}
		part := &windowed{query: q, vs: s.Vector, of: of}
		series, err := part.begin(ctx)
		if err != nil {
			return 0, err
		}
		inputs = append(inputs, series)
	}
	if q.Charge != nil {
		ctx = q.Charge(ctx, s.Vector, s.Mint, s.Maxt)
	}
	set, err := q.From.Select(ctx, s.Mint, s.Maxt, s.Vector.LabelMatchers)
	if err != nil {
		return 0, err
	}
	if len(inputs) == 0 {
		return set.Len(), nil
	}
	all, _ := uniteLists(append(inputs, seriesIn(set)))
	return len(all), nil
}

// seriesIn lists the series of a selection.
func seriesIn(set interface {
	Len() int
	Labels(i int) labels.Labels
}) []Series {
	series := make([]Series, set.Len())
	for i := range series {
		series[i].Labels = set.Labels(i)
	}
	return series
}
