package rules

import (
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	promrules "github.com/prometheus/prometheus/rules"

	"github.com/varve-db/varve/gap"
)

// gapAnnotation names a gap in an alert's input. A label would make it another alert.
const gapAnnotation = "varve_gap"

// holding is a round of an alerting rule, with the gaps in its input.
type holding struct {
	group *Group
	rule  int
	at    time.Time
	gaps  []gap.Gap
	full  *gap.Gap // see fullDisk
}

func (h holding) alerting() *alerting { return h.group.rules[h.rule].alerting }

// ofTakeover reports whether a gap is that of history on its way, or of the rounds that wait for such history.
func ofTakeover(g *gap.Gap) bool {
	return g.Pending() && (g.Cause == gap.Takeover || g.Cause == gap.Import || g.Cause == gap.Owed)
}

// lasts reports whether a gap still holds alerts under a bound. A dead shard has none: queries fail without it.
func (h holding) lasts(g *gap.Gap, bound time.Duration) bool {
	return holds(g) && (g.Cause == gap.Shard || h.group.tenant.env.WarmUp > 0 && h.at.Sub(g.Opened) < bound)
}

// delays reports whether a gap keeps alerts from firing on a lack.
func (h holding) delays(g *gap.Gap) bool {
	env := h.group.tenant.env
	return h.lasts(g, env.WarmUp) || ofTakeover(g) && g.State == gap.Filling && h.lasts(g, env.OutageTolerance)
}

// reopened reports whether a gap has opened too long ago to delay alerts. If it is quiet, it has opened again.
func (h holding) reopened(g *gap.Gap) bool {
	return h.at.Sub(g.Opened) >= max(h.group.tenant.env.WarmUp, time.Minute)
}

// keeps reports whether a gap keeps the state of an alert that the query does not return.
func (h holding) keeps(g *gap.Gap, w *waiting) bool {
	switch {
	case !h.lasts(g, h.group.tenant.env.OutageTolerance):
		return false
	case w.State == promrules.StateFiring:
		return w.FiredAt.Before(g.Opened) && w.KeepFiringSince.IsZero()
	}
	return w.State == promrules.StatePending && w.ActiveAt.Before(g.Opened) && (ofTakeover(g) || g.Cause == gap.Shard)
}

// find returns a gap that passes a test and may have series of an alert, or nil.
func (h holding) find(alert labels.Labels, test func(*gap.Gap) bool) *gap.Gap {
	contradicts := func(m *labels.Matcher) bool {
		value := alert.Get(m.Name)
		return value != "" && !m.Matches(value) && !h.group.rules[h.rule].setsLabel(m.Name)
	}
	for i := range h.gaps {
		if g := &h.gaps[i]; test(g) && !slices.ContainsFunc(g.Matchers, contradicts) {
			return g
		}
	}
	return nil
}

// setsLabel reports whether a label of the alerts may be another than the query has returned.
func (r *rule) setsLabel(name string) bool {
	return r.labels.Has(name) && strings.ReplaceAll(r.labels.Get(name), " ", "") != "{{$labels."+name+"}}"
}

// hold keeps the alerts that a pending gap may have changed out of the machine. It returns result without them.
func (h holding) hold(result promql.Vector, returned map[uint64]labels.Labels) promql.Vector {
	if h.find(labels.EmptyLabels(), holds) == nil {
		return result
	}
	a := h.alerting()
	for hash, w := range a.takeOut() {
		if _, ok := returned[hash]; !ok {
			w.kept = h.find(w.Labels, func(g *gap.Gap) bool { return h.keeps(g, w) }) != nil
		}
	}
	if h.group.link(h.rule).effect&appears == 0 {
		return result
	}
	return slices.DeleteFunc(result, func(s promql.Sample) bool {
		w := a.waiting[s.Metric.Hash()]
		if w != nil && w.State == promrules.StateFiring || h.find(s.Metric, h.delays) == nil {
			return false
		}
		if w == nil || w.State == promrules.StateInactive {
			w = &waiting{Alert: promrules.Alert{State: promrules.StatePending, Labels: s.Metric, ActiveAt: h.at}}
			a.waiting[s.Metric.Hash()] = w
		}
		w.Value = s.F
		w.held = true
		w.hint = false
		w.until = time.Time{}
		return true
	})
}

// annotate gives gapAnnotation to the alerts in a gap, and takes it from the others. A pending gap comes first.
func (h holding) annotate() {
	a := h.alerting()
	a.annotated = len(h.gaps) > 0 || h.full != nil
	texts := map[*gap.Gap]string{}
	if h.full != nil {
		texts[h.full] = h.full.Notice().Error()
	}
	for i := range h.gaps {
		texts[&h.gaps[i]] = h.gaps[i].Notice().Error()
	}
	a.each(func(alert *promrules.Alert, _ sending) {
		if alert.State == promrules.StateInactive && alert.ResolvedAt.Before(h.at) {
			return
		}
		held := a.waiting[alert.Labels.Hash()] != nil
		in := h.find(alert.Labels, func(g *gap.Gap) bool { return holds(g) && (held || !g.Quiet || h.reopened(g)) })
		if in == nil && (held || slices.ContainsFunc(h.gaps, func(g gap.Gap) bool { return g.Cause == gap.Full })) {
			in = h.full
		}
		if in == nil {
			in = h.find(alert.Labels, func(g *gap.Gap) bool { return !g.Quiet })
		}
		if alert.Annotations.Get(gapAnnotation) != texts[in] {
			alert.Annotations = labels.NewBuilder(alert.Annotations).Set(gapAnnotation, texts[in]).Labels()
		}
	})
}
