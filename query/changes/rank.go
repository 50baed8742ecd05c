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
	"github.com/prometheus/prometheus/promql/parser"
)

const (
	// How many spots are looked for in the expression, and in each metric.
	expressionSpots = 6
	metricSpots     = 3
	// drawnMin is how many candidates the leads are chosen from, whatever the limit.
	drawnMin = 12
	// drawnWeakMax is how many may be drawn although they do not stand out. The daily cycle often takes the first places.
	drawnWeakMax = 2 * drawnMin
	// shareMin is the least part of the expression's change that a label value must explain.
	shareMin = 0.1
	// relativeMin is the least relative change of another metric.
	relativeMin = 0.05
	daySeconds  = 24 * 60 * 60
)

// explain fills the report's Expression and Labels.
func (s *search) explain(ctx context.Context) error {
	shape := takeApart(s.expr, s.group.Parse)
	whole := &Finding{Form: formExpression, Kind: Steady, Labels: map[string]string{}, Query: shape.views[0].show(nil)}
	values, err := s.partLine(ctx, whole.Query, s.grid)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(values, finite) {
		s.note("The expression has no values in the range or before it.")
		return nil
	}
	whole.origin.change = s.grid.measure(values)
	// The user has seen a change here, so less certainty is enough.
	if whole.origin.change.z >= zMin/2 {
		whole.Kind = whole.origin.change.kind
	}
	if err := s.complete(ctx, whole); err != nil {
		return err
	}
	doubtful := whole.Kind == Steady || whole.origin.change.z < 0.75*zMin
	if s.report.Onset != 0 && (doubtful || whole.Daily) && !s.firing {
		// The graph does not bear the onset out, or it is that of the daily cycle, so the range goes back.
		s.report.Onset = 0
		s.setGrid(newGrid(s.request, s.grid.interval))
		return s.explain(ctx)
	}
	s.report.Expression = whole
	if from := &shape.views[0].sources[0]; from.role == tail {
		// The bound lies between the quantile before and during the range, without what scales the expression.
		inner, _ := unwrap(s.expr)
		if values, err = s.partLine(ctx, takeApart(inner, s.group.Parse).views[0].show(nil), s.grid); err != nil {
			return err
		}
		from.above = mean([]float64{mean(values[:s.grid.before]), mean(values[s.grid.before:])})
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
	s.report.Expression.origin.places = t.places(whole.rows)
	var found []*Finding
	for _, spot := range t.spots(expressionSpots) {
		f := t.finding(v, spot)
		f.Score = spot.strength()
		if whole.z >= zSeen && !v.extreme {
			f.Share = roundShare(t.share(spot, whole.change))
			f.Score = math.Sqrt(f.Score * f.Share)
			if f.Share < shareMin {
				continue
			}
		}
		if len(spot.by) == 0 {
			continue
		}
		notable := !spot.routine && spot.relative() >= relativeMin
		if f.Share > 0 || notable && !t.fluke(spot.group, whole) {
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
		peers := f.Peers
		if err := s.complete(ctx, f); err != nil {
			return err
		}
		if f.Share > 0 && (v.ratio || f.Peers != peers) {
			if f.Share, err = s.shareOfGraph(ctx, f); err != nil {
				return err
			}
		}
	}
	found = slices.DeleteFunc(found, func(f *Finding) bool { return f.Kind == Steady })
	slices.SortStableFunc(found, byRank)
	s.report.Labels = append(s.report.Labels, found[:min(len(found), s.request.Limit)]...)
	if t.byShare {
		s.alternatives = t.alternatives(v, whole, s.symptoms()[0])
	}
	return ctx.Err()
}

// shareOfGraph draws the expression without a finding's series, since quantiles and ratios do not add up. 0 means unknown.
func (s *search) shareOfGraph(ctx context.Context, f *Finding) (float64, error) {
	peers := cmp.Or(f.Peers, &Names{})
	if peers.Count > len(peers.First) || s.group.Spent() > scanPart/2 {
		return 0, nil
	}
	p := printer{parse: s.group.Parse, without: [][]*labels.Matcher{matchers(f.Labels)}}
	for _, peer := range peers.First {
		set := maps.Clone(f.Labels)
		set[peers.Label] = peer
		p.without = append(p.without, matchers(set))
	}
	rest, err := s.partLine(ctx, p.takeApart(s.expr).views[0].show(nil), s.grid)
	whole := s.report.Expression
	moved := float64(whole.During) - median(whole.origin.values[:s.grid.before])
	share := 1 - (mean(rest[s.grid.before:])-median(rest[:s.grid.before]))/moved
	if !finite(share) {
		return 0, err
	}
	return roundShare(min(max(share, 0), 1)), err
}

// roundShare rounds to whole percent, but does not turn nearly all into all.
func roundShare(share float64) float64 {
	if share < 1-1e-9 { // Sums of floats miss 1 by less.
		share = min(share, 0.99)
	}
	return math.Round(100*share) / 100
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
	f := &Finding{Metric: v.metric, Form: v.form, Kind: s.kind, Labels: map[string]string{}, Implied: map[string]string{}}
	f.origin = origin{view: v, change: s.change}
	taken := s.marks(len(t.rows))
	f.origin.places = t.places(slices.DeleteFunc(t.all(), func(r int32) bool { return !taken[r] }))
	if s.young {
		f.Kind = Appeared
	}
	selected := group{rows: selectRows(t.all(), s.by, s.rows[0])}
	job := t.rows[s.rows[0]].labels.Get("job")
	if !slices.ContainsFunc(selected.rows, func(r int32) bool { return t.rows[r].labels.Get("job") != job }) {
		f.Job = strings.Clone(job)
	}
	for _, c := range t.shared(selected) {
		value := strings.Clone(c.values[c.of[s.rows[0]]])
		if slices.ContainsFunc(s.by, func(by *column) bool { return by.name == c.name }) {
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

// score rates the spots of a metric. A spot gains if it has the shape of the expression's change, and its place.
func (s *search) score(v *view, t *table, a *area) (found []*Finding) {
	s.history = s.history || t.fitEnd > t.first
	spots := t.spots(metricSpots)
	if len(spots) == 0 { // The leads are the best changes, even if none stands out.
		if g := t.strongestRow(t.all()); g.z > 0 && !g.presence() {
			g.z = min(g.z, 0.99*zMin)
			spots = append(spots, spot{group: g, by: t.describe(g, t.all())})
		}
	}
	for _, at := range spots {
		// A fault spreads to the callers, so the service that changed most need not be its source.
		if len(at.peers) > 0 && slices.Contains(workloadLabels, at.by[0].name) {
			spots = append(spots, spot{group: slices.MaxFunc(at.peers, byStrength), by: at.by, routine: at.routine})
		}
	}
	for _, spot := range spots {
		f := t.finding(v, spot)
		if spot.routine || s.inExpression(f, t, spot) {
			continue
		}
		f.Score = spot.strength()
		if spot.ramp.until > 0 {
			f.Score = 1.5 + spot.relative()/10 // What ran out comes before all that it made jump, and what only grew along.
		}
		if f.Kind == Vanished {
			f.Score *= 0.7 // What replaces a series says more than its end.
		}
		if a.followed != nil {
			f.narrow(a.followed, t)
			f.Score *= 0.9 // The whole job has the siblings, and so the better labels.
		}
		f.Score *= s.likeness(f, t.sum(spot.rows).values)
		found = append(found, f)
	}
	return found
}

// narrow says in a finding that its table had only the series of a matcher.
func (f *Finding) narrow(m *labels.Matcher, t *table) {
	switch {
	case !slices.ContainsFunc(t.columns, func(c column) bool { return c.name == m.Name }):
		f.Labels[m.Name] = strings.Clone(t.rows[0].labels.Get(m.Name))
	case f.Labels[m.Name] == "":
		f.Within = m.String()
	}
}

// likeness is the factor by which a finding gains from the lead that it resembles most.
func (s *search) likeness(f *Finding, values []float64) (most float64) {
	for _, lead := range s.symptoms() {
		factor := 1 + 0.5*lead.origin.places.nearness(f.origin.places)
		if f.overlaps(lead) {
			factor = max(factor, 1.25)
		}
		if lead.origin.change.z >= zSeen && f.origin.change.ramp.until == 0 {
			r := correlation(lead.origin.values, values)
			factor *= 0.5 + 0.5*r*r
		}
		most = max(most, factor)
	}
	return cmp.Or(most, 1)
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

// inExpression reports whether a spot shows the symptom again: the expression's quantity, in series that it selects.
func (s *search) inExpression(f *Finding, t *table, at spot) bool {
	return slices.ContainsFunc(selectors(s.expr), func(selector *parser.VectorSelector) bool {
		return quantity(metricName(selector)) == quantity(f.Metric) && slices.ContainsFunc(at.rows, func(r int32) bool {
			return !slices.ContainsFunc(selector.LabelMatchers, func(m *labels.Matcher) bool {
				return m.Name != "__name__" && m.Name != "quantile" && !m.Matches(t.rows[r].labels.Get(m.Name))
			})
		})
	})
}

// rank fills the report's Metrics with the best candidates, one for each quantity and place.
func (s *search) rank(ctx context.Context, candidates []*Finding) error {
	slices.SortStableFunc(candidates, byRank)
	candidates = s.nearFirst(candidates)
	early, cancel := withPartOfTime(ctx, scanPart)
	defer cancel()
	var fresh, daily []*Finding
	var failed Names
	var reason string
	weaker := 0
	for _, c := range candidates {
		standsOut := c.origin.change.standsOut()
		if slices.ContainsFunc(s.drawn, c.repeats) || standsOut && c.foldInto(fresh) || !standsOut && len(s.drawn) >= drawnWeakMax {
			continue
		}
		if len(fresh) >= max(s.request.Limit, drawnMin) {
			weaker++
			continue
		}
		ms := matchers(c.Labels)
		if c.Job != "" && c.Peers == nil { // Peers may be in other jobs.
			ms = append(ms, equal("job", c.Job))
		}
		c.Query = c.origin.view.show(ms)
		err := s.complete(early, c)
		if err == nil {
			s.drawn = append(s.drawn, c)
		}
		switch {
		case err != nil && (early.Err() != nil || skippable(err)):
			failed.add(c.Metric)
			reason = err.Error()
		case err != nil:
			return err
		case c.Kind == Steady || !standsOut: // It can only be a lead.
		case !c.Daily:
			fresh = append(fresh, c)
		case !c.foldInto(daily):
			daily = append(daily, c)
		}
	}
	s.report.Metrics = append(append(s.report.Metrics, fresh...), daily...)
	weaker += max(len(s.report.Metrics)-s.request.Limit, 0)
	s.report.Metrics = s.report.Metrics[:min(len(s.report.Metrics), s.request.Limit)]
	if weaker > 0 {
		s.report.Limited = true
		s.remark("Weaker changes beyond the limit are left out: %d.", weaker)
	}
	s.noteSkipped(failed, reason)
	return ctx.Err()
}

// foldInto adds f to a finding that tells the same story, if there is one.
func (f *Finding) foldInto(list []*Finding) bool {
	for _, other := range list {
		if f.Metric == other.Metric && f.Form == other.Form || !other.covers(f) || f.Job != other.Job || f.Within != other.Within {
			continue
		}
		a, b := f.origin.change.delta/f.origin.change.size, other.origin.change.delta/other.origin.change.size
		if f.origin.change.presence() || f.Form == other.Form && math.Abs(a-b) <= 0.15*min(math.Abs(b), 2*math.Abs(1+b)) && finite(b) {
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
	values, err := s.findingLine(ctx, f, f.Query, s.grid)
	if err != nil {
		return err
	}
	f.setPoints(values, s.grid)
	today := s.grid.measure(values)
	f.Kind = f.kindOfGraph(values, today, s.grid)
	if f.Kind == Rose || f.Kind == Fell {
		if usual := median(values[:s.grid.before]); math.Abs(float64(f.Before)-usual) > 0.1*math.Abs(float64(f.During)-usual) {
			f.Before = Value(usual) // An earlier incident has moved the mean.
		}
	}
	if err := s.checkPeers(ctx, f); err != nil {
		return err
	}
	f.writeSentence(s.grid)
	earlier := s.grid
	earlier.end -= daySeconds
	if f.Kind == Steady || s.grid.end-s.report.Start > daySeconds/2 {
		return nil
	}
	if values, err = s.findingLine(ctx, f, f.Query, earlier); err != nil {
		return err
	}
	then := s.grid.measure(values)
	// The factor alone is not enough: near zero, any ripple has a large one.
	asLarge := math.Abs(then.delta) >= max(math.Abs(then.scaled(today))/2, math.Abs(today.delta)/4)
	f.Daily = then.kind == today.kind && then.z >= zMin/3 && (then.presence() || asLarge)
	if f.Daily && f.Kind == Rose && f.origin.change.ramp.until > 0 { // The top of a daily cycle is no limit.
		f.origin.change = today
		f.Score = math.Round(1000*today.strength()) / 1000
		f.writeSentence(s.grid)
	}
	return nil
}

// checkPeers draws the named peers of a finding. If some do not show its kind of change, it keeps only the others.
func (s *search) checkPeers(ctx context.Context, f *Finding) error {
	if f.Peers == nil {
		return nil
	}
	var kept *Names
	set := maps.Clone(f.Labels)
	for _, value := range f.Peers.First {
		set[f.Peers.Label] = value
		values, err := s.findingLine(ctx, f, f.origin.view.show(matchers(set)), s.grid)
		if err != nil {
			return err
		}
		peer := Finding{Kind: f.Kind, origin: f.origin}
		peer.setPoints(values, s.grid)
		if peer.kindOfGraph(values, s.grid.measure(values), s.grid) == f.Kind {
			kept = cmp.Or(kept, &Names{Label: f.Peers.Label})
			kept.add(value)
		}
	}
	if kept == nil || kept.Count < len(f.Peers.First) {
		f.Peers = kept
	}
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
