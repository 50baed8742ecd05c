package plan

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/internal/metricsql/native"
)

// Resolution says which samples a selector reads, by the widths of the windows.
type Resolution string

// Raw is the samples as they were written.
const Raw Resolution = "raw"

// answerable are the functions of range vectors that windows answer as well as
// samples do.
var answerable = map[string]bool{
	"absent_over_time": true, "avg_over_time": true, "count_over_time": true, "delta": true, "first_over_time": true,
	"increase": true, "last_over_time": true, "max_over_time": true, "min_over_time": true, "present_over_time": true,
	"rate": true, "sum_over_time": true, "timestamp": true, "ts_of_first_over_time": true, "ts_of_last_over_time": true,
}

// resolution chooses the samples that selectors read: of each partition the
// coarsest windows that answer what is asked. It warns of every answer that is not
// that of the samples.
func resolution(t *Tree) []string {
	r := &resolver{tree: t, warned: map[string][]Source{}}
	r.samplesOnly = t.Root.Unwrap().Kind == KindSubquery
	r.visit(t.Root, nil)
	t.Infos, t.Warnings = r.infos(), r.warnings()
	return slices.Concat(t.Infos, t.Warnings)
}

// resolver walks a tree.
type resolver struct {
	tree   *Tree
	read   []Source            // of all selectors, with those that are read raw
	warned map[string][]Source // the parts that each warning names
	// samplesOnly is set in a result that is a range vector, and in info, which compares the times of samples.
	samplesOnly bool
}

// visit resolves the selectors below n. function is the one that a range vector, or
// a selector whose timestamps are asked for, is an argument of.
func (r *resolver) visit(n *Node, function *parser.Call) {
	if n.Kind == KindCall && n.Selector != nil && !r.samplesOnly {
		r.samplesOnly = true
		defer func() { r.samplesOnly = false }()
	}
	if n.Selector != nil {
		r.resolve(n, function)
	}
	for _, child := range n.Children {
		var inner *parser.Call
		switch e := n.Expr.(type) {
		case *parser.ParenExpr, *parser.StepInvariantExpr:
			inner = function
		case *parser.Call:
			if child.Expr.Type() == parser.ValueTypeMatrix || OfTimestamps(e) != nil {
				inner = e
			}
		}
		r.visit(child, inner)
	}
}

// reading is a selector that is resolved.
type reading struct {
	node     *Node
	what     string // the function or the selector, for people
	able     bool   // windows answer it
	span     int64
	back     int64 // what a step looks at
	start    int64 // the time at which step 0 looks
	step     int64
	coarsest Coarsest
	parts    []Coverage // ascending; what lies between is raw

	margin    int64 // how far before its range MetricsQL's window function looks for a sample
	far       int64 // the part of margin beyond the lookback, which only a series with a pause needs
	usual     int64 // the part of margin that the executor reads of every series
	ahead     int64 // how far after its range it looks
	estimated bool  // windows only approximate it, so it reads them where samples are gone

	keepsEstimates bool // see Options.KeepEstimates
}

func (r *resolver) resolve(n *Node, function *parser.Call) {
	s := n.Selector
	s.Resolution = Raw
	all := r.tree.options.Coverage
	parts := within(all, s.Mint, s.Maxt)
	if of := r.tree.options.CoverageOf; of != nil && slices.ContainsFunc(parts, func(c Coverage) bool { return !c.Raw }) {
		all = of(s.Vector.LabelMatchers)
		parts = within(all, s.Mint, s.Maxt)
	}
	if !slices.ContainsFunc(parts, func(c Coverage) bool { return !c.Raw || len(c.Widths) > 0 }) || n.Grid.Count() == 0 {
		r.note(parts, nil)
		return
	}
	d := r.reading(n, function, all)
	for _, c := range within(parts, s.Mint+d.far, s.Maxt-d.ahead) {
		switch {
		case c.hasSamples(s.Mint + d.far):
		case !d.able || len(c.Widths) == 0:
			r.lack(d.what+" cannot be computed in full", c)
		case c.Incomplete:
			r.lack(d.what+" is computed from windows that lack some series or samples", c)
		}
	}
	if d.able {
		s.Pieces = r.pieces(d)
		s.Resolution = resolutionOf(s.Pieces)
	}
	r.note(parts, s.Pieces)
}

