package changes

import (
	"cmp"
	"context"
	"math"
	"slices"
)

const (
	// An alternative has at most depthMax labels. The best beamWidth sets of each size get a further label.
	depthMax  = 3
	beamWidth = 8
	// labelFactor lets the shorter of two sets win if both fit about as well.
	labelFactor = 0.98
)

// labelSet is a spot, and how well it explains the change of a ratio.
type labelSet struct {
	spot
	fit float64
}

// labelSets returns the sets that may explain a ratio's change, the best first. Unlike the spots of locate they
// overlap: sparse rows seldom settle whether a cause has one label more or less. No two select the same rows.
func (t *table) labelSets(whole group) (all []labelSet) {
	byFit := func(a, b labelSet) int { return cmp.Compare(b.fit, a.fit) }
	total := t.weight(whole)
	beam := []labelSet{{spot: spot{group: whole}}}
	for depth := range depthMax {
		var next []labelSet
		for _, parent := range beam {
			for i := range t.columns {
				by := append(slices.Clone(parent.by), &t.columns[i])
				for _, g := range t.split(parent.rows, &t.columns[i]) {
					fit := fitOf(g.change, whole.change, t.weight(g)/total) * math.Pow(labelFactor, float64(depth))
					next = append(next, labelSet{spot{group: g, by: by}, fit})
				}
			}
		}
		slices.SortStableFunc(next, byFit)
		known := len(all)
		for _, set := range next {
			if len(all) < known+beamWidth && !slices.ContainsFunc(all, func(o labelSet) bool { return slices.Equal(o.rows, set.rows) }) {
				all = append(all, set)
			}
		}
		beam = all[known:]
	}
	slices.SortStableFunc(all, byFit)
	return all
}

// fitOf compares a group's share of the change with its part of the denominator. On the scale of the arcsine, a part of
// 2 % clearly beats one of 4 %, which explaining hardly tells apart. A change within the group's noise counts less.
func fitOf(c, whole change, part float64) float64 {
	share := min(part*c.delta/whole.delta, 1)
	fit := (math.Asin(math.Sqrt(share)) - math.Asin(math.Sqrt(part))) / (math.Pi / 2) * c.z / (c.z + zMin/2)
	if !finite(fit) {
		return 0
	}
	return max(fit, 0)
}

// alternatives names the best label sets of a ratio. first is what explains it best so far.
func (t *table) alternatives(v *view, whole group, first *Finding) (found []*Finding) {
	for _, set := range t.labelSets(whole) {
		f := t.finding(v, set.spot)
		f.Score = set.fit
		f.Query = v.show(matchers(f.Labels))
		if !f.sameLabels(first) {
			found = append(found, f)
		}
	}
	// A cause often hits one part of its series hardest, and then the narrow sets all fit better than its own.
	if i := slices.IndexFunc(found, first.inside); i > 1 && len(first.Labels) > 1 {
		wider := found[i]
		found = slices.Insert(slices.Delete(found, i, i+1), 1, wider)
	}
	return found[:min(len(found), leadsMax)]
}

// inside reports whether all series of f have the labels of other.
func (f *Finding) inside(other *Finding) bool {
	for name, value := range other.Labels {
		if own, ok := f.Labels[name]; cmp.Or(own, f.Implied[name]) != value || !ok && value == "" {
			return false
		}
	}
	return true
}

// sameLabels reports whether other is a part of the expression with the series of f.
func (f *Finding) sameLabels(other *Finding) bool {
	ofExpression := other.Metric == "" && other.Rollout == nil
	return ofExpression && f.inside(other) && other.inside(f)
}

// fillLeads gives the free places among the leads to alternatives. If labels explain the change, an alternative that
// stands out also takes the place of a metric that does not. The first lead stays.
func (s *search) fillLeads(ctx context.Context) error {
	r := s.report
	for _, f := range s.alternatives {
		weak := 0 // the last lead that may yield
		for i, lead := range r.Leads {
			ofMetric := lead.Metric != "" && lead.Rollout == nil
			if ofMetric && (lead.Kind == Steady || !lead.origin.change.standsOut()) {
				weak = i
			}
		}
		full := len(r.Leads) == leadsMax
		mayReplace := weak != 0 && len(r.Labels) > 0
		hasPlace := !full || mayReplace && f.origin.change.standsOut()
		if !hasPlace || slices.ContainsFunc(r.Leads, f.sameLabels) {
			continue
		}
		if !s.fault() && !f.origin.change.standsOut() {
			f.Kind = Steady // The best of many sets always moves a little.
		}
		if err := s.complete(ctx, f); err != nil {
			return err
		}
		switch {
		case len(r.Labels) > 0 && f.inside(r.Labels[0]):
			f.Alternative = "narrower"
		case len(r.Labels) > 0 && r.Labels[0].inside(f):
			f.Alternative = "wider"
		default:
			f.Alternative = "other"
		}
		if full {
			r.Findings = slices.DeleteFunc(r.Findings, func(o *Finding) bool { return o == r.Leads[weak] })
			r.Leads = slices.Delete(r.Leads, weak, weak+1)
		}
		r.Leads = append(r.Leads, f)
	}
	return nil
}
