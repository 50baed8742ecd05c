package api

import (
	"math"
	"sync"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
)

// A part writes one piece of an answer, in blocks: next appends a block to dst and
// reports whether that was the last.
type part interface {
	next(dst []byte) (out []byte, done bool)
}

// text is a part that is small enough for one block.
type text func(dst []byte) []byte

func (t text) next(dst []byte) ([]byte, bool) { return t(dst), true }

// listPart writes an array.
type listPart[T any] struct {
	list       []T
	appendItem func(dst []byte, item T) []byte
	at         int
}

func newListPart[T any](list []T, appendItem func([]byte, T) []byte) *listPart[T] {
	return &listPart[T]{list: list, appendItem: appendItem}
}

func (p *listPart[T]) next(dst []byte) ([]byte, bool) {
	if p.at == 0 {
		dst = append(dst, '[')
	}
	for limit := len(dst) + blockBytes; p.at < len(p.list); {
		if p.at > 0 {
			dst = append(dst, ',')
		}
		dst = p.appendItem(dst, p.list[p.at])
		p.at++
		if len(dst) > limit && p.at < len(p.list) {
			return dst, false
		}
	}
	return append(dst, ']'), true
}

// blockBytes is about how much a part appends before it pauses.
const blockBytes = 64 << 10

// valuePart returns the part that writes the result of a query.
func valuePart(v parser.Value) part {
	switch v := v.(type) {
	case promql.Matrix:
		return &matrixPart{matrix: v}
	case promql.Vector:
		return &vectorPart{vector: v}
	case promql.Scalar:
		return text(func(dst []byte) []byte {
			dst = append(appendNumber(append(dst, '['), float64(v.T)/1000), ',')
			return append(appendFixed(dst, v.V), ']')
		})
	case promql.String:
		return text(func(dst []byte) []byte {
			dst = append(appendNumber(append(dst, '['), float64(v.T)/1000), ',')
			return append(appendString(dst, v.V, escapeHTML), ']')
		})
	default:
		return text(func(dst []byte) []byte { return append(dst, "null"...) })
	}
}

type vectorPart struct {
	vector promql.Vector
	at     int
	labels labelTexts
}

func (p *vectorPart) next(dst []byte) ([]byte, bool) {
	if p.at == 0 {
		dst = append(dst, '[')
	}
	p.labels.forget()
	for limit := len(dst) + blockBytes; p.at < len(p.vector); {
		if p.at > 0 {
			dst = append(dst, ',')
		}
		dst = p.sample(dst, &p.vector[p.at])
		p.at++
		if len(dst) > limit && p.at < len(p.vector) {
			return dst, false
		}
	}
	return append(dst, ']'), true
}

func (p *vectorPart) sample(dst []byte, s *promql.Sample) []byte {
	dst = p.labels.append(append(dst, `{"metric":`...), s.Metric)
	if s.H == nil {
		dst = append(dst, `,"value":[`...)
		dst = append(appendTime(dst, s.T), ',')
		dst = appendValue(dst, s.F)
	} else {
		dst = append(dst, `,"histogram":[`...)
		dst = append(appendTime(dst, s.T), ',')
		dst = appendHistogram(dst, s.H)
	}
	return append(dst, ']', '}')
}

// matrixPart writes series after series, and may pause inside one. While there is
// much to write, a second goroutine helps.
type matrixPart struct {
	matrix promql.Matrix
	series int // the one being written
	opened bool
	floats int // points of it that are written
	hists  int
	times  clock
	labels labelTexts
	second *matrixPart // writes pieces beside this one
	pieces *[piecesMax]piece
	ready  []piece // of pieces, those that are written and come next
}

// piece is some series and their text.
type piece struct {
	first, end int
	text       []byte
}

// freePieces are the texts that answers leave to the next.
var freePieces = sync.Pool{New: func() any { return new([piecesMax]piece) }}

// pieceBytesMax bounds each of these texts.
const pieceBytesMax = 1 << 20

// release leaves the pieces to other answers.
func (p *matrixPart) release() {
	if p.pieces == nil {
		return
	}
	for i := range p.pieces {
		if one := &p.pieces[i]; cap(one.text) > pieceBytesMax {
			one.text = nil
		}
	}
	freePieces.Put(p.pieces)
	p.pieces, p.ready = nil, nil
}

func (p *matrixPart) next(dst []byte) ([]byte, bool) {
	if p.series == 0 && !p.opened {
		dst = append(dst, '[')
	}
	switch {
	case len(p.ready) > 0:
	case p.split():
		p.together()
	default:
		end := len(p.matrix)
		if p.opened { // what comes after it may be split again
			end = p.series + 1
		}
		var paused bool
		if dst, paused = p.upTo(dst, end, len(dst)+blockBytes); paused {
			return dst, false
		}
	}
	if len(p.ready) > 0 {
		dst, p.series = append(dst, p.ready[0].text...), p.ready[0].end
		p.ready = p.ready[1:]
	}
	if p.series < len(p.matrix) {
		return dst, false
	}
	p.release()
	return append(dst, ']'), true
}

// upTo writes the series before number end, until dst is longer than limit.
func (p *matrixPart) upTo(dst []byte, end, limit int) (_ []byte, paused bool) {
	p.labels.forget()
	for p.series < end {
		s := &p.matrix[p.series]
		if !p.opened {
			dst = p.open(dst, s)
		}
		if dst, paused = p.points(dst, s, limit); paused {
			return dst, true
		}
		dst = append(dst, '}')
		p.series, p.opened = p.series+1, false
	}
	return dst, false
}

