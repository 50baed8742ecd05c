package exec

import "math"

// counts is count, and group, which asks only whether there are points.
type counts struct {
	in    *intake
	exist bool
	runs  []rowRun // of each cell, what count does not have yet
	count cellColumn[float64]
}

func newCounts(in *intake, exist bool) *counts { return &counts{in: in, exist: exist} }

func (s *counts) grow(c *cell, _ int, _ shapeKind) (room int) {
	s.runs = append(s.runs, rowRun{})
	s.in.growFloats(&s.count, c)
	return (c.steps() + 1) / 2
}

func (s *counts) add(c *cell, _ int, row *Row, kind shapeKind) error {
	run, count := &s.runs[c.number], s.count.of(c)
	if kind == shapeRun {
		if !run.takes(row.stretch()) {
			run.move(count)
			run.takes(row.stretch())
		}
		return nil
	}
	count = count[row.First:]
	for step, v := range row.Floats {
		if !IsAbsent(v) {
			count[step]++
		}
	}
	if kind == shapeMixed {
		for step, h := range row.Histograms {
			if h != nil {
				count[step]++
			}
		}
	}
	return nil
}

func (s *counts) finish(c *cell) (last int, err error) {
	last = -1
	count := s.count.of(c)
	s.runs[c.number].move(count)
	for step, n := range count {
		switch {
		case n == 0:
			count[step] = Absent
			continue
		case s.exist:
			count[step] = 1
		}
		last = step
	}
	return last, nil
}

func (s *counts) fill(c *cell, row *Row) { row.Floats = s.count.of(c) }

// lastPoint returns the last step at which a column has a point, -1 if none has.
func lastPoint(column []float64) int {
	for step := len(column) - 1; step >= 0; step-- {
		if !IsAbsent(column[step]) {
			return step
		}
	}
	return -1
}

// extremes is min and max.
type extremes struct {
	in     *intake
	max    bool
	values cellColumn[float64]
}

func newExtremes(in *intake, largest bool) *extremes { return &extremes{in: in, max: largest} }

func (e *extremes) grow(c *cell, _ int, _ shapeKind) (room int) {
	e.in.growFloats(&e.values, c)
	fillAbsent(e.values.of(c))
	return (c.steps() + 1) / 2
}

func (e *extremes) add(c *cell, _ int, row *Row, kind shapeKind) error {
	if kind == shapeMixed {
		e.in.ignored()
	}
	if e.max {
		keepLargest(e.values.of(c)[row.First:], row.Floats)
	} else {
		keepSmallest(e.values.of(c)[row.First:], row.Floats)
	}
	return nil
}

// keepLargest puts the larger of values and row into values. Any point wins over
// NaN, and so over what is absent.
func keepLargest(values, row []float64) {
	values = values[:len(row)]
	for i, v := range row {
		old := values[i]
		if old >= v { // as most are
			continue
		}
		if old < v || math.IsNaN(old) && !IsAbsent(v) {
			values[i] = v
		}
	}
}

func keepSmallest(values, row []float64) {
	values = values[:len(row)]
	for i, v := range row {
		old := values[i]
		if old <= v {
			continue
		}
		if old > v || math.IsNaN(old) && !IsAbsent(v) {
			values[i] = v
		}
	}
}

func (e *extremes) finish(c *cell) (last int, err error) {
	return lastPoint(e.values.of(c)), nil
}

func (e *extremes) fill(c *cell, row *Row) { row.Floats = e.values.of(c) }

// deviations is stdvar and stddev, after Welford.
type deviations struct {
	in    *intake
	root  bool
	count cellColumn[float64]
	mean  cellColumn[float64]
	value cellColumn[float64] // sum of squared distances from the mean
}

func newDeviations(in *intake, root bool) *deviations { return &deviations{in: in, root: root} }

func (d *deviations) grow(c *cell, _ int, _ shapeKind) (room int) {
	d.in.growFloats(&d.count, c)
	d.in.growFloats(&d.mean, c)
	d.in.growFloats(&d.value, c)
	return 2 * c.steps()
}

func (d *deviations) add(c *cell, _ int, row *Row, kind shapeKind) error {
	if kind == shapeMixed {
		d.in.ignored()
	}
	count, mean, value := d.count.of(c)[row.First:], d.mean.of(c)[row.First:], d.value.of(c)[row.First:]
	for step, v := range row.Floats {
		if IsAbsent(v) {
			continue
		}
		// The first point leaves 0, or NaN if it is not finite.
		count[step]++
		delta := v - mean[step]
		mean[step] += delta / count[step]
		value[step] += delta * (v - mean[step])
	}
	return nil
}

func (d *deviations) finish(c *cell) (last int, err error) {
	count, value := d.count.of(c), d.value.of(c)
	for step, n := range count {
		switch {
		case n == 0:
			value[step] = Absent
		case d.root:
			value[step] = math.Sqrt(value[step] / n)
		default:
			value[step] /= n
		}
	}
	return lastPoint(value), nil
}

func (d *deviations) fill(c *cell, row *Row) { row.Floats = d.value.of(c) }
