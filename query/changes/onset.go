package changes

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/promql/parser"
)

const (
	// The seconds before the range in which a change may have begun. An alert whose condition holds gets more.
	lookback      = 6 * 60 * 60
	alertLookback = 3 * daySeconds
	// probeSteps is the most points in which the onset is looked for.
	probeSteps = 720
	// probePart is how much of the time and of the bytes the probes may use.
	probePart = 0.25
	// faultMin is the least relative change of an expression that counts as a fault.
	faultMin = 0.1
)

// episode is the points [from, until) in which a line is away from its earlier level.
type episode struct {
	from, until int
	level, sign float64
	scale       int // how many points were averaged to see it
	change
}

// findOnset moves the range to where the expression's change began. A request with a baseline keeps its range.
func (s *search) findOnset(ctx context.Context) error {
	if s.request.Baseline > 0 {
		return nil
	}
	early, cancel := withPartOfTime(ctx, probePart)
	defer cancel()
	err := s.probeAll(early)
	if err != nil && ctx.Err() == nil && (early.Err() != nil || skippable(err)) {
		s.note("The beginning of the change was not searched, because %v.", err)
		return nil
	}
	return err
}

// probeAll tries the expression as a whole, and then the number of series that meet its condition.
func (s *search) probeAll(ctx context.Context) error {
	all := selectors(s.expr)
	// So far the search has read one selector at the times of the grid.
	cost := s.group.Spent() * float64(len(all)+1) / float64(s.grid.end-s.grid.time(0))
	// Errors often have no series until the first one happens. That differs from the start of the history.
	orZero := " or 0 * count(" + (&parser.VectorSelector{LabelMatchers: all[len(all)-1].LabelMatchers}).String() + ")"
	whole := takeApart(s.expr, s.group.Parse).views[0].show(nil)
	if len(all) > 1 {
		whole += orZero
	}
	if done, err := s.probe(ctx, whole, lookback, cost); done || err != nil {
		return err
	}
	if !contains(s.expr, isCondition) {
		return nil
	}
	firing := "count(" + s.expr.String() + ")"
	values, err := s.partLine(ctx, firing, s.grid)
	if err != nil || !slices.ContainsFunc(values[s.grid.before:], finite) {
		return err
	}
	s.firing = true
	if done, err := s.probe(ctx, firing+orZero, lookback, cost); done || err != nil {
		return err
	}
	_, err = s.probe(ctx, firing+orZero, alertLookback, cost)
	return err
}

func isCondition(node parser.Node) bool {
	n, ok := node.(*parser.BinaryExpr)
	return ok && n.Op.IsComparisonOperator() && !n.ReturnBool
}

// probe looks for the onset in one line. cost is the part of the bytes that a second of it reads.
// done means that it found the onset, or that no bytes are left for another probe.
func (s *search) probe(ctx context.Context, text string, back int64, cost float64) (done bool, _ error) {
	length := s.grid.end - s.report.Start
	span := length + max(back, 4*length)
	if left := probePart - s.group.Spent(); cost*float64(span) > left {
		s.note("The search for the beginning of the change was cut short, because it would read too many bytes.")
		span = int64(left / cost)
		done = true
		if span <= length {
			return true, nil
		}
	}
	g := grid{end: s.grid.end, step: max(s.grid.interval, span/probeSteps)}
	g.points = int(span/g.step) + 1
	g.before = g.points - max(int(length/g.step), 1)
	values, err := s.partLine(ctx, text, g)
	if err != nil {
		return false, err
	}
	s.report.ReadFrom = min(s.report.ReadFrom, g.time(0))
	e, ok := chooseEpisode(values, g.before)
	if !ok {
		return done, nil
	}
	if e.endsFirstFault(values, g.before) {
		return true, nil
	}
	if s.firing && e.from > g.before+fitMin {
		return true, nil // A slow rise begins before it meets the condition, so the user knows better.
	}
	// The cause shows best soon after the onset. Over hours, the daily cycle and other events blur it.
	start := g.time(e.from - 1)
	longest := max(min(length, 3600), 1800, int64(rangeSteps*e.scale)*g.step)
	if first, _ := ends(values); first > 0 { // The steps of a long range would leave too few points in a short history.
		longest = min(longest, max(start-g.time(first), fitMin*g.step))
	}
	end := min(max(g.time(e.until-1), start+fitMin*g.step), start+longest, g.end)
	s.report.Onset = g.time(e.from)
	s.setGrid(newGrid(Request{Start: time.Unix(start, 0), End: time.Unix(end, 0)}, s.grid.interval))
	return true, nil
}

