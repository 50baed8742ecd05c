package changes

import (
	"math"
	"slices"
)

const (
	// zMin is how many standard errors make a change. A search makes about 100,000 comparisons, and noise has long tails.
	zMin = 6.0
	// zMax is where more certainty stops adding to a rank.
	zMax = 60.0
	// fitMin is the fewest points that make a baseline.
	fitMin = 5
)

// change is how a line differs in the range from what its baseline predicts.
type change struct {
	kind     Kind
	z        float64 // the difference in standard errors, never negative
	delta    float64 // the mean difference
	expected float64
	noise    float64 // the standard error of delta; 0 if the line has no baseline
	// jumpNoise is how far the baseline leaves its course within a few steps. abrupt means that z is measured by it.
	jumpNoise float64
	abrupt    bool
}

func (c change) significant() bool { return c.z >= zMin }

func (c change) presence() bool { return c.kind == Appeared || c.kind == Vanished }

// relative is the change as a part of the larger of both values, at most 1.
func (c change) relative() float64 {
	if c.presence() {
		return 1
	}
	if c.delta == 0 {
		return 0
	}
	return min(1, math.Abs(c.delta)/max(math.Abs(c.expected), math.Abs(c.expected+c.delta)))
}

// exceeds reports whether a change is at least a part of its value. In a line that is nearly constant, such as
// an availability, every certain change counts.
func (c change) exceeds(part float64) bool {
	return c.relative() >= part || c.significant() && c.noise <= 0.002*math.Abs(c.expected)
}

// magnitude tells large changes apart, which strength does not. It grows from 0.7 to 1 at a factor of 20.
func (c change) magnitude() float64 {
	if c.presence() {
		return 0.8
	}
	return 0.7 + 0.1*min(-math.Log(1-c.relative()), 3)
}

// strength is between 0 and 1, and high for a change that is both certain and large.
func (c change) strength() float64 {
	return math.Log1p(min(c.z, zMax)) / math.Log1p(zMax) * math.Sqrt(c.relative())
}

// line is a group of rows added up.
type line struct {
	values []float64 // NaN where there is none
	weight []float64 // the denominators of values; 1 for a sum
	seen   []bool    // whether a series exists
	// floor is the least noise, for a line that is mostly zero.
	floor float64
	// eventSeconds turns value times weight into a number of events; 0 if the line counts none.
	eventSeconds float64
}

// periods divides the points of a line. Those in [first, fitEnd) predict those from start on. The points between
// are left out, because a fault begins a little before somebody notices it.
type periods struct{ first, fitEnd, start int }

func newPeriods(first, start int) periods {
	first = min(first, start)
	if start-first < fitMin {
		return periods{first, first, start}
	}
	return periods{first, start - (start-first)/8, start}
}

// measure compares the range with the baseline.
func (p periods) measure(l *line) change {
	if kind := p.presence(l.seen); kind != Steady {
		return change{kind: kind, z: zMax / 2}
	}
	base, during := l.values[:p.fitEnd], l.values[p.start:]
	f, ok := fitLine(base)
	if !ok {
		return change{kind: Steady}
	}
	if mostlyZero(base) {
		f.sigma = max(f.sigma, l.floor)
	}
	var room [rangeSteps * 2]float64
	off := f.deviations(room[:0], during, p.start)
	if len(off) == 0 {
		return change{kind: Steady}
	}
	c := change{kind: Steady, delta: mean(off)}
	c.expected = mean(during) - c.delta
	// A constant has no noise, but not every step of it is a change.
	least := max(1e-3*math.Abs(c.expected), 1e-3*math.Abs(c.delta), math.SmallestNonzeroFloat64)
	c.noise = max(f.standardError(len(off)), least)
	c.z = math.Abs(dampedMean(off)) / c.noise
	c.z = max(c.z, burst(off, c.delta)/max(f.standardError(1), least))
	if calm, ok := f.withoutOutliers(base); ok {
		// An earlier incident must not hide this one. Bursts that recur do not move the median.
		off = calm.deviations(room[:0], during, p.start)
		slices.Sort(off)
		median := min(math.Abs(off[len(off)/3]), math.Abs(off[len(off)*2/3]))
		noise := max(calm.standardError(1), l.floor, least)
		if off[len(off)/3]*off[len(off)*2/3] > 0 && median/noise > max(c.z, zMin) {
			c = change{z: median / noise, delta: mean(off), expected: mean(during) - mean(off), noise: noise}
		}
	}
	p.tryJump(&c, l, least)
	p.boundByEvents(&c, l)
	switch {
	case !finite(c.z) || c.delta == 0:
		return change{kind: Steady, expected: c.expected, noise: c.noise, jumpNoise: c.jumpNoise}
	case c.delta > 0:
		c.kind = Rose
	default:
		c.kind = Fell
	}
	return c
}

