package changes

import (
	"cmp"
	"slices"
)

// causeMin is the least score of a likely cause.
const causeMin = 0.15

// leads are the findings that say where the expression changed.
func (s *search) leads() []*Finding {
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
	if !whole.Daily && (s.report.Onset != 0 || whole.Kind != Steady && c.significant() && c.exceeds(faultMin)) {
		return true
	}
	return slices.ContainsFunc(s.report.Labels, func(f *Finding) bool {
		c := f.origin.change
		return f.Form == formExpression && !f.Daily && !c.presence() && c.z >= 1.5*zMin && c.relative() >= 4*faultMin
	})
}

// rankCauses fills the report's Findings. The best label value comes first: it says where, and the others say why.
func (s *search) rankCauses() {
	r := s.report
	if !s.fault() {
		return
	}
	all := slices.DeleteFunc(slices.Concat(r.Labels, r.Rollouts, r.Metrics), func(f *Finding) bool { return f.Daily || f.Score < causeMin })
	rest := all
	if len(all) > 0 && slices.Contains(r.Labels, all[0]) {
		rest = all[1:]
	}
	// One cause moves several metrics of the same pods. They must not crowd out a second cause.
	scores := map[*Finding]float64{}
	for i, f := range rest {
		scores[f] = f.Score
		samePods := func(o *Finding) bool {
			return o.Metric != "" && overlap(o.origin.places.pods, f.origin.places.pods) == 1
		}
		if f.Metric != "" && slices.ContainsFunc(rest[:i], samePods) {
			scores[f] *= 0.7
		}
	}
	slices.SortStableFunc(rest, func(a, b *Finding) int { return cmp.Compare(scores[b], scores[a]) })
	if len(all) == 0 && r.Expression.Kind != Steady {
		all = append(all, r.Expression) // The fault is in all series, and nothing else has changed.
	}
	r.Findings = append(r.Findings, all[:min(len(all), s.request.Limit)]...)
}
