package exec

import (
	"slices"
	"sort"
)

// An aggregation keeps the state of a group only at steps near its points, in cells:
//
//  1. The first row of a group makes a cell. A group of steady series, or of many series,
//     gets one cell with all steps.
//  2. A row that reaches beyond the group's cells makes further cells. Cells never move or overlap.
//  3. Each cell takes its part of a row. Steps are independent, so a fold treats a cell as a
//     group on a grid of its own.

// cell is a stretch of a group, and its place in the pages of a cellColumn.
type cell struct {
	number             int32
	from, to           int32
	page, at, pageSize int32
}

func (c *cell) steps() int { return int(c.to - c.from) }

func (c *cell) stretch() stretch { return stretch{int(c.from), int(c.to)} }

// cellSink takes rows cell by cell. i is the series of the row.
type cellSink interface {
	// grow makes the state of a new cell, and returns how many points that counts for.
	grow(c *cell, i int, kind shapeKind) (room int)
	// add folds a part of a row into a cell. The part's steps count from the cell's first. A part
	// of a run has a point at each step. Other parts have the kind of their whole row.
	add(c *cell, i int, part *Row, kind shapeKind) error
}

// cells are those of all groups.
type cells struct {
	in   *intake
	sink cellSink
	// overhead says that the cells hold no points of the result.
	overhead bool

	all     []cell
	first   []int32   // by group: its first cell, -1 for none
	several [][]int32 // by group: its cells in order of steps, if there is more than one
	room    int       // steps of all cells
	part    Row       // scratch
}

// cellGrain is the hole that is worth a further cell, and the steps to which such cells are rounded.
const cellGrain = 16

// cellPoints is how many points a cell counts for without its steps.
const cellPoints = 7

// ofGroup returns the numbers of a group's cells, in order of steps.
func (c *cells) ofGroup(group int) []int32 {
	switch {
	case group >= len(c.first) || c.first[group] < 0:
		return nil
	case c.several != nil && c.several[group] != nil:
		return c.several[group]
	}
	return c.first[group : group+1 : group+1]
}

// hull returns the steps from a group's first cell to its last.
func (c *cells) hull(group int) stretch {
	list := c.ofGroup(group)
	if len(list) == 0 {
		return stretch{}
	}
	return stretch{int(c.all[list[0]].from), int(c.all[list[len(list)-1]].to)}
}

// search returns the position in list of the first cell that ends after a step.
func (c *cells) search(list []int32, step int) int {
	return sort.Search(len(list), func(k int) bool { return int(c.all[list[k]].to) > step })
}

// find returns the cell of a group that has a step, nil if none has.
func (c *cells) find(group, step int) *cell {
	list := c.ofGroup(group)
	if k := c.search(list, step); k < len(list) && int(c.all[list[k]].from) <= step {
		return &c.all[list[k]]
	}
	return nil
}

// add gives the row of series i to the cells of a group.
func (c *cells) add(group, i int, row *Row, s shape) error {
	if c.first == nil {
		c.first = slices.Repeat([]int32{-1}, len(c.in.sizes))
		c.all = make([]cell, 0, len(c.in.sizes))
	}
	own := row.stretch()
	if s.kind == shapeRun {
		own = stretch{row.First + s.from, row.First + s.to}
	}
	if number := c.first[group]; number >= 0 && !own.empty() {
		switch to := &c.all[number]; {
		case own.from < int(to.from) || own.to > int(to.to):
		case to.from == 0 && own.steps() == len(row.Floats):
			return c.sink.add(to, i, row, s.kind)
		case row.dense == nil:
			return c.sink.add(to, i, c.cut(row, own, to), s.kind)
		}
	}
	switch {
	case row.dense != nil:
		return c.spreadDense(group, i, row)
	case s.kind == shapeRun || 2*present(row.Floats) >= int64(own.steps()):
		return c.spread(group, i, row, own, s.kind)
	}
	for part := range row.between(cellGrain) {
		if err := c.spread(group, i, row, part, s.kind); err != nil {
			return err
		}
	}
	return nil
}

// spreadDense gives a row in dense form to the cells, and releases it.
func (c *cells) spreadDense(group, i int, row *Row) (err error) {
	for steps := row.dense.steps; len(steps) > 0 && err == nil; {
		n := 1
		for n < len(steps) && steps[n]-steps[n-1] <= cellGrain {
			n++
		}
		err = c.spread(group, i, row, stretch{row.First + int(steps[0]), row.First + int(steps[n-1]) + 1}, shapeMixed)
		steps = steps[n:]
	}
	row.dense.release()
	row.dense = nil
	return err
}

// spread gives the steps s of a row to the cells that have them, and makes the missing cells.
func (c *cells) spread(group, i int, row *Row, s stretch, kind shapeKind) error {
	for k := c.search(c.ofGroup(group), s.from); !s.empty(); k++ {
		list := c.ofGroup(group)
		fresh := k == len(list) || int(c.all[list[k]].from) > s.from
		var to *cell
		if fresh {
			to = c.insert(group, k, c.bounds(list, k, i, s))
		} else {
			to = &c.all[list[k]]
		}
		part := c.cut(row, s.overlap(to.stretch()), to)
		if fresh {
			room, points := c.sink.grow(to, i, kind), 0
			if !c.overhead {
				points = int(present(part.Floats))
			}
			if len(list) > 0 { // the first cell is charged with the group's series
				room += cellPoints
			}
			if err := c.in.holdIn(points, room); err != nil {
				return err
			}
		}
		if err := c.sink.add(to, i, part, kind); err != nil {
			return err
		}
		s.from = int(to.to)
	}
	return nil
}