// pieces divides the steps of a selector, and warns of those that are approximate. It
// returns nil if all read samples.
func (r *resolver) pieces(d *reading) (pieces []Piece) {
	steps := d.node.Grid.Count()
	var last Piece
	alone := steps == 1
	if alone {
		last = d.alone(0)
	} else {
		pieces = d.runs(steps)
		// The last step of a graph includes the newest sample.
		if p := &pieces[len(pieces)-1]; p.Width > 0 && !d.aligned(p.Width) && !r.tree.options.Partial {
			last = d.alone(steps - 1)
			alone = d.reachesEnd(&last)
		}
		if alone {
			pieces, r.tree.LastApart = d.runs(steps-1), true
		}
	}
	for i := range pieces {
		r.judgeRun(d, &pieces[i])
	}
	if alone {
		r.judgeStep(d, &last)
		d.addMargin(&last)
		pieces = append(pieces, last)
	}
	for i := range pieces {
		d.addSamplesFrom(&pieces[i])
	}
	if !slices.ContainsFunc(pieces, func(p Piece) bool { return p.Width > 0 }) {
		return nil
	}
	return pieces
}

// judgeRun warns where a run of steps is not answered as from samples.
func (r *resolver) judgeRun(d *reading, p *Piece) {
	mint, maxt := p.Mint+d.far, d.looks(p.Grid.Last())
	for _, from := range p.From {
		width := widthText(from.Width)
		for _, c := range within(d.parts, max(from.Min, mint), min(from.Max, maxt)) {
			switch {
			case !d.allows(from.Width):
				r.lack(d.tooWide(from.Width), c)
			case !d.divides(from.Width):
				r.lack(fmt.Sprintf("%s is computed from windows of %s, which do not divide its step, range and offset", d.what, width), c)
			case !d.aligned(from.Width):
				r.lack(fmt.Sprintf("%s is approximate, as its steps fall between the ends of windows of %s", d.what, width), c)
			}
		}
	}
}

// judgeStep warns where a single step is not answered as from samples.
func (r *resolver) judgeStep(d *reading, p *Piece) {
	if p.Width == 0 {
		return
	}
	for _, from := range p.From {
		for _, c := range within(d.parts, from.Min, from.Max) {
			if !d.allows(from.Width) {
				r.lack(d.tooWide(from.Width), c)
			}
		}
	}
	inside := func(how string, t int64) {
		text := fmt.Sprintf("%s is approximate, as it %s inside a window of %s", d.what, how, widthText(p.widthAt(t)))
		for _, c := range within(d.parts, t, ceil(t, p.widthAt(t))) {
			if !c.Raw {
				r.lack(text, c)
				return
			}
		}
	}
	switch {
	case !d.reachesEnd(p):
		inside("ends", p.Maxt)
	case p.Span != d.span:
		inside("begins", p.Mint)
	}
}

// resolutionOf names the widths that pieces read.
func resolutionOf(pieces []Piece) Resolution {
	var widths []int64
	for _, p := range pieces {
		for _, from := range p.From {
			widths = append(widths, from.Width)
		}
		if len(p.From) == 0 {
			widths = append(widths, p.Width)
		}
		if p.Head > 0 || p.Tail > 0 {
			widths = append(widths, 0)
		}
	}
	if len(widths) == 0 {
		return Raw
	}
	slices.SortFunc(widths, func(a, b int64) int { return cmp.Compare(b, a) })
	var texts []string
	for _, w := range slices.Compact(widths) {
		texts = append(texts, widthText(w))
	}
	return Resolution(strings.Join(texts, "+"))
}

