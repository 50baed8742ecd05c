package exec

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	aggregates "github.com/varve-db/varve/chunks/window"
)

// withEnds is the windows of a single step's range between two more, which are made of the
// samples at its ends.
type withEnds struct {
	query      *Query
	middle     WindowSelection
	mint, maxt int64 // between which the windows of the middle end
	ends       [endsCount]rangeEnd
	series     []Series
	places     [][]int32 // of a series in each end, and then in the middle
}

// The ends of a range.
const (
	marginEnd = iota // before the head, for MetricsQL's window function
	headEnd
	tailEnd
	endsCount
)

// rangeEnd is the samples of a part of one window.
type rangeEnd struct {
	set        Selection // nil if the part is empty
	mint, maxt int64
}

// selectEnds adds the ends of the range to the windows that p has selected.
func (p *windowed) selectEnds(ctx context.Context) (_ WindowSelection, err error) {
	of := &p.of
	s := &withEnds{query: p.query, middle: p.set, mint: of.Mint, maxt: of.Maxt, ends: [endsCount]rangeEnd{
		marginEnd: {mint: of.Mint - of.Head, maxt: of.Mint - of.Head - 1},
		headEnd:   {mint: of.Mint - of.Head, maxt: of.Mint - 1},
		tailEnd:   {mint: of.Maxt + 1, maxt: of.Maxt + of.Tail},
	}}
	if of.Head > 0 { // Otherwise the middle has the margin.
		s.ends[marginEnd].mint -= p.before
	}
	inputs := [][]Series{endsCount: seriesIn(p.set)}
	for k := range s.ends {
		e := &s.ends[k]
		if e.mint > e.maxt {
			continue
		}
		// The limit of series holds for each selection: they are the same series.
		if e.set, err = p.query.From.Select(p.charged(ctx, e.mint, e.maxt), e.mint, e.maxt, p.vs.LabelMatchers); err != nil {
			return nil, err
		}
		inputs[k] = seriesIn(e.set)
	}
	s.series, s.places = uniteLists(inputs)
	return s, nil
}

// Len implements WindowSelection.
func (s *withEnds) Len() int { return len(s.series) }

// Labels implements WindowSelection.
func (s *withEnds) Labels(i int) labels.Labels { return s.series[i].Labels }

// Reader implements WindowSelection.
func (s *withEnds) Reader() WindowReader {
	r := &endsReader{set: s, middle: s.middle.Reader(), endsMemory: endsMemories.Get().(*endsMemory)}
	for k, e := range s.ends {
		if e.set != nil {
			r.ends[k] = e.set.Reader()
		}
	}
	return r
}

type endsReader struct {
	set    *withEnds
	middle WindowReader
	ends   [endsCount]Reader
	*endsMemory
}

// endsMemory is what one reader leaves to the next.
type endsMemory struct{ all, end aggregates.Windows }

var endsMemories = sync.Pool{New: func() any { return new(endsMemory) }}

// endsMemoryMax bounds the windows that one reader leaves to the next.
const endsMemoryMax = 1 << 16

// Read implements WindowReader.
func (r *endsReader) Read(ctx context.Context, i int) (*aggregates.Windows, error) {
	places := r.set.places[i]
	r.all.Reset()
	for k := range tailEnd {
		if err := r.addEnd(ctx, k, places[k]); err != nil {
			return nil, err
		}
	}
	if places[endsCount] >= 0 {
		middle, err := r.middle.Read(ctx, int(places[endsCount]))
		if err != nil {
			return nil, err
		}
		// Storage gives whole windows, of which a wide one may reach into an end.
		middle.Keep(0, r.set.mint, r.set.maxt)
		middle.SettleHistograms(0, r.set.mint, r.set.maxt)
		r.all.Join(middle)
	}
	return &r.all, r.addEnd(ctx, tailEnd, places[tailEnd])
}

// addEnd adds the samples that a series has in end k, as one window.
func (r *endsReader) addEnd(ctx context.Context, k int, place int32) error {
	if place < 0 {
		return nil
	}
	samples, err := r.ends[k].Read(ctx, int(place))
	if err != nil {
		return err
	}
	r.set.query.progress.decoded.Add(int64(len(samples.Times) + len(samples.Histograms)))
	r.end.Reset()
	// Every width divides a day, so a head or a tail is one window.
	if err := r.end.AppendColumns(samples, (24 * time.Hour).Milliseconds()); err != nil {
		return err
	}
	for i := range r.end.End {
		r.end.End[i] = min(r.end.End[i], r.set.ends[k].maxt)
	}
	for i := range r.end.Histograms {
		r.end.Histograms[i].End = min(r.end.Histograms[i].End, r.set.ends[k].maxt)
	}
	r.all.Join(&r.end)
	return nil
}

// Close implements WindowReader.
func (r *endsReader) Close() {
	r.middle.Close()
	for _, end := range r.ends {
		if end != nil {
			end.Close()
		}
	}
	if m := r.endsMemory; m != nil && cap(m.all.End) <= endsMemoryMax {
		m.all.Reset()
		m.end.Reset()
		endsMemories.Put(m)
	}
	r.endsMemory = nil
}