// cut returns the steps s of a row, counted from the first of a cell.
func (c *cells) cut(row *Row, s stretch, to *cell) *Row {
	c.part = *row
	c.part.narrow(s)
	c.part.First -= int(to.from)
	if row.dense != nil {
		c.part.dense = row.dense.borrow(s.from-row.First, s.to-row.First)
	}
	return &c.part
}

// bounds returns the steps of a new cell at position k of list, for the steps s of series i. The cell
// has room for the rows to come: a few steps for each series, which is less than its labels take.
func (c *cells) bounds(list []int32, k, i int, s stretch) stretch {
	free, others := stretch{0, c.in.steps}, c.in.sizeOf(i)-1
	if k > 0 {
		free.from = int(c.all[list[k-1]].to)
	}
	if k < len(list) {
		free.to = int(c.all[list[k]].from)
	}
	switch {
	case others == 0:
	case len(list) > 0:
		s = stretch{s.from / cellGrain * cellGrain, (s.to + cellGrain - 1) / cellGrain * cellGrain}
	case 2*(s.steps()+2*others) >= c.in.steps:
		s = free
	default:
		s = stretch{s.from - others, s.to + others}
	}
	return s.overlap(free)
}

// insert adds a cell at position k of a group's cells.
func (c *cells) insert(group, k int, s stretch) *cell {
	const pageValues = 4096
	fresh, n := cell{page: -1}, s.steps()
	if len(c.all) > 0 {
		fresh = c.all[len(c.all)-1]
		fresh.at += fresh.to - fresh.from
	}
	if int(fresh.at)+n > int(fresh.pageSize) {
		expected := max(len(c.first)-len(c.all), c.room/n)
		fresh = cell{page: fresh.page + 1, pageSize: int32(n * max(1, min(expected, pageValues/n)))}
	}
	fresh.number = int32(len(c.all))
	fresh.from, fresh.to = int32(s.from), int32(s.to)
	c.all = append(c.all, fresh)
	c.room += n
	if c.first[group] < 0 {
		c.first[group] = fresh.number
	} else {
		if c.several == nil {
			c.several = make([][]int32, len(c.first))
		}
		c.several[group] = slices.Insert(c.ofGroup(group), k, fresh.number)
	}
	return &c.all[fresh.number]
}

// cellColumn has a value for each step of each cell, in pages, so that many
// cells of few steps are no more expensive than few of many.
type cellColumn[T any] struct{ pages [][]T }

// of returns the values of a cell.
func (c *cellColumn[T]) of(at *cell) []T {
	end := int(at.at) + at.steps()
	return c.pages[at.page][at.at:end:end]
}

// lacks reports whether the page of a cell has yet to be made.
func (c *cellColumn[T]) lacks(at *cell) bool {
	for len(c.pages) <= int(at.page) {
		c.pages = append(c.pages, nil)
	}
	return c.pages[at.page] == nil
}

// grow makes room for a cell.
func (c *cellColumn[T]) grow(at *cell) {
	if c.lacks(at) {
		c.pages[at.page] = make([]T, at.pageSize)
	}
}

// growFloats is grow in memory that is given back when the rows have been read.
func (in *intake) growFloats(c *cellColumn[float64], at *cell) {
	if c.lacks(at) {
		c.pages[at.page] = in.memory.take(int(at.pageSize))
		clear(c.pages[at.page])
	}
}

// cellFold is an aggregation that makes one row of each cell.
type cellFold interface {
	cellSink
	// finish is called for each cell when all rows are in. It returns the cell's last step with a
	// point, counted from its first step; -1 if there is none.
	finish(c *cell) (last int, err error)
	// fill sets the floats and histograms of row to those of all steps of the cell.
	fill(c *cell, row *Row)
}

// celled is the groupFold of a cellFold.
type celled struct {
	cells
	fold cellFold
}

func newCelled(in *intake, fold cellFold) *celled { return &celled{cells{in: in, sink: fold}, fold} }

func (c *celled) finish(group int) (last int, err error) {
	last = -1
	for _, number := range c.ofGroup(group) {
		own, err := c.fold.finish(&c.all[number])
		if err != nil {
			return 0, err
		}
		if own >= 0 {
			last = int(c.all[number].from) + own
		}
	}
	return last, nil
}

func (c *celled) fill(w *Worker, group int, row *Row) error {
	list := c.ofGroup(group)
	if len(list) == 1 {
		row.First = int(c.all[list[0]].from)
		c.fold.fill(&c.all[list[0]], row)
	} else {
		all := c.hull(group)
		whole := w.Stretch(all.from, all.to)
		for _, number := range list {
			*row = Row{First: int(c.all[number].from)}
			c.fold.fill(&c.all[number], row)
			whole.put(row)
		}
		*row = whole
	}
	row.trim()
	return nil
}