const (
	// piecePoints is about how many points make a piece.
	piecePoints = 3000
	// piecesMax is how many pieces are written at a time: so many that it matters
	// little when the second goroutine begins late and one of the two ends early.
	piecesMax = 8
)

// split finds the pieces that are written next; it returns false if little is left,
// or the next series is too long for one of them.
func (p *matrixPart) split() bool {
	if p.opened || len(p.matrix)-p.series < 2 {
		return false
	}
	if p.pieces == nil {
		p.pieces = freePieces.Get().(*[piecesMax]piece)
	}
	p.ready = p.pieces[:0]
	first, points := p.series, 0
	for i := p.series; i < len(p.matrix) && len(p.ready) < piecesMax; i++ {
		if points += len(p.matrix[i].Floats); points > 4*piecePoints {
			break
		}
		if points >= piecePoints {
			p.ready = p.pieces[:len(p.ready)+1]
			next := &p.ready[len(p.ready)-1]
			next.first, next.end = first, i+1
			first, points = i+1, 0
		}
	}
	if len(p.ready) < 2 {
		p.ready = nil
		return false
	}
	return true
}

// together writes the pieces that are ready to be written, on two goroutines.
func (p *matrixPart) together() {
	if p.second == nil {
		p.second = &matrixPart{matrix: p.matrix}
	}
	var taken atomic.Int32
	write := func(by *matrixPart) {
		for {
			k := int(taken.Add(1)) - 1
			if k >= len(p.ready) {
				return
			}
			one := &p.ready[k]
			by.series = one.first
			one.text, _ = by.upTo(one.text[:0], one.end, math.MaxInt)
		}
	}
	var written sync.WaitGroup
	written.Go(func() { write(p.second) })
	write(p)
	written.Wait()
}

func (p *matrixPart) open(dst []byte, s *promql.Series) []byte {
	if p.series > 0 {
		dst = append(dst, ',')
	}
	p.opened, p.floats, p.hists = true, 0, 0
	dst = append(dst, `{"metric":`...)
	if len(p.matrix) == 1 {
		return appendLabels(dst, s.Metric)
	}
	return p.labels.append(dst, s.Metric)
}

func (p *matrixPart) points(dst []byte, s *promql.Series, limit int) ([]byte, bool) {
	var paused bool
	if dst, paused = p.floatPoints(dst, s.Floats, limit); paused {
		return dst, true
	}
	for p.hists < len(s.Histograms) {
		if len(dst) > limit {
			return dst, true
		}
		dst = appendOpening(dst, p.hists, `,"histograms":[`)
		point := s.Histograms[p.hists]
		dst = p.times.append(dst, point.T)
		dst = append(appendHistogram(dst, point.H), ']')
		if p.hists++; p.hists == len(s.Histograms) {
			dst = append(dst, ']')
		}
	}
	return dst, false
}

// floatPoints writes what is left of points. A value that equals the one before,
// as flat lines have them, is copied from there.
func (p *matrixPart) floatPoints(dst []byte, points []promql.FPoint, limit int) ([]byte, bool) {
	if p.floats == len(points) {
		return dst, false
	}
	var last uint64
	from, to := 0, 0 // where the text of last stands
	for i := p.floats; i < len(points); i++ {
		if len(dst) > limit {
			p.floats = i
			return dst, true
		}
		dst = appendOpening(dst, i, `,"values":[`)
		dst = p.times.append(dst, points[i].T)
		if bits := math.Float64bits(points[i].F); bits != last || to == 0 {
			last, from = bits, len(dst)
			dst = append(appendValue(dst, points[i].F), ']')
			to = len(dst)
		} else {
			dst = append(dst, dst[from:to]...)
		}
	}
	p.floats = len(points)
	return append(dst, ']'), false
}

// appendOpening appends what comes before the element numbered i of an array.
func appendOpening(dst []byte, i int, opening string) []byte {
	if i == 0 {
		return append(dst, opening...)
	}
	return append(dst, ',')
}

// appendHistogram appends count, sum and the buckets that are not empty. A bucket
// is [boundaries, lower, upper, count]; boundaries says which of its two borders
// belong to it: 0 the upper, 1 the lower, 2 neither, 3 both.
func appendHistogram(dst []byte, h *histogram.FloatHistogram) []byte {
	dst = appendValue(append(dst, `{"count":`...), h.Count)
	dst = appendValue(append(dst, `,"sum":`...), h.Sum)
	written := 0
	for buckets := h.AllBucketIterator(); buckets.Next(); {
		b := buckets.At()
		if b.Count == 0 {
			continue
		}
		dst = appendOpening(dst, written, `,"buckets":[`)
		written++
		dst = append(dst, '[', boundaries(b.LowerInclusive, b.UpperInclusive), ',')
		dst = append(appendValue(dst, b.Lower), ',')
		dst = append(appendValue(dst, b.Upper), ',')
		dst = append(appendValue(dst, b.Count), ']')
	}
	if written > 0 {
		dst = append(dst, ']')
	}
	return append(dst, '}')
}

func boundaries(lower, upper bool) byte {
	switch {
	case lower && upper:
		return '3'
	case lower:
		return '1'
	case upper:
		return '0'
	default:
		return '2'
	}
}
