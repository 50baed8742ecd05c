package exec

import "math"

// Prometheus adds floats with compensation, in the order of the series. Partial sums of shards add
// them in another order, which often changes the last bit. So they carry bounds, by which the
// coordinator proves that no order changes the result; see proved.

// The columns of a partial sum, each with a value for every step.
const (
	columnSum   = iota
	columnComp  // what rounding took from the sum
	columnTotal // at least the sum of the magnitudes, but for rounding; -0 at a step without a point
	columnLeast // at most the least magnitude above 0; +Inf if there is none
	sumColumns
)

const mantissaMask = 1<<52 - 1

// partialSums is an evaluator's fold for sum. It takes tame floats only.
type partialSums struct {
	in      *intake
	groups  int
	columns [sumColumns]groupColumns[float64]
	flags   []sumFlags // scratch of addGaps
}

// of returns the columns of a group, which it adds if it is new.
func (s *partialSums) of(group int) (c [sumColumns][]float64, err error) {
	fresh := group == s.groups
	for k := range c {
		if fresh {
			s.in.growFloats(&s.columns[k], group)
		}
		c[k] = s.columns[k].of(group)
	}
	if !fresh {
		return c, nil
	}
	s.groups++
	for step := range s.in.steps {
		c[columnTotal][step] = math.Copysign(0, -1)
		c[columnLeast][step] = math.Inf(1)
	}
	// The bounds take memory, but count as no samples: a query within one node's limit stays within it.
	if err := s.in.query.Memory.Take(int64(s.in.steps) * pointBytes); err != nil {
		return c, err
	}
	return c, s.in.hold(s.in.steps)
}

func (s *partialSums) add(group, _ int, row *Row, sh shape) error {
	if sh.kind > shapeGaps {
		return errNeedsRows
	}
	c, err := s.of(group)
	if err != nil {
		return err
	}
	if sh.kind == shapeRun {
		addRun(c[columnSum][sh.from:sh.to], c[columnComp][sh.from:sh.to], row.Floats[sh.from:sh.to])
	} else {
		if s.flags == nil {
			s.flags = make([]sumFlags, s.in.steps)
		}
		addGaps(c[columnSum], c[columnComp], s.flags, row.Floats)
	}
	addBounds(c[columnTotal], c[columnLeast], row.Floats)
	return nil
}

// addBounds lowers least, and adds to total by how much the magnitudes exceed the values; finish adds their sum.
// Most values change neither. Compared as integers they lie above least, as Absent does, and negative ones below.
func addBounds(total, least, row []float64) {
	total, least = total[:len(row)], least[:len(row)]
	for i := range row {
		if int64(math.Float64bits(row[i])) >= int64(math.Float64bits(least[i])) {
			continue
		}
		size := math.Abs(row[i])
		total[i] += size - row[i] // at least +0
		if size < least[i] && size != 0 {
			least[i] = size
		}
	}
}

// finish widens the bounds to powers of two. These repeat from step to step, and so take almost no bytes.
func (s *partialSums) finish(group int) (last int, err error) {
	c, err := s.of(group)
	for step := range s.in.steps {
		total, least := &c[columnTotal][step], &c[columnLeast][step]
		if !math.Signbit(*total) {
			*total += c[columnSum][step]
		}
		*total = math.Float64frombits((math.Float64bits(*total) + mantissaMask) &^ mantissaMask)
		*least = math.Float64frombits(math.Float64bits(*least) &^ mantissaMask)
	}
	return s.in.steps - 1, err
}

func (s *partialSums) fill(w *Worker, group int, row *Row) error {
	row.Floats = w.Floats(sumColumns * s.in.steps)[:0]
	for k := range s.columns {
		row.Floats = append(row.Floats, s.columns[k].of(group)...)
	}
	return nil
}

// mergedSums is the coordinator's fold for sum. It adds each partial sum and its compensation as two further terms.
type mergedSums struct {
	partialSums
	terms []float64 // of each group: its series, and two for each evaluator
}

func (s *mergedSums) add(group, _ int, row *Row, _ shape) error {
	c, err := s.of(group)
	if err != nil {
		return err
	}
	if group == len(s.terms) {
		s.terms = append(s.terms, 0)
	}
	steps := s.in.steps
	s.terms[group] += row.Floats[sumColumns*steps] + 2
	addRun(c[columnSum], c[columnComp], row.Floats[columnSum*steps:][:steps])
	addRun(c[columnSum], c[columnComp], row.Floats[columnComp*steps:][:steps])
	for step := range steps {
		c[columnTotal][step] += row.Floats[columnTotal*steps+step]
		c[columnLeast][step] = min(c[columnLeast][step], row.Floats[columnLeast*steps+step])
	}
	return nil
}

func (s *mergedSums) finish(group int) (last int, err error) {
	c, err := s.of(group)
	last = -1
	for step, total := range c[columnTotal] {
		sum, comp := &c[columnSum][step], c[columnComp][step]
		switch {
		case math.Signbit(total):
			*sum = Absent
		case !proved(*sum, comp, s.terms[group], total, c[columnLeast][step]):
			return 0, errNeedsRows
		default:
			*sum += comp
			last = step
		}
	}
	return last, err
}

func (s *mergedSums) fill(_ *Worker, group int, row *Row) error {
	row.Floats = s.columns[columnSum].of(group)
	return nil
}

// proved reports whether sum+comp rounds to the float that a compensated sum gives in every order. There are n
// terms. Their magnitudes add up to at most total, and those above 0 are at least least, a power of two.
//
// Each addition loses at most 2^-53 total, and the compensation adds these losses up.
//
//  1. All losses are multiples of 2^-52 least. If n 2^-53 total <= least, their sums have at most
//     53 bits. Then the compensation is exact, and every order rounds the exact sum once.
//  2. Otherwise the k-th addition to the compensation errs by at most k 2^-106 total. Two orders
//     differ by less than margin before the last rounding. The result is sure if no float's border lies that near.
func proved(sum, comp, n, total, least float64) bool {
	if n*total <= 0x1p53*least {
		return true
	}
	margin := 4 * n * n * 0x1p-106 * total
	return total >= 1/tame && sum+(comp+margin) == sum+(comp-margin)
}
