package exec

import (
	"unsafe"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/internal/memory"
)

// denseSums are the sums of a group whose rows are all dense and of one class.
type denseSums struct {
	class   chunks.Class
	extents [2]chunks.Extent // have the buckets of all rows
	widest  int              // the most buckets of a side of one row
	steps   []*denseSum      // nil where there is no point

	memory  *memory.Account
	charged int64 // bytes beside the points, until the sums become objects
}

// denseSum is a compensated sum; value and comp have the same extents.
type denseSum struct{ value, comp chunks.Dense }

// denseGroupMin is how many series a group needs for dense sums, which take more memory than
// objects do.
const denseGroupMin = 3

// addDense adds a row in dense form if the group's sums take it. Otherwise it turns the row
// and the sums into objects, and leaves the row to addSlow.
func (s *sums) addDense(c *cell, i int, row *Row) (ok bool, err error) {
	g, d := &s.cells[c.number], row.dense
	if d != nil && int(g.opener) == i && g.dense == nil && g.histograms == nil && s.in.sizeOf(i) >= denseGroupMin {
		g.dense = &denseSums{class: d.class, steps: make([]*denseSum, c.steps()), memory: s.in.query.Memory}
	}
	if d == nil || g.dense == nil || !g.dense.takes(d) {
		g.leaveDense()
		if d != nil {
			row.leaveDense()
		}
		return false, nil
	}
	flags, held, bytes := s.flags.of(c), int64(0), 0
	for k, step := range d.steps {
		step += int32(row.First)
		point := &d.points[k]
		if g.dense.steps[step] == nil {
			g.dense.steps[step] = new(denseSum)
			bytes += int(unsafe.Sizeof(denseSum{}))
			buckets, spans := point.Filled()
			held += densePoints(&d.class, buckets, spans)
		}
		bytes += 8 * g.dense.steps[step].add(point, &g.dense.extents)
		flags[step] |= sumHistogram
		if s.mean {
			s.counted(c, int(step))
		}
	}
	d.release()
	row.dense = nil
	if bytes == 0 {
		return true, nil
	}
	if err := s.in.hold(int(held)); err != nil {
		return true, err
	}
	// Points count as they do for objects. Gaps and spare counts are charged as memory alone.
	more := max(int64(bytes)-held*pointBytes, 0)
	g.dense.charged += more
	return true, g.dense.memory.Take(more)
}

// takes reports whether a row may be added, and then counts its buckets in. Rows whose buckets
// lie far apart would make sums that are mostly gaps.
func (g *denseSums) takes(d *denseRow) bool {
	const gapsFree = 128
	for k, e := range d.extents {
		g.extents[k] = g.extents[k].With(e)
		g.widest = max(g.widest, e.Len())
	}
	return g.class.Equal(&d.class) && max(g.extents[0].Len(), g.extents[1].Len()) <= gapsFree+2*g.widest
}

// add adds d, whose buckets lie in all. It returns by how many counts the sum has grown.
func (s *denseSum) add(d *chunks.Dense, all *[2]chunks.Extent) (grown int) {
	addTame(&s.value.Count, &s.comp.Count, d.Count)
	addTame(&s.value.Sum, &s.comp.Sum, d.Sum)
	addTame(&s.value.Zero, &s.comp.Zero, d.Zero)
	for k := range d.Sides {
		side, value, comp := &d.Sides[k], &s.value.Sides[k], &s.comp.Sides[k]
		if len(side.Counts) == 0 {
			continue
		}
		if side.First < value.First || side.End() > value.End() {
			before := len(value.Counts)
			widen(value, comp, all[k])
			grown += 2 * (len(value.Counts) - before)
		}
		at := side.First - value.First
		addRun(value.Counts[at:], comp.Counts[at:], side.Counts)
	}
	return grown
}

// widen gives two sides the buckets of e, and some more for the rows to come.
func widen(value, comp *chunks.Side, e chunks.Extent) {
	spare := e.Len() / 4
	n := e.Len() + 2*spare
	counts := make([]float64, 2*n)
	for _, side := range [2]*chunks.Side{value, comp} {
		wider := chunks.Side{First: e.First - spare, Counts: counts[:n]}
		copy(wider.Shared(*side))
		*side, counts = wider, counts[n:]
	}
}

// addTame is addRun for one float.
func addTame(sum, comp *float64, v float64) {
	old := *sum
	t := old + v
	part := t - old
	*comp += (old - (t - part)) + (v - part)
	*sum = t
}

// leaveDense turns dense sums into the objects that Prometheus's additions would have made. No
// count is negative, so a sum has an empty bucket only where all of its rows have.
func (g *sumCell) leaveDense() {
	if g.dense == nil {
		return
	}
	var n, buckets, spans int
	for _, sum := range g.dense.steps {
		if sum != nil {
			b, s := sum.value.Filled()
			n += 2
			buckets += 2 * b
			spans += 2 * s
		}
	}
	maker := newObjects(&g.dense.class, n, buckets, spans)
	g.histograms = make([]histogramSum, len(g.dense.steps))
	for step, sum := range g.dense.steps {
		if sum != nil {
			g.histograms[step] = histogramSum{value: maker.take(&sum.value, &sum.value), comp: maker.take(&sum.comp, &sum.value)}
		}
	}
	g.dense.memory.Give(g.dense.charged)
	g.dense = nil
}