// tryJump looks for a sudden step, if c is not certain. Over many hours a daily cycle bends so far that no prediction
// holds, but it never jumps.
func (p periods) tryJump(c *change, l *line, least float64) {
	const side, lag = 3, 4 // points that must agree on each side, and the distance of their middles
	var squares, n float64
	for i := 2 * lag; i < p.fitEnd; i++ {
		if turn := l.values[i] - 2*l.values[i-lag] + l.values[i-2*lag]; finite(turn) {
			squares += turn * turn / 2
			n++
		}
	}
	if n < 3*fitMin {
		return
	}
	c.jumpNoise = max(math.Sqrt(squares/n), l.floor, least)
	for i := p.fitEnd; i+side <= len(l.values) && !c.significant(); i++ {
		before, after := l.values[i-lag:i-lag+side], l.values[i:i+side]
		if math.Abs(after[0]-before[side-1]) < zMin*c.jumpNoise {
			continue
		}
		drift := l.values[i-lag] - l.values[i-2*lag] // A slope that goes on is no jump.
		gap := max(slices.Min(after)-slices.Max(before)-max(drift, 0), slices.Min(before)-slices.Max(after)+min(drift, 0))
		if math.Abs(mean(after)-l.values[i-2*lag]) < gap/2 {
			continue // A spike has ended.
		}
		if z := gap / c.jumpNoise; z >= zMin && i+side > p.start {
			level := mean(before)
			*c = change{z: z, delta: mean(after) - level, expected: level, noise: c.jumpNoise, jumpNoise: c.jumpNoise, abrupt: true}
		}
	}
}

// presence tells whether series began to exist, or were there throughout and then missing for a third of the range.
func (p periods) presence(seen []bool) Kind {
	before, during := countTrue(seen[:p.fitEnd]), countTrue(seen[p.start:])
	steps := len(seen) - p.start
	switch {
	case before == 0 && during >= 2:
		return Appeared
	case before >= fitMin && steps-during >= max(2, steps/3) && 10*before >= 9*(p.fitEnd-slices.Index(seen, true)):
		return Vanished
	}
	return Steady
}

// boundByEvents lowers the certainty of a change that a few random events can make. The root of a count has a
// standard error of a half.
func (p periods) boundByEvents(c *change, l *line) {
	if l.eventSeconds == 0 {
		return
	}
	var exposure float64
	for i := p.start; i < len(l.values); i++ {
		if finite(l.values[i]) {
			exposure += l.weight[i] * l.eventSeconds
		}
	}
	root := func(value float64) float64 { return math.Sqrt(max(value*exposure, 0) + 0.4) }
	c.z = min(c.z, 2*math.Abs(root(c.expected+c.delta)-root(c.expected)))
	c.noise = max(c.noise, root(c.expected)/exposure)
}

// fit describes a baseline.
type fit struct {
	intercept, slope float64
	level            float64 // of the last quarter
	sigma            float64 // of the points around the line
	memory           float64 // the correlation of neighbouring points, from 0 to 1
	points           int
}

