package changes

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
)

const (
	// How many spots are looked for in the expression, and in each metric.
	expressionSpots = 6
	metricSpots     = 3
	// shareMin is the least part of the expression's change that a label value must explain.
	shareMin = 0.1
	// relativeMin is the least relative change of another metric.
	relativeMin = 0.05
	daySeconds  = 24 * 60 * 60
)

// candidate is a finding that has no figures yet.
type candidate struct {
	*Finding
	view *view
}

// explain fills the report's Expression and Labels.
func (s *search) explain(ctx context.Context) error {
	shape := takeApart(s.expr, s.group.Parse)
	whole := &Finding{Form: formExpression, Kind: Steady, Labels: map[string]string{}, Query: shape.views[0].show(nil)}
	values, err := s.line(ctx, whole.Query, s.grid)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(values, finite) {
		s.note("The expression has no values in the range or before it.")
		return nil
	}
	whole.change = s.grid.measure(values)
	// The user has seen a change here, so less certainty is enough.
	if whole.change.z >= zMin/2 {
		whole.Kind = whole.change.kind
	}
	if err := s.complete(ctx, whole); err != nil {
		return err
	}
	s.report.Expression = whole
	if from := &shape.views[0].sources[0]; from.role == tail {
		// The bound lies between the quantile before and during the range, without what scales the expression.
		inner, _ := unwrap(s.expr)
		if values, err = s.line(ctx, takeApart(inner, s.group.Parse).views[0].show(nil), s.grid); err != nil {
			return err
		}
		from.above = mean([]float64{mean(values[:s.grid.before]), mean(values[s.grid.before:])})
	}
	if shape.opaque {
		s.note("The expression was split only by the labels of its result. Sums, averages, ratios of sums and quantiles are split by all.")
	}
	for _, v := range shape.views {
		if len(s.report.Labels) > 0 {
			break
		}
		if err := s.explainBy(ctx, v); err != nil {
			if !skippable(err) {
				return err
			}
			s.note("The labels of the expression were not searched, because %v.", err)
			break
		}
	}
	return nil
}

