package exec

import (
	"math"
	"slices"
	"sort"
)

// quantiles keeps all floats of its groups.
type quantiles struct {
	in      *intake
	groups  []quantileGroup
	room    int64 // the floats for which all groups got room beforehand
	scratch perWorker[quantileScratch]
}

// quantileGroup is the rows of a group, one after the other. A sparse row counts as a row for each run.
type quantileGroup struct {
	values []float64
	stacks []rowStack
	own    stretch // from the first point to the last
}

// rowStack is neighbouring rows with the same steps: all rows of a steady group.
type rowStack struct {
	first, steps int32
	end          int // of its values, which follow those of the stack before
}

type quantileScratch struct {
	values []float64
	alive  sweep
}

func newQuantiles(in *intake) *quantiles { return &quantiles{in: in} }

// roomValues is for how many values a group gets room beforehand, at most.
const roomValues = 64 << 10

// roomAheadMax bounds the floats of room that no charged point pays for. The later rows of a group
// may be much shorter than its first.
const roomAheadMax = 64 * roomValues

func (q *quantiles) add(group, i int, row *Row, s shape) error {
	if group == len(q.groups) {
		room := min(q.in.sizeOf(i)*int(present(row.Floats)), roomValues)
		if q.room > 2*q.in.held.points+roomAheadMax {
			room = 0
		}
		q.room += int64(room)
		q.groups = append(q.groups, quantileGroup{values: make([]float64, 0, room)})
	}
	if s.kind == shapeMixed {
		q.in.ignored()
	}
	g, floats := &q.groups[group], Row{First: row.First, Floats: row.Floats}
	if s.kind == shapeRun {
		g.push(&floats, stretch{row.First + s.from, row.First + s.to})
		return q.in.hold(s.to - s.from)
	}
	floats.trim()
	points, stacks := int(present(floats.Floats)), len(g.stacks)
	if 2*points > len(floats.Floats) {
		g.push(&floats, floats.stretch())
		return q.in.hold(points)
	}
	for run := range floats.between(1) {
		g.push(&floats, run)
	}
	return q.in.holdIn(points, points/2+len(g.stacks)-stacks)
}

// push adds the steps s of a row.
func (g *quantileGroup) push(row *Row, s stretch) {
	g.values = append(g.values, row.Floats[s.from-row.First:s.to-row.First]...)
	if n := len(g.stacks); n == 0 || g.stretchOf(n-1) != s {
		g.stacks = append(g.stacks, rowStack{first: int32(s.from), steps: int32(s.steps())})
		g.own = g.own.hull(s)
	}
	g.stacks[len(g.stacks)-1].end = len(g.values)
}

func (g *quantileGroup) stretchOf(stack int) stretch {
	s := g.stacks[stack]
	return stretch{int(s.first), int(s.first + s.steps)}
}

// appendAt appends the floats that some stacks have at a step.
func (g *quantileGroup) appendAt(dst []float64, stacks []int32, step int) []float64 {
	for _, k := range stacks {
		s := g.stacks[k]
		at, values := step-int(s.first), g.values[:s.end]
		if k > 0 {
			at += g.stacks[k-1].end
		}
		for ; at < len(values); at += int(s.steps) {
			if v := values[at]; !IsAbsent(v) {
				dst = append(dst, v)
			}
		}
	}
	return dst
}

func (q *quantiles) finish(group int) (last int, err error) { return q.groups[group].own.to - 1, nil }

// valuesMax is about how many values are looked at before the end of the query is noticed.
const valuesMax = 1 << 16

func (q *quantiles) fill(w *Worker, group int, row *Row) error {
	g, scratch := &q.groups[group], q.scratch.of(w)
	*row = w.Stretch(g.own.from, g.own.to)
	scratch.alive.reset(len(g.stacks), g.stretchOf)
	values, looked := scratch.values, 0
	for k := range row.Floats {
		step := row.First + k
		values = g.appendAt(values[:0], scratch.alive.advance(step), step)
		if looked += len(values); looked > valuesMax {
			if err := ended(q.in.ctx); err != nil {
				return err
			}
			looked = 0
		}
		if len(values) > 0 {
			row.Floats[k] = quantileOf(q.in.parameter.values[step], values)
		}
	}
	scratch.values = values
	*g = quantileGroup{}
	return nil
}

// quantileOf returns a quantile of values, whose order it changes.
func quantileOf(q float64, values []float64) float64 {
	switch {
	case math.IsNaN(q):
		return math.NaN()
	case q < 0:
		return math.Inf(-1)
	case q > 1:
		return math.Inf(+1)
	}
	rank := q * float64(len(values)-1)
	lower := math.Floor(rank)
	weight := rank - lower
	at := max(0, int(lower))
	if ordered(values) {
		place(values, at)
		if weight > 0 && at+1 < len(values) {
			rest := values[at+1:]
			values[at+1] = slices.Min(rest)
		}
	} else {
		sort.Sort(nanFirst(values))
	}
	if weight == 0 {
		return values[at]
	}
	above := min(len(values)-1, at+1)
	return values[at]*(1-weight) + values[above]*weight
}

// place puts at its place in the order the value that belongs at an index, with
// no larger ones before it and no smaller ones after it.
func place(values []float64, at int) {
	for tries := 0; len(values) > 24 && tries < 64; tries++ {
		// The middle one of three splits the values.
		a, b, c := values[0], values[len(values)/2], values[len(values)-1]
		split := max(min(a, b), min(max(a, b), c))
		i, j := 0, len(values)-1
		for i <= j {
			for values[i] < split {
				i++
			}
			for values[j] > split {
				j--
			}
			if i <= j {
				values[i], values[j] = values[j], values[i]
				i++
				j--
			}
		}
		// values[:j+1] <= split <= values[i:], and what is between is split.
		switch {
		case at <= j:
			values = values[:j+1]
		case at >= i:
			values, at = values[i:], at-i
		default:
			return
		}
	}
	slices.Sort(values)
}

// ordered reports whether values have one order only: no NaN, and not both zeros.
func ordered(values []float64) bool {
	positive, negative := false, false
	for _, v := range values {
		switch {
		case math.IsNaN(v):
			return false
		case v == 0 && math.Signbit(v):
			negative = true
		case v == 0:
			positive = true
		}
	}
	return !(positive && negative)
}

// nanFirst sorts as Prometheus's engine does: with the same algorithm and the same
// order, which has every NaN before every other value and itself, equal values
// come out in the same places.
type nanFirst []float64

func (s nanFirst) Len() int           { return len(s) }
func (s nanFirst) Less(i, j int) bool { return math.IsNaN(s[i]) || s[i] < s[j] }
func (s nanFirst) Swap(i, j int)      { s[i], s[j] = s[j], s[i] }