// reading returns what there is to know about a selector.
func (r *resolver) reading(n *Node, call *parser.Call, parts []Coverage) *reading {
	var function string
	var dialect *native.Window
	if call != nil {
		function, dialect = native.Name(call), native.WindowOf(call)
	}
	o, vs := &r.tree.options, n.Selector.Vector
	d := &reading{
		node: n, what: function, parts: parts, coarsest: o.Coarsest, back: o.Lookback,
		start: n.Grid.Start - vs.OriginalOffset.Milliseconds(), step: n.Grid.Step,
	}
	if vs.Timestamp != nil {
		d.start = *vs.Timestamp - vs.OriginalOffset.Milliseconds()
	}
	if m, ok := n.Expr.(*parser.MatrixSelector); ok {
		d.span = m.Range.Milliseconds()
		d.back = d.span
	}
	if dialect != nil {
		d.start -= dialect.Ahead
		d.span, d.back, d.margin = dialect.Width, dialect.Width, dialect.Before
		d.far, d.ahead = max(d.margin-o.Lookback, 0), dialect.Ahead
		d.usual, d.keepsEstimates = dialect.UsualBefore(), o.KeepEstimates
		if d.keepsEstimates { // Windows serve every step whose margin reaches them.
			d.far = 0
		}
		d.estimated = dialect.Form == native.LastSlope || dialect.Form == native.Area
	}
	if d.what == "" {
		d.what = vs.String()
	}
	counter := function == "rate" || function == "increase" || function == "irate"
	isAnswerable := answerable[function] || dialect != nil && dialect.Form != native.Count && dialect.Form != native.LastChange
	d.able = n.Executor == Columnar && !r.samplesOnly && (isAnswerable || function == "" && d.span == 0) &&
		!vs.Anchored && !vs.Smoothed && !(counter && o.StartTimestamps) &&
		!(vs.Timestamp != nil && (n.Grid.Count() > 1 || function == "timestamp"))
	return d
}

// within returns the parts that overlap [mint, maxt].
func within(parts []Coverage, mint, maxt int64) []Coverage {
	from := sort.Search(len(parts), func(i int) bool { return parts[i].Max >= mint })
	to := from + sort.Search(len(parts)-from, func(i int) bool { return parts[from+i].Min > maxt })
	return parts[from:to]
}

// lack notes that a part has not what is needed.
func (r *resolver) lack(text string, c Coverage) {
	r.warned[text] = addSource(r.warned[text], Source{c.Min, c.Max, 0})
}

// note notes what is read of parts.
func (r *resolver) note(parts []Coverage, pieces []Piece) {
	for _, c := range parts {
		width := int64(0)
		for _, p := range pieces {
			for _, s := range p.From {
				if s.Min <= c.Min && s.Max >= c.Max {
					width = s.Width
				}
			}
		}
		if width > 0 || c.Raw {
			r.read = addSource(r.read, Source{c.Min, c.Max, width})
		}
	}
}

// infos tells what was read, if it is not samples alone.
func (r *resolver) infos() (texts []string) {
	var widths []int64
	for _, s := range r.read {
		widths = append(widths, s.Width)
	}
	slices.Sort(widths)
	widths = slices.Compact(widths)
	if len(widths) == 0 || len(widths) == 1 && widths[0] == 0 {
		return nil
	}
	for _, w := range slices.Backward(widths) {
		texts = append(texts, fmt.Sprintf("resolution %s for %s", widthText(w), spans(r.read, w)))
	}
	return texts
}

// warnings tells what could not be read, and what is approximate.
func (r *resolver) warnings() (texts []string) {
	for text, parts := range r.warned {
		texts = append(texts, text+": samples are gone for "+spans(parts, -1))
	}
	slices.Sort(texts)
	return texts
}