func (s *search) explainBy(ctx context.Context, v *view) error {
	t, _, err := s.read(ctx, v)
	if err != nil {
		return err
	}
	s.history = s.history || t.fitEnd > t.first
	whole := t.group(t.all())
	var found []*Finding
	for _, spot := range t.locate(expressionSpots) {
		f := t.finding(v, spot)
		f.Score = spot.strength()
		if whole.z >= zMin/2 && !v.extreme {
			f.Share = math.Round(100*t.share(spot, whole.change)) / 100
			f.Score *= f.Share
			if f.Share < shareMin {
				continue
			}
		}
		if len(spot.by) > 0 && (f.Share > 0 || !spot.routine && spot.relative() >= relativeMin) {
			if v.form != formExpression {
				f.Share = 0 // It is a share of something else.
			}
			f.Query = v.show(matchers(f.Labels))
			found = append(found, f)
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	for _, f := range found {
		if err := s.complete(ctx, f); err != nil {
			return err
		}
	}
	slices.SortStableFunc(found, byRank)
	s.report.Labels = append(s.report.Labels, found[:min(len(found), s.request.Limit)]...)
	return nil
}

func byRank(a, b *Finding) int {
	if a.Daily != b.Daily {
		if a.Daily {
			return 1
		}
		return -1
	}
	return cmp.Compare(b.Score, a.Score)
}

// finding names a spot. It holds on to nothing of the table.
func (t *table) finding(v *view, s spot) *Finding {
	f := &Finding{Metric: v.metric, Form: v.form, Kind: s.kind, Labels: map[string]string{}, Implied: map[string]string{}, change: s.change}
	for _, c := range t.shared(s.group) {
		value := strings.Clone(c.values[c.of[s.rows[0]]])
		if slices.Contains(s.by, c) {
			f.Labels[c.name] = value
		} else if value != "" && len(s.by) > 0 {
			f.Implied[c.name] = value
		}
	}
	if len(s.peers) > 0 && len(s.by) > 0 {
		c := s.by[0]
		f.Peers = &Names{Label: c.name}
		for _, peer := range s.peers {
			f.Peers.add(strings.Clone(c.values[c.of[peer.rows[0]]]))
		}
	}
	return f
}

func matchers(set map[string]string) (ms []*labels.Matcher) {
	for _, name := range slices.Sorted(maps.Keys(set)) {
		ms = append(ms, equal(name, set[name]))
	}
	return ms
}

// candidates scores the spots of a metric. A spot gains if it has the shape of the expression's change, and its labels.
func (s *search) candidates(v *view, t *table) (found []candidate) {
	s.history = s.history || t.fitEnd > t.first
	lead := s.report.Expression
	if len(s.report.Labels) > 0 {
		lead = s.report.Labels[0]
	}
	for _, spot := range t.locate(metricSpots) {
		if spot.routine || spot.relative() < relativeMin {
			continue
		}
		f := t.finding(v, spot)
		if s.repeatsExpression(f) {
			continue
		}
		f.Score = spot.strength() / 2
		if f.Kind == Vanished {
			f.Score *= 0.9 // What replaces a series says more than its end.
		}
		if lead != nil && lead.Kind != Steady {
			points := make([]float64, len(lead.Points))
			for i, p := range lead.Points {
				points[i] = float64(p)
			}
			f.Score *= 0.7 + 0.6*math.Abs(correlation(points, t.sum(spot.rows).values))
		}
		if slices.ContainsFunc(s.report.Labels, f.overlaps) {
			f.Score *= 1.5
		}
		found = append(found, candidate{f, v})
	}
	return found
}

// overlaps reports whether one finding is selected by a label value that the other has too.
func (f *Finding) overlaps(other *Finding) bool {
	within := func(a, b *Finding) bool {
		for name, value := range a.Labels {
			if value != "" && (b.Labels[name] == value || b.Implied[name] == value) {
				return true
			}
		}
		return false
	}
	return within(f, other) || within(other, f)
}

// covers reports whether other is the same kind of change, in the series of f or of one of its peers.
func (f *Finding) covers(other *Finding) bool {
	for name, value := range f.Labels {
		theirs, ok := other.Labels[name]
		if !ok || theirs != value && (f.Peers == nil || f.Peers.Label != name || !slices.Contains(f.Peers.First, theirs)) {
			return false
		}
	}
	return f.Kind == other.Kind && len(f.Labels) == len(other.Labels)
}

// repeatsExpression reports whether f is about a metric of the expression, in series that already explain it.
func (s *search) repeatsExpression(f *Finding) bool {
	same := func(o *Finding) bool { return o != nil && o.covers(f) }
	if !same(s.report.Expression) && !slices.ContainsFunc(s.report.Labels, same) {
		return false
	}
	for _, selector := range selectors(s.expr) {
		name := metricName(selector)
		if name == f.Metric || f.Form == formMean && (name == f.Metric+"_bucket" || name == f.Metric+"_sum") {
			return true
		}
	}
	return false
}

// rank fills the report's Metrics with the best candidates, one for each metric and form.
func (s *search) rank(ctx context.Context, candidates []candidate) error {
	slices.SortStableFunc(candidates, func(a, b candidate) int { return byRank(a.Finding, b.Finding) })
	early, cancel := withPartOfTime(ctx)
	defer cancel()
	var fresh, daily []*Finding
	var failed Names
	var reason string
	listed := map[*view]bool{}
	weaker := 0
	for _, c := range candidates {
		if listed[c.view] || c.foldInto(fresh) {
			listed[c.view] = true
			continue
		}
		if len(fresh) == s.request.Limit {
			weaker++
			continue
		}
		c.Query = c.view.show(matchers(c.Labels))
		err := s.complete(early, c.Finding)
		switch {
		case err != nil && (early.Err() != nil || skippable(err)):
			failed.add(c.Metric)
			reason = err.Error()
		case err != nil:
			return err
		case !c.Daily:
			fresh = append(fresh, c.Finding)
			listed[c.view] = true
		case !c.foldInto(daily):
			daily = append(daily, c.Finding)
		}
	}
	s.report.Metrics = append(append(s.report.Metrics, fresh...), daily...)
	weaker += max(len(s.report.Metrics)-s.request.Limit, 0)
	s.report.Metrics = s.report.Metrics[:min(len(s.report.Metrics), s.request.Limit)]
	if weaker > 0 {
		s.note("Weaker changes beyond the limit are left out: %d.", weaker)
	}
	s.noteSkipped(failed, reason)
	return ctx.Err()
}

// foldInto adds f to a finding that tells the same story, if there is one.
func (f *Finding) foldInto(list []*Finding) bool {
	for _, other := range list {
		if !other.covers(f) {
			continue
		}
		a, b := f.change.delta/f.change.expected, other.change.delta/other.change.expected
		if f.change.presence() || f.Form == other.Form && math.Abs(a-b) <= 0.15*math.Abs(b) && finite(b) {
			if other.Alike == nil {
				other.Alike = &Names{}
			}
			other.Alike.add(f.Metric)
			return true
		}
	}
	return false
}

// complete runs a finding's query for its figures, and again for the day before.
func (s *search) complete(ctx context.Context, f *Finding) error {
	values, err := s.line(ctx, f.Query, s.grid)
	if err != nil {
		return err
	}
	f.Score = math.Round(1000*f.Score) / 1000
	f.Before = Value(mean(values[:s.grid.before]))
	f.During = Value(mean(values[s.grid.before:]))
	for _, v := range values {
		f.Points = append(f.Points, Value(v))
	}
	today := s.grid.measure(values)
	if f.Metric == "" && !f.change.presence() && f.Kind != Steady && f.Before != f.During && finite(float64(f.During-f.Before)) {
		// What scales the expression may reverse the direction.
		f.Kind = Fell
		if f.During > f.Before {
			f.Kind = Rose
		}
	}
	earlier := s.grid
	earlier.end -= daySeconds
	if f.Kind == Steady || s.grid.end-s.report.Start > daySeconds/2 {
		return nil
	}
	if values, err = s.line(ctx, f.Query, earlier); err != nil {
		return err
	}
	then := s.grid.measure(values)
	f.Daily = then.kind == today.kind && then.z >= zMin/3 && (then.presence() || 2*math.Abs(then.delta) >= math.Abs(then.scaled(today)))
	return nil
}

// line evaluates a query that gives one series.
func (s *search) line(ctx context.Context, text string, g grid) ([]float64, error) {
	values := gaps(g.points)
	err := s.run(ctx, text, g, func(m promql.Matrix) error {
		if len(m) > 0 {
			values = g.values(&m[0])
		}
		return nil
	})
	return values, err
}