// endsFirstFault reports whether an episode is the recovery from a fault in the first points of a line, which has too
// few points before it to be an episode itself. Such a line begins in the marked range, and returns to its first value.
func (e episode) endsFirstFault(values []float64, marked int) bool {
	first, _ := ends(values)
	return first > marked-2*fitMin && math.Abs(values[first]-e.expected-e.delta) < math.Abs(e.delta)/2
}

// chooseEpisode returns the episode that matters most to the points from marked on.
func chooseEpisode(values []float64, marked int) (best episode, ok bool) {
	if _, last := ends(values); last >= 0 && last < len(values)-3 {
		clear(values[last+1:]) // The series stopped.
	}
	most := 0.0
	for _, scale := range []int{1, 3, 9} { // A slow rise shows only in longer steps.
		for _, e := range episodes(values, scale) {
			weight := 0.0
			for i := max(e.from, marked); i < e.until; i++ {
				if finite(values[i]) {
					weight += e.sign * (values[i] - e.level)
				}
			}
			if e.from < marked-rangeSteps {
				// Nobody has pointed at this time, so the change must be beyond doubt.
				if e.z < 1.5*zMin || e.relative() < 2*faultMin {
					continue
				}
				weight /= 2
			}
			if ok && scale > best.scale && weight < 3*most {
				continue // Shorter steps tell the time better.
			}
			if weight *= min(1, 2*e.relative()); weight > most {
				best = e
				most = weight
				ok = true
			}
		}
	}
	return best, ok
}

// episodes slides a baseline and a range along a line. The end of one episode does not begin another.
func episodes(values []float64, scale int) (found []episode) {
	skipped := len(values) % scale
	var means []float64
	for part := range slices.Chunk(values[skipped:], scale) {
		means = append(means, mean(part))
	}
	first, _ := ends(means)
	for at := first + 2*fitMin; at < len(means)-1; at++ {
		e, ok := episodeAt(means, at)
		if !ok {
			continue
		}
		at = max(at, e.from+fitMin)
		e.scale = scale
		e.from = skipped + e.from*scale
		e.until = skipped + e.until*scale
		recovers := func(o episode) bool {
			return o.sign != e.sign && e.from <= o.until+fitMin*scale && math.Abs(e.expected+e.delta-o.level) < math.Abs(e.level-o.level)
		}
		if !slices.ContainsFunc(found, recovers) {
			found = append(found, e)
		}
	}
	return found
}

// episodeAt returns the episode that shows in the range that begins at a point.
func episodeAt(values []float64, at int) (e episode, ok bool) {
	measureFrom := func(start, until int) change {
		first := max(start-baselineSteps, 0)
		return grid{before: start - first}.measure(values[first:min(start+rangeSteps, until)])
	}
	c := measureFrom(at, len(values))
	if !c.significant() || c.presence() {
		return e, false
	}
	e = episode{level: c.expected, sign: math.Copysign(1, c.delta)}
	away := func(i int) float64 { return e.sign * (values[i] - e.level) }
	peak := at
	for i := at; i < min(at+rangeSteps, len(values)); i++ {
		if away(i) > away(peak) || !finite(values[peak]) {
			peak = i
		}
	}
	e.from = peak
	for e.from > max(at-rangeSteps, 1) && away(e.from-1) > max(min(3*c.noise, away(peak)/2), away(peak)/20) {
		e.from--
	}
	height := away(peak)
	e.until = peak + 1
	paused := false
	for i := peak; i < min(e.until+rangeSteps, len(values)); i++ { // A fault may come and go.
		paused = paused || away(i) < height/3
		if paused && away(i) > 5*height {
			break // A blip does not begin the far larger fault that follows it.
		}
		if i < peak+fitMin && away(i) > height {
			height = away(i)
		}
		if away(i) > height/3 {
			e.until = i + 1
		}
	}
	e.change = measureFrom(e.from, e.until)
	return e, e.significant() && e.sign*e.delta > 0 && e.relative() >= faultMin
}

// ends returns the indexes of the first and the last point; last is -1 if there is none.
func ends(values []float64) (first, last int) {
	last = len(values) - 1
	for last >= 0 && !finite(values[last]) {
		last--
	}
	return max(slices.IndexFunc(values, finite), 0), last
}
