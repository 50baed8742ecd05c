package exec

import (
	"context"
	"math"
	"slices"

	"github.com/prometheus/prometheus/promql/parser"
)

// topK is topk and bottomk: a heap for each step of each group. A group that has at most k
// series needs no heaps over time, because all of its floats win.
type topK struct {
	intake
	ranking ranking
	limits  []int64
	heaps   topHeaps
	// bounds are the values that are needed to get into the heaps: a point that is
	// not beyond them stays out. NaN where it must be looked at.
	bounds cellColumn[float64]
	result chosen
}

// topHeaps are the heaps of all groups.
type topHeaps struct {
	cells cells
	steps cellColumn[[]ranked]
	spare []ranked // room for the heaps of the next cells
}

func newTopK(in intake) *topK {
	return &topK{intake: in, ranking: ranking(in.expr.Op == parser.BOTTOMK)}
}

func (t *topK) Grid() Grid { return t.grid }

func (t *topK) Series(ctx context.Context) ([]Series, error) {
	if err := t.open(ctx); err != nil {
		return nil, err
	}
	var failed error
	if t.limits, failed = t.parameter.counts(); t.limits == nil {
		if err := t.discard(ctx); err != nil {
			return nil, err
		}
		return nil, failed
	}
	t.heaps.cells = cells{in: &t.intake, sink: t}
	least := slices.Min(t.limits)
	err := t.run(ctx, func(group, i int, row *Row, s shape) error {
		if !t.grid.Instant() && int64(t.sizeOf(i)) <= least {
			return t.keepWhole(i, row, s)
		}
		return t.heaps.cells.add(group, i, row, s)
	})
	if err != nil {
		return nil, err
	}
	if t.grid.Instant() {
		t.ordered()
	} else {
		t.bySeries()
	}
	out := make([]Series, len(t.result.series))
	for i, series := range t.result.series {
		out[i] = t.input[series]
	}
	t.heaps, t.input = topHeaps{}, nil
	return out, nil
}

func (t *topK) Run(ctx context.Context, each Each, sink Sink) error {
	defer t.release()
	return t.query.runHeld(ctx, rowsOf{len(t.result.series), t.steps, t.result.fill}, each, sink)
}

// keepWhole keeps all floats of series i.
func (t *topK) keepWhole(i int, row *Row, s shape) error {
	if s.kind == shapeMixed {
		t.ignored()
	}
	if t.result.whole == nil {
		t.result.whole = make([]packedRow, len(t.input))
	}
	kept, points := pack(&Row{First: row.First, Floats: row.Floats}, t.memory.take)
	t.result.whole[i] = kept
	return t.hold(int(points))
}

// roomMax is how much room a heap gets beforehand.
const roomMax = 16

// grow makes the heaps of a new cell. They have their places and room at all of its steps.
func (t *topK) grow(c *cell, i int, _ shapeKind) int {
	t.growFloats(&t.bounds, c)
	t.heaps.steps.grow(c)
	bounds, most, room := t.bounds.of(c), min(int64(t.sizeOf(i)), roomMax), int64(0)
	limits := t.limits[c.from:c.to]
	for step, k := range limits {
		bounds[step] = math.NaN()
		if k < 1 {
			bounds[step] = math.Inf(1)
			if t.ranking {
				bounds[step] = math.Inf(-1)
			}
		}
		room += max(0, min(k, most))
	}
	together := max(1, min(len(t.sizes)-int(c.number), 64/c.steps())) // cells that share an allocation
	arena, heaps := cutFrom(&t.heaps.spare, int(room), together), t.heaps.steps.of(c)
	for step, k := range limits {
		k = max(0, min(k, most))
		heaps[step], arena = arena[:0:k], arena[k:]
	}
	return 2*c.steps() + int(room)
}

// cutFrom takes n elements from spare. If that has too few, it gets so many times as many.
func cutFrom[T any](spare *[]T, n, times int) []T {
	if len(*spare) < n {
		*spare = make([]T, n*times)
	}
	taken := (*spare)[:n:n]
	*spare = (*spare)[n:]
	return taken
}

func (t *topK) add(c *cell, i int, row *Row, kind shapeKind) error {
	if kind == shapeMixed && !t.noted {
		for k, h := range row.Histograms {
			if h != nil && t.limits[int(c.from)+row.First+k] >= 1 {
				t.ignored()
				break
			}
		}
	}
	bounds, more := t.bounds.of(c)[row.First:row.End()], 0
	if t.ranking {
		for k, v := range row.Floats {
			if !(v >= bounds[k]) && t.offer(c, i, row.First+k, v) {
				more++
			}
		}
	} else {
		for k, v := range row.Floats {
			if !(v <= bounds[k]) && t.offer(c, i, row.First+k, v) {
				more++
			}
		}
	}
	if more == 0 {
		return nil
	}
	return t.hold(more)
}

// offer gives a point to a heap, and reports whether that has outgrown its room.
func (t *topK) offer(c *cell, i, step int, v float64) bool {
	k := t.limits[int(c.from)+step]
	if IsAbsent(v) || k < 1 {
		return false
	}
	heap := &t.heaps.steps.of(c)[step]
	point := ranked{v, int32(i)}
	more := false
	switch {
	case int64(len(*heap)) < k:
		more = len(*heap) >= roomMax
		*heap = t.ranking.push(*heap, point)
	case t.ranking.beats((*heap)[0].value, v):
		t.ranking.replace(*heap, point)
	default:
		return false
	}
	if int64(len(*heap)) == k {
		t.bounds.of(c)[step] = (*heap)[0].value
	}
	return more
}

// ordered makes the result of an instant: group after group, best first.
func (t *topK) ordered() {
	for k := range t.heaps.cells.all {
		heaps := t.heaps.steps.of(&t.heaps.cells.all[k])
		t.ranking.sort(heaps[0])
		for _, p := range heaps[0] {
			t.result.append(p, nil)
		}
	}
}

// bySeries makes the result in order of series.
func (t *topK) bySeries() {
	rows := make([]int32, len(t.input))
	for _, heaps := range t.heaps.steps.pages {
		for _, heap := range heaps {
			for _, p := range heap {
				rows[p.series]++
			}
		}
	}
	// next is where the next point of a row goes.
	var next []int
	points := 0
	for series, n := range rows {
		if n > 0 || t.result.isWhole(series) {
			rows[series] = int32(len(next))
			t.result.series, next = append(t.result.series, int32(series)), append(next, points)
			points += int(n)
		}
	}
	t.result.points = make([]chosenPoint, points)
	for group := range t.first {
		for _, number := range t.heaps.cells.ofGroup(group) {
			c := &t.heaps.cells.all[number]
			for step, heap := range t.heaps.steps.of(c) {
				for _, p := range heap {
					at := &next[rows[p.series]]
					t.result.points[*at] = chosenPoint{step: c.from + int32(step), value: p.value}
					*at++
				}
			}
		}
	}
	t.result.ends = next
}
