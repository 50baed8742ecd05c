package api

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/series/jsonl"
)

// The bounds of how many samples a line of an export holds.
const (
	exportRows    = 100_000 // unless the request says
	exportRowsMax = 1_000_000
)

// headerSkipped says, in an export's header or trailer, how many native histogram
// samples were left out: the format has no place for them.
const headerSkipped = "X-Varve-Histograms-Skipped"

// export writes the samples of series as JSON lines, as VictoriaMetrics does. It
// takes part in the engine's admission, and not in its deadline: what is exported
// may be all there is.
func (a *API) export(ctx context.Context, c *call) error {
	if err := c.params.wellFormed(); err != nil {
		return err
	}
	if format := c.params.get("format"); format != "" {
		return badData(fmt.Errorf("export has the format of JSON lines alone, not %q", format))
	}
	l, err := a.lookup(c.params, func(err error) error { return invalidParam("match[]", err) })
	if err != nil {
		return err
	}
	if len(l.selectors) == 0 {
		return badData(errors.New("no match[] parameter provided"))
	}
	c.client().Selected(l.selectors...)
	e := &exported{}
	if e.rows, err = exportedRows(c.params); err != nil {
		return err
	}
	lacks, err := newMissing(c)
	if err != nil {
		return err
	}
	admitted, budget, leave, err := a.deps.Engine.AdmitStream(ctx)
	if err != nil {
		return err
	}
	c.atEnd(leave)
	ctx = query.WithAdmission(ctx, admitted)
	e.ended = c.goesOnYielding(ctx)
	budget = budget.StreamingWithin(0, int64(a.options.ListMax))
	q, err := query.Limited(c.from.Queryable, budget).Querier(milliseconds(l.start), milliseconds(l.end))
	if err != nil {
		return ofStorage(err)
	}
	c.atEnd(func() { _ = q.Close() })
	hints := &storage.SelectHints{Start: milliseconds(l.start), End: milliseconds(l.end)}
	sets := make([]storage.SeriesSet, 0, len(l.selectors))
	for _, selector := range l.selectors {
		set := q.Select(ctx, true, hints, selector...)
		if err := lacks.selected(ctx, set, hints.Start, hints.End, selector); err != nil {
			return ofStorage(err)
		}
		sets = append(sets, set)
	}
	e.set = sets[0]
	if len(sets) > 1 {
		e.set = storage.NewMergeSeriesSet(sets, 0, storage.ChainedSeriesMerge)
	}
	c.http.SetContentType("application/stream+json; charset=utf-8")
	header := &c.http.Response.Header
	e.finish = func(skipped int) { header.Set(headerSkipped, strconv.Itoa(skipped)) }
	if err := lacks.send(e, func(from source) error { return c.sendPacked(from, packSmall) }); err != nil {
		return err
	}
	if !e.done { // the rest is sent in chunks, and the number after them
		return header.AddTrailer(headerSkipped)
	}
	return nil
}

// exportedRows reads how many samples a line may hold.
func exportedRows(p *params) (int, error) {
	s := p.get("max_rows_per_line")
	if s == "" {
		return exportRows, nil
	}
	n, err := strconv.Atoi(s)
	if err != nil || n < 0 {
		return 0, invalidParam("max_rows_per_line", errors.New("it must be a number of samples"))
	}
	if n == 0 {
		return exportRows, nil
	}
	return min(n, exportRowsMax), nil
}

// exported is the source of an export.
type exported struct {
	set    storage.SeriesSet
	rows   int // samples a line
	ended  func() error
	finish func(skipped int) // tells how many histograms were left out

	iterator   chunkenc.Iterator
	inSeries   bool
	timestamps []int64
	values     []float64
	skipped    int
	done       bool
}

// next implements source: it appends lines until they make a block. A block also ends where the
// body becomes too long to be sent whole, and behind histograms, which take time and add nothing.
func (e *exported) next(dst []byte) (_ []byte, done bool, err error) {
	const (
		linesMax = 256            // bounds the time of a block whose series have no samples
		bytesMax = 4 * blockBytes // each block costs system calls
	)
	if err := e.ended(); err != nil {
		return dst, false, err
	}
	limit, skipped := min(len(dst)+bytesMax, wholeBytesMax), e.skipped
	for range linesMax {
		dst, done, err = e.line(dst)
		if done || err != nil || len(dst) > limit || e.skipped > skipped {
			break
		}
	}
	return dst, done, err
}

// line appends one line, or nothing at the end of a series.
func (e *exported) line(dst []byte) ([]byte, bool, error) {
	if !e.inSeries {
		if !e.set.Next() {
			if err := e.set.Err(); err != nil {
				return dst, false, err
			}
			e.done = true
			e.finish(e.skipped)
			return dst, true, nil
		}
		e.iterator = e.set.At().Iterator(e.iterator)
		e.inSeries = true
	}
	if err := e.gather(); err != nil {
		return dst, false, err
	}
	if len(e.values) > 0 {
		dst = jsonl.AppendLine(dst, e.set.At().Labels(), e.timestamps, e.values)
	}
	return dst, false, nil
}

// floatRuns is an iterator that also gives many floats at once, as chunks.Iterator does.
type floatRuns interface {
	NextFloats(n int) (times []int64, values []float64)
}

// gather takes floats of the series until a line is full.
func (e *exported) gather() error {
	e.timestamps, e.values = e.timestamps[:0], e.values[:0]
	runs, _ := e.iterator.(floatRuns)
	for len(e.values) < e.rows {
		switch e.iterator.Next() {
		case chunkenc.ValNone:
			e.inSeries = false
			return e.iterator.Err()
		case chunkenc.ValFloat:
			t, v := e.iterator.At()
			e.timestamps, e.values = append(e.timestamps, t), append(e.values, v)
			if runs != nil {
				times, values := runs.NextFloats(e.rows - len(e.values))
				e.timestamps = append(e.timestamps, times...)
				e.values = append(e.values, values...)
			}
		default:
			e.skipped++
		}
	}
	return nil
}
