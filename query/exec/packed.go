package exec

import (
	"slices"
	"sort"

	"github.com/prometheus/prometheus/model/histogram"
)

// packedRow is a row that is held in memory. A row with points at half of its steps or more
// stays as it is. A sparser row loses its holes. Either way a float takes at most pointBytes.
// The zero value has no point.
type packedRow struct {
	values Row          // with runs, First is 0 and the runs lie one after another
	runs   *[]packedRun // ascending; nil if values is the row itself
}

// packedRun is consecutive steps: the first of them, and its position in the values.
type packedRun struct{ step, at int32 }

// pack copies row to memory that take gives. It also returns what the points count for.
func pack(row *Row, take func(n int) []float64) (p packedRow, points int64) {
	floats, histograms := row.counts()
	n := floats + histograms
	if n == 0 {
		return p, 0
	}
	points = int64(n)
	if floats == len(row.Floats) && row.Histograms == nil {
		p.values = Row{First: row.First, Floats: take(n)}
		copy(p.values.Floats, row.Floats)
		return p, points
	}
	own := *row
	if histograms > 0 {
		points = row.points()
	}
	if n < len(own.Floats) {
		own.trim()
	}
	if 2*n >= len(own.Floats) {
		p.values = Row{First: own.First, Floats: take(len(own.Floats))}
		p.values.put(&own)
		return p, points
	}
	p = packedRow{Row{Floats: take(n)}, new([]packedRun)}
	at := 0
	for s := range own.between(1) {
		part := own
		part.narrow(s)
		part.First = at
		p.values.put(&part)
		*p.runs = append(*p.runs, packedRun{int32(s.from), int32(at)})
		at += s.steps()
	}
	return p, points
}

// append adds a point after all others; h wins over v.
func (p *packedRow) append(step int, v float64, h *histogram.FloatHistogram) {
	r := &p.values
	switch {
	case len(r.Floats) == 0:
		r.First = step
	case p.runs == nil && step == r.End():
	case p.runs == nil:
		p.runs = &[]packedRun{{int32(r.First), 0}, {int32(step), int32(len(r.Floats))}}
		r.First = 0
	case step != p.stretch().to:
		*p.runs = append(*p.runs, packedRun{int32(step), int32(len(r.Floats))})
	}
	r.Floats = append(r.Floats, v)
	if r.Histograms != nil {
		r.Histograms = append(r.Histograms, nil)
	}
	if h != nil {
		r.Set(r.End()-1, v, h)
	}
}

func (p *packedRow) empty() bool { return len(p.values.Floats) == 0 }

// stretch returns the steps from the first point to the last.
func (p *packedRow) stretch() stretch {
	if p.runs == nil {
		return p.values.stretch()
	}
	first, last := (*p.runs)[0], (*p.runs)[len(*p.runs)-1]
	return stretch{int(first.step), int(last.step-last.at) + len(p.values.Floats)}
}

// Has reports whether the row has a point at a step.
func (p *packedRow) Has(step int) bool { return p.values.Has(p.place(step)) }

// Float returns the float at a step, Absent if there is none.
func (p *packedRow) Float(step int) float64 { return p.values.Float(p.place(step)) }

// Histogram returns the histogram at a step, nil if there is none.
func (p *packedRow) Histogram(step int) *histogram.FloatHistogram {
	return p.values.Histogram(p.place(step))
}

// place returns the step of p.values that holds a step of the grid, or one that p.values lacks.
func (p *packedRow) place(step int) int {
	if p.runs == nil {
		return step
	}
	return p.placeInRuns(step)
}

func (p *packedRow) placeInRuns(step int) int {
	k := p.runAt(step)
	places, offset := p.placesOf(k), step-int((*p.runs)[k].step)
	if offset < 0 || offset >= places.steps() {
		return -1
	}
	return places.from + offset
}

// runAt returns the last run that begins at or before a step, or else the first.
func (p *packedRow) runAt(step int) int {
	runs := *p.runs
	return max(0, sort.Search(len(runs), func(k int) bool { return int(runs[k].step) > step })-1)
}

// placesOf returns where the values have run k.
func (p *packedRow) placesOf(k int) stretch {
	runs := *p.runs
	if k+1 == len(runs) {
		return stretch{int(runs[k].at), len(p.values.Floats)}
	}
	return stretch{int(runs[k].at), int(runs[k+1].at)}
}

// run returns run k in the memory of p.
func (p *packedRow) run(k int) Row {
	part := p.values
	part.narrow(p.placesOf(k))
	part.First = int((*p.runs)[k].step)
	return part
}

// parts yields rows that have all points, in order of steps.
func (p *packedRow) parts(yield func(*Row) bool) {
	if p.runs == nil {
		yield(&p.values)
		return
	}
	var part Row
	for k := range *p.runs {
		part = p.run(k)
		if !yield(&part) {
			return
		}
	}
}

// view returns the steps s, which lie within the row's stretch. The result may share the memory of p.
func (p *packedRow) view(w *Worker, s stretch) Row {
	if p.runs == nil {
		row := p.values
		row.narrow(s)
		return row
	}
	row := w.Stretch(s.from, s.to)
	for k := p.runAt(s.from); k < len(*p.runs) && int((*p.runs)[k].step) < s.to; k++ {
		part := p.run(k)
		if shared := part.stretch().overlap(s); !shared.empty() {
			part.narrow(shared)
			row.put(&part)
		}
	}
	return row
}

// spend returns the row for its last use, which may change it.
func (p *packedRow) spend(w *Worker) Row {
	if p.runs == nil {
		return p.values
	}
	return p.view(w, p.stretch())
}

// unpack returns a copy of the row in the worker's memory.
func (p *packedRow) unpack(w *Worker) Row {
	row := p.spend(w)
	if p.runs == nil && !p.empty() {
		row.Floats = append(w.Floats(len(row.Floats))[:0], row.Floats...)
		row.Histograms = slices.Clone(row.Histograms)
	}
	return row
}

// uniteRows returns the points of several rows in the worker's memory. ok is false if two
// of the rows have a point at the same step.
func uniteRows(w *Worker, rows []*packedRow) (united Row, ok bool) {
	var all stretch
	for _, p := range rows {
		all = all.hull(p.stretch())
	}
	united = w.Stretch(all.from, all.to)
	for _, p := range rows {
		for part := range p.parts {
			for k, v := range part.Floats {
				switch step := part.First + k; {
				case !part.Has(step):
				case united.Has(step):
					return united, false
				default:
					united.Set(step, v, part.Histogram(step))
				}
			}
		}
	}
	return united, true
}