func fitLine(values []float64) (f fit, ok bool) {
	var sumX, sumY, xx, xy float64
	for i, v := range values {
		if finite(v) {
			f.points++
			sumX += float64(i)
			sumY += v
		}
	}
	if f.points < fitMin {
		return f, false
	}
	n := float64(f.points)
	meanX, meanY := sumX/n, sumY/n
	for i, v := range values {
		if finite(v) {
			xx += (float64(i) - meanX) * (float64(i) - meanX)
			xy += (float64(i) - meanX) * (v - meanY)
		}
	}
	f.slope = xy / xx
	f.intercept = meanY - f.slope*meanX
	var squares, steps, previous float64
	index, last := 0, max(3, f.points/4)
	for i, v := range values {
		if !finite(v) {
			continue
		}
		residual := v - f.at(i)
		squares += residual * residual
		if index > 0 {
			steps += (residual - previous) * (residual - previous)
		}
		if index >= f.points-last {
			f.level += v / float64(last)
		}
		previous = residual
		index++
	}
	f.sigma = math.Sqrt(squares / (n - 2))
	if squares > 0 {
		f.memory = max(0, 1-steps/(2*squares))
	}
	return f, true
}

func (f fit) at(i int) float64 { return f.intercept + f.slope*float64(i) }

// deviations appends how far each point lies outside the span between the last level and the trend.
// So a trend may go on or stop, and neither is a change.
func (f fit) deviations(dst, values []float64, first int) []float64 {
	for i, v := range values {
		if finite(v) {
			trend := f.at(first + i)
			off := v - min(max(v, min(trend, f.level)), max(trend, f.level))
			if math.Abs(off) <= 1e-9*math.Abs(v) { // rounding
				off = 0
			}
			dst = append(dst, off)
		}
	}
	return dst
}

// standardError is that of the mean deviation of n points. A line that wanders or bends strays further from a
// prediction than its points scatter, and a short baseline tells little about either.
func (f fit) standardError(n int) float64 {
	return f.sigma * (math.Sqrt(1/float64(n)+0.1) + 2*f.memory*f.memory) * (1 + 6/float64(f.points))
}

// withoutOutliers fits again without the few points that lie far from the line, if there are some.
func (f fit) withoutOutliers(values []float64) (fit, bool) {
	var calm []float64
	for i, v := range values {
		if math.Abs(v-f.at(i)) > 2.5*f.sigma && f.sigma > 0 {
			if calm == nil {
				calm = slices.Clone(values)
			}
			// The neighbours share a window with it.
			for k := max(i-1, 0); k <= min(i+1, len(calm)-1); k++ {
				calm[k] = math.NaN()
			}
		}
	}
	refit, ok := fitLine(calm)
	return refit, ok && refit.sigma < f.sigma/3
}

// dampedMean gives the most extreme point a third of its weight, unless another comes close.
func dampedMean(off []float64) float64 {
	var sum, first, second float64
	for _, v := range off {
		sum += v
		if math.Abs(v) > math.Abs(first) {
			first, second = v, first
		} else if math.Abs(v) > math.Abs(second) {
			second = v
		}
	}
	damped := math.Copysign(max(math.Abs(first)/3, math.Abs(second)), first)
	return (sum - first + damped) / float64(len(off))
}

// burst returns the largest deviation in a direction that three points in a row reach.
func burst(off []float64, direction float64) (largest float64) {
	sign := math.Copysign(1, direction)
	for i := 2; i < len(off); i++ {
		largest = max(largest, min(sign*off[i-2], sign*off[i-1], sign*off[i]))
	}
	return largest
}

func mostlyZero(values []float64) bool {
	balance := 0
	for _, v := range values {
		if v == 0 {
			balance++
		} else if finite(v) {
			balance--
		}
	}
	return balance > 0
}

func countTrue(flags []bool) (n int) {
	for _, set := range flags {
		if set {
			n++
		}
	}
	return n
}

// correlation is Pearson's, with gaps as zeros. It is 0 if either line is flat.
func correlation(a, b []float64) float64 {
	value := func(v float64) float64 {
		if finite(v) {
			return v
		}
		return 0
	}
	var meanA, meanB, aa, bb, ab float64
	for i := range a {
		meanA += value(a[i]) / float64(len(a))
		meanB += value(b[i]) / float64(len(a))
	}
	for i := range a {
		x, y := value(a[i])-meanA, value(b[i])-meanB
		aa += x * x
		bb += y * y
		ab += x * y
	}
	if r := ab / math.Sqrt(aa*bb); finite(r) {
		return r
	}
	return 0
}
