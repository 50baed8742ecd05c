package changes

import (
	"cmp"
	"maps"
	"math"
	"regexp"
	"slices"
)

const leadsMax = 3

// statistic is the part of a metric's name that says how a quantity was summarised.
var statistic = regexp.MustCompile(`(?i)[_:.](p\d+|\d+(th)?_?percentile|avg|average|mean|median|(min|max)(imum)?|upper(_\d+)?|bucket|sum)$`)

func quantity(metric string) string { return statistic.ReplaceAllString(metric, "") }

// symptoms are the findings that say where the expression changed.
func (s *search) symptoms() []*Finding {
	if len(s.report.Labels) > 0 || s.report.Expression == nil {
		return s.report.Labels
	}
	return []*Finding{s.report.Expression}
}

// fault reports whether there is a change to explain. In a large fleet some metric always changes, and pods come and go.
func (s *search) fault() bool {
	whole := s.report.Expression
	if whole == nil {
		return false
	}
	c := whole.origin.change
	if !whole.Daily && (s.report.Onset != 0 || whole.Kind != Steady && c.significant() && c.relative() >= faultMin) {
		return true
	}
	return slices.ContainsFunc(s.report.Labels, func(f *Finding) bool {
		c := f.origin.change
		return f.Form == formExpression && !f.Daily && !c.presence() && c.z >= 1.5*zMin && c.relative() >= 4*faultMin
	})
}

// chooseLeads fills the report's Leads and Findings. The best label value comes first: it says where, and the others say why.
func (s *search) chooseLeads() {
	r := s.report
	open := slices.DeleteFunc(slices.Concat(r.Labels, r.Rollouts, s.drawn), func(f *Finding) bool { return !s.mayCause(f) })
	for len(open) > 0 && len(r.Leads) < leadsMax {
		best := slices.MaxFunc(open, func(a, b *Finding) int { return cmp.Compare(s.news(a), s.news(b)) })
		if len(r.Leads) == 0 && len(r.Labels) > 0 && !r.Labels[0].Daily && s.mayCause(r.Labels[0]) {
			best = r.Labels[0]
		}
		r.Leads = append(r.Leads, best)
		open = slices.DeleteFunc(open, func(f *Finding) bool { return f == best || f.repeats(best) })
	}
	if s.fault() {
		if !slices.ContainsFunc(r.Leads, func(f *Finding) bool { return f.Kind != Steady }) {
			// The fault is in all series, and nothing else has changed.
			r.Leads = slices.Insert(r.Leads[:min(len(r.Leads), leadsMax-1)], 0, r.Expression)
		}
		r.Findings = slices.DeleteFunc(slices.Clone(r.Leads), func(f *Finding) bool { return f.Kind == Steady })
		r.Findings = r.Findings[:min(len(r.Findings), s.request.Limit)]
	}
}

// news is the score of a finding, less what the day before and the leads so far have told.
func (s *search) news(f *Finding) float64 {
	score := f.Score
	if f.Kind == Steady || f.Daily && (s.report.Expression == nil || !s.report.Expression.Daily) {
		score /= 3
	}
	// One cause moves several metrics in its place. They must not crowd out a second cause.
	if slices.ContainsFunc(s.report.Leads, func(lead *Finding) bool { return lead.Metric != "" && f.Metric != "" && f.samePlace(lead) }) {
		score *= 0.65
	}
	// Two lines that already moved as one before the range often tell the same thing.
	if slices.ContainsFunc(s.report.Leads, func(lead *Finding) bool {
		return f.samePlace(lead) && math.Abs(correlation(f.origin.values[:s.grid.before], lead.origin.values[:s.grid.before])) > 0.95
	}) {
		score /= 2
	}
	return score
}

func (f *Finding) samePlace(other *Finding) bool {
	// A job's only instance is found twice: by following its host, and without labels in the whole job.
	wholeJob := min(len(f.Labels), len(other.Labels)) == 0 && overlap(f.origin.places.pods, other.origin.places.pods) == 1
	return f.overlaps(other) || f.Job == other.Job && (wholeJob || maps.Equal(f.Labels, other.Labels))
}

// repeats reports whether two findings are about one quantity in one place.
func (f *Finding) repeats(other *Finding) bool {
	return f.Metric != "" && quantity(f.Metric) == quantity(other.Metric) && f.samePlace(other)
}
