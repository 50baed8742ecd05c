package plan

import "slices"

// windowsMin is how many windows the range of a single step has at least, before they are
// read although its ends lie inside of them.
const windowsMin = 12

// alone plans step i by itself. Windows serve the middle of its range, and samples the two
// ends:
//
//	from      Mint                          Maxt      to
//	  (--Head--](--window--] ... (--window--](--Tail--]
//
// Where the samples of the tail are gone, the step is answered as of Maxt. Where those of
// the head are gone, it takes the whole window in which its range begins.
func (d *reading) alone(i int) Piece {
	at := d.node.Grid.At(i)
	p := Piece{Grid: Grid{Start: at, End: at, Step: d.node.Grid.Step}, Span: d.span}
	to, last := d.looks(at), int64(0)
	for _, c := range within(d.parts, to, to) {
		if last = d.widthAlone(c, to-d.back, to); last > 0 && !c.hasSamples(floor(to, last)+1) {
			to = floor(to, last)
		}
	}
	from := to - d.back
	for _, c := range within(d.parts, from+1, to) {
		w := last
		if c.Max < to {
			w = d.widthAlone(c, from, to)
		}
		if w > 0 {
			p.From, p.Width = addSource(p.From, Source{c.Min, c.Max, w}), max(p.Width, w)
		}
	}
	if p.Width == 0 {
		p.Width = d.marginWidth(from)
	}
	if p.Width == 0 {
		return p
	}
	p.Maxt = floor(to, p.widthAt(to))
	p.Tail = to - p.Maxt
	first := p.widthAt(from + 1)
	begin := ceil(from, first)
	if begin > from && (begin > p.Maxt || !d.hasSamples(from+1, begin)) {
		from = floor(from, first)
		begin = from
	}
	p.Mint, p.Head = begin+1, begin-from
	if d.span > 0 {
		p.Span = to - from
	}
	return p
}

// marginWidth returns that of the windows which have the margin of a range that begins at from.
// It is 0 if samples have it, or if the range does not begin with a whole window.
func (d *reading) marginWidth(from int64) int64 {
	for _, c := range within(d.parts, from-d.margin+1, from) {
		onlyWindows := d.margin > 0 && !c.hasSamples(from-d.margin+1) && len(c.Widths) > 0
		if onlyWindows && !d.estimated && from%c.Widths[0] == 0 {
			return c.Widths[0]
		}
	}
	return 0
}

// addMargin has a single step read the windows before its range. One that has a head reads samples there.
func (d *reading) addMargin(p *Piece) {
	if d.margin == 0 || p.Width == 0 || p.Head > 0 {
		return
	}
	opens := p.Mint - 1
	p.Mint = floor(opens-d.margin, p.Width) + 1
	for _, c := range within(d.parts, p.Mint, opens) {
		isRead := slices.ContainsFunc(p.From, func(s Source) bool { return s.Min <= c.Max && s.Max >= c.Min })
		if !isRead && !c.hasSamples(p.Mint) && len(c.Widths) > 0 {
			p.From = addSource(p.From, Source{c.Min, c.Max, c.Widths[0]})
		}
	}
}

// widthAlone returns that of the windows which the range (from, to] reads of a part, 0 for
// samples.
func (d *reading) widthAlone(c Coverage, from, to int64) int64 {
	long := func(w int64) bool { return d.span >= windowsMin*w }
	if c.hasSamples(from + 1) {
		if c.Incomplete {
			return 0
		}
		// The ends cost two more selections, which a range within a partition's width does not repay.
		return d.coarsestOf(c, func(w int64) bool {
			return d.span > 0 && from%w == 0 && to%w == 0 || long(w) && d.span > c.Max-c.Min+1
		})
	}
	// A selector of instants knows the time of a window's last sample: its beginning is exact.
	begins := func(w int64) bool { return from+1 < c.Min || from%w == 0 || d.span == 0 }
	ends := func(w int64) bool { return to > c.Max || to%w == 0 || c.hasSamples(floor(to, w)+1) }
	// A sample at the part's first millisecond belongs to a window that ends there.
	covers := func(w int64) bool { return from <= c.Min-w || from%w == 0 || d.span == 0 }
	if w := d.coarsestOf(c, func(w int64) bool { return covers(w) && ends(w) }); w > 0 {
		return w
	}
	if w := d.coarsestOf(c, func(w int64) bool { return begins(w) && ends(w) }); w > 0 || len(c.Widths) == 0 {
		return w
	}
	if w := d.coarsestOf(c, func(w int64) bool { return long(w) && ends(w) }); w > 0 {
		return w
	}
	return c.Widths[0]
}

// coarsestOf returns the greatest width of a part that is allowed and suits, 0 if none does.
func (d *reading) coarsestOf(c Coverage, suits func(width int64) bool) int64 {
	for _, w := range slices.Backward(c.Widths) {
		if d.allows(w) && suits(w) {
			return w
		}
	}
	return 0
}

// hasSamples reports whether all samples in [mint, maxt] are there.
func (d *reading) hasSamples(mint, maxt int64) bool {
	return !slices.ContainsFunc(within(d.parts, mint, maxt), func(c Coverage) bool { return !c.hasSamples(mint) })
}

// reachesEnd reports whether a single step is answered as of its own time.
func (d *reading) reachesEnd(p *Piece) bool {
	return p.Width == 0 || p.Maxt+p.Tail == d.looks(p.Grid.Start)
}

// widthAt returns the width of the window that holds t.
func (p *Piece) widthAt(t int64) int64 {
	for _, s := range p.From {
		if s.Min <= t && t <= s.Max {
			return s.Width
		}
	}
	return p.Width
}
