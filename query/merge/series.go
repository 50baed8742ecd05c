package merge

import (
	"context"
	"math"
	"slices"
	"sync"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/query/exec"
)

// SeriesSet is a selection as Prometheus's engine reads it. It implements storage.SeriesSet.
type SeriesSet struct {
	ctx      context.Context
	list     List
	warnings func() annotations.Annotations
	at       int

	mu     sync.Mutex
	reader exec.Reader // nil: there are no samples
}

// NewSeriesSet returns the series of a list. They have samples if it is an exec.Selection. The set
// has to be closed before the querier of the selection.
func NewSeriesSet(ctx context.Context, list List, warnings func() annotations.Annotations) *SeriesSet {
	s := &SeriesSet{ctx: ctx, list: list, warnings: warnings, at: -1}
	if selection, ok := list.(exec.Selection); ok {
		s.reader = selection.Reader()
	}
	return s
}

// Next implements storage.SeriesSet.
func (s *SeriesSet) Next() bool {
	s.at++
	return s.at < s.list.Len()
}

// At implements storage.SeriesSet.
func (s *SeriesSet) At() storage.Series { return listed{s, s.at} }

// Err implements storage.SeriesSet. Errors of reads come from the iterators.
func (s *SeriesSet) Err() error { return nil }

// Warnings implements storage.SeriesSet.
func (s *SeriesSet) Warnings() annotations.Annotations { return s.warnings() }

// Close gives back the reader.
func (s *SeriesSet) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reader != nil {
		s.reader.Close()
		s.reader = nil
	}
}

type listed struct {
	set *SeriesSet
	at  int
}

// Labels implements storage.Series.
func (l listed) Labels() labels.Labels { return l.set.list.Labels(l.at) }

// Iterator implements storage.Series. It copies the samples, since several iterators may be in use.
func (l listed) Iterator(old chunkenc.Iterator) chunkenc.Iterator {
	it, ok := old.(*iterator)
	if !ok {
		it = new(iterator)
	}
	own := &it.columns
	own.Reset()
	it.cursor = cursor{of: own}
	it.kind = chunkenc.ValNone
	it.err = nil
	l.set.mu.Lock()
	defer l.set.mu.Unlock()
	if l.set.reader == nil {
		return it
	}
	c, err := l.set.reader.Read(l.set.ctx, l.at)
	if err != nil {
		it.err = err
		return it
	}
	own.Times = append(own.Times, c.Times...)
	own.Values = append(own.Values, c.Values...)
	own.Starts = append(own.Starts, c.Starts...)
	for _, s := range c.Histograms {
		s.Histogram = slices.Clone(s.Histogram)
		own.Histograms = append(own.Histograms, s)
	}
	return it
}

// iterator implements chunkenc.Iterator. Its sample is cursor.last.
type iterator struct {
	columns chunks.Columns
	cursor  cursor
	kind    chunkenc.ValueType
	whole   *histogram.Histogram
	float   *histogram.FloatHistogram
	err     error
}

// Next implements chunkenc.Iterator.
func (it *iterator) Next() chunkenc.ValueType {
	it.kind = chunkenc.ValNone
	s, ok := it.cursor.peek()
	if !ok || it.err != nil {
		return it.kind
	}
	it.cursor.pass(s)
	if s.Histogram == nil {
		it.kind = chunkenc.ValFloat
		return it.kind
	}
	it.whole, it.float, it.err = chunks.DecodeHistogram(s.Histogram)
	switch {
	case it.err != nil:
	case it.whole != nil:
		it.kind = chunkenc.ValHistogram
	default:
		it.kind = chunkenc.ValFloatHistogram
	}
	return it.kind
}

// NextFloats is that of chunks.Iterator. It gives no floats while histograms are left.
func (it *iterator) NextFloats(n int) (times []int64, values []float64) {
	c, from := &it.columns, it.cursor.float
	to := from + min(n, len(c.Times)-from)
	if it.kind != chunkenc.ValFloat || it.cursor.histogram < len(c.Histograms) || to == from {
		return nil, nil
	}
	it.cursor.float = to - 1
	it.Next()
	return c.Times[from:to], c.Values[from:to]
}

// Seek implements chunkenc.Iterator.
func (it *iterator) Seek(t int64) chunkenc.ValueType {
	for it.kind == chunkenc.ValNone || it.AtT() < t {
		if it.Next() == chunkenc.ValNone {
			break
		}
	}
	return it.kind
}

// At implements chunkenc.Iterator.
func (it *iterator) At() (int64, float64) { return it.AtT(), math.Float64frombits(it.cursor.last.Bits) }

// AtHistogram implements chunkenc.Iterator.
func (it *iterator) AtHistogram(to *histogram.Histogram) (int64, *histogram.Histogram) {
	if to == nil {
		return it.AtT(), it.whole.Copy()
	}
	it.whole.CopyTo(to)
	return it.AtT(), to
}

// AtFloatHistogram implements chunkenc.Iterator.
func (it *iterator) AtFloatHistogram(to *histogram.FloatHistogram) (int64, *histogram.FloatHistogram) {
	switch {
	case it.whole != nil:
		return it.AtT(), it.whole.ToFloat(to)
	case to == nil:
		return it.AtT(), it.float.Copy()
	}
	it.float.CopyTo(to)
	return it.AtT(), to
}

// AtT implements chunkenc.Iterator.
func (it *iterator) AtT() int64 { return it.cursor.last.Time }

// AtST implements chunkenc.Iterator.
func (it *iterator) AtST() int64 { return it.cursor.last.Start }

// Err implements chunkenc.Iterator.
func (it *iterator) Err() error { return it.err }
