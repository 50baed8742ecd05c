package plan

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// Piece is a run of steps for which a selector reads in one way.
type Piece struct {
	Grid Grid
	// Width is that of the windows that the steps look at, milliseconds; 0 means
	// samples. A step is answered as of the end of the last window at or before it.
	Width int64
	// Span is how far back of there it looks; 0 for instants.
	Span int64
	// Mint and Maxt are the times between which windows end.
	Mint, Maxt int64
	// Head and Tail are the milliseconds before Mint and after Maxt that a single step
	// reads as samples. It is answered as of the end of Tail.
	Head, Tail int64
	// From is which windows are read; the samples of the rest are made windows
	// of Width.
	From []Source
	// SamplesFrom is the time from which on all samples exist too. It is 0 unless MetricsQL's
	// window function may read them.
	SamplesFrom int64 `json:",omitempty"`
}

// Resolution returns what the steps look at: raw, or the width of windows.
func (p *Piece) Resolution() string { return widthText(p.Width) }

// piecesMax bounds the runs of a selector; beyond, all between the first and the last
// that read windows is read in the widest.
const piecesMax = 8

// allows reports whether the request lets windows of a width stand for samples.
func (d *reading) allows(width int64) bool { return Coarsest(width) <= d.coarsest && !d.estimated }

// tooWide says that windows are read which the request does not allow.
func (d *reading) tooWide(width int64) string {
	if d.estimated {
		return fmt.Sprintf("%s is estimated from windows of %s", d.what, widthText(width))
	}
	return fmt.Sprintf("%s is computed from windows of %s, although max_source_resolution is %s", d.what, widthText(width), d.coarsest)
}

// divides reports whether a width divides the step, the range and the offset.
func (d *reading) divides(width int64) bool {
	return d.span%width == 0 && d.step%width == 0 && (d.start-d.node.Grid.Start)%width == 0
}

// aligned reports whether all steps look at whole windows of a width.
func (d *reading) aligned(width int64) bool {
	return d.span%width == 0 && d.step%width == 0 && d.start%width == 0
}

// width returns that of the windows which steps read of a part, 0 for samples. They look
// at nothing before mint. Exact windows come first, then samples, then windows that answer
// as of their last end, then the finest windows.
func (d *reading) width(c Coverage, mint int64) int64 {
	if c.Incomplete && c.hasSamples(mint) {
		return 0
	}
	if w := d.coarsestOf(c, d.aligned); w > 0 {
		return w
	}
	if c.hasSamples(mint) || len(c.Widths) == 0 {
		return 0
	}
	if w := d.coarsestOf(c, d.divides); w > 0 {
		return w
	}
	return c.Widths[0]
}

// runs divides the first steps by the widest windows that they look at.
func (d *reading) runs(steps int) []Piece {
	grid := d.node.Grid
	var out []Piece
	for i := range steps {
		at, looks := grid.At(i), d.start+int64(i)*d.step
		width, mint := int64(0), looks-d.back-d.margin+1
		for _, c := range within(d.parts, mint, looks) {
			// A long margin must not make a step approximate whose window has samples.
			w := d.width(c, mint+d.far)
			isNear, isExact := c.Max >= mint+d.far, w > 0 && d.aligned(w) && d.allows(w)
			// To make windows of recent samples costs more than to read the old samples of a few paused series.
			isCheaper := c.Max > looks-d.back-d.usual || !c.hasSamples(mint)
			if isNear || isExact && isCheaper {
				width = max(width, w)
			}
		}
		if n := len(out); n > 0 && out[n-1].Width == width {
			out[n-1].Grid.End = at
			continue
		}
		out = append(out, Piece{Grid: Grid{Start: at, End: at, Step: grid.Step}, Width: width})
	}
	if len(out) > piecesMax {
		out = fewer(out)
	}
	for i := range out {
		d.fill(&out[i])
	}
	return out
}

// fewer unites the pieces between the first and the last that read windows.
func fewer(pieces []Piece) []Piece {
	windows := func(p Piece) bool { return p.Width > 0 }
	from := slices.IndexFunc(pieces, windows)
	to := len(pieces) - 1
	for !windows(pieces[to]) {
		to--
	}
	one := pieces[from]
	one.Grid.End = pieces[to].Grid.End
	for _, p := range pieces[from : to+1] {
		one.Width = max(one.Width, p.Width)
	}
	return slices.Concat(pieces[:from], []Piece{one}, pieces[to+1:])
}

// fill says what a run reads.
func (d *reading) fill(p *Piece) {
	first := d.looks(p.Grid.Start)
	if p.Width == 0 {
		p.Span = d.span
		return
	}
	p.Span = ceil(d.span, p.Width)
	p.Mint, p.Maxt = floor(first, p.Width)-ceil(d.back, p.Width)+1, floor(d.looks(p.Grid.Last()), p.Width)
	if d.margin > 0 {
		// The earlier sample makes one window enough, so Grafana's step plus 15 s need not take one more.
		p.Span = max(floor(d.span+p.Width/2, p.Width), p.Width)
		p.Mint -= ceil(d.margin, p.Width)
		if p.Grid.Count() > 1 && !d.keepsEstimates { // A single step is answered as of Maxt.
			p.Maxt = floor(d.looks(p.Grid.Last())+d.ahead, p.Width)
		}
	}
	for _, c := range within(d.parts, p.Mint, p.Maxt) {
		if w := d.width(c, p.Mint); w > 0 {
			p.From = addSource(p.From, Source{c.Min, c.Max, w})
		}
	}
}

// addSamplesFrom tells MetricsQL's window function where it can read samples instead of an estimate.
func (d *reading) addSamplesFrom(p *Piece) {
	if d.margin == 0 || p.Width == 0 || d.keepsEstimates {
		return
	}
	p.SamplesFrom = math.MinInt64
	for _, c := range within(d.parts, p.Mint-p.Head-d.margin, p.Maxt) {
		if !c.Raw {
			p.SamplesFrom = cmp.Or(c.RawFrom, c.Max+1)
		}
	}
}

// looks returns the time at which the step at t looks.
func (d *reading) looks(t int64) int64 { return d.start + (t - d.node.Grid.Start) }

// floor returns the last multiple of width at or before t.
func floor(t, width int64) int64 {
	if rest := t % width; rest < 0 {
		return t - rest - width
	} else {
		return t - rest
	}
}

// ceil returns the first multiple of width at or after t.
func ceil(t, width int64) int64 { return -floor(-t, width) }
