package rules

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	promrules "github.com/prometheus/prometheus/rules"

	"github.com/varve-db/varve/gap"
)

// How gaps hold alerts. gap.Policy has the row of each cause.
//
//  1. No gap delays a new alert by more than WarmUp. The alert then fires with gapAnnotation.
//  2. A firing alert is kept only while its own series are missing (missing.go), and for up to WarmUp afterwards.
//  3. A takeover delays alerts while it makes progress, up to OutageTolerance.
//  4. A correction delays alerts while its command runs, also those that no lack can make fire (corrections.go).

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

// delaying reports whether a gap can delay alerts.
func delaying(g *gap.Gap) bool { return g.Pending() && g.Policy().Delay != gap.NoDelay }

// delays reports whether a gap keeps an alert from firing on a lack. Without gaps the alert would have fired at due.
func (h holding) delays(g *gap.Gap, due time.Time) bool {
	env, age := h.group.tenant.env, g.Age(h.at)
	if !delaying(g) || env.WarmUp == 0 {
		return false
	}
	if g.Policy().Delay == gap.WhileFilling {
		return age < env.WarmUp || g.State == gap.Filling && age < env.OutageTolerance
	}
	return age < env.WarmUp && !h.lastChance(due)
}

// lastChance reports whether the next round would send an alert more than WarmUp after it was due. So a series of gaps
// does not add up. A round that waits for the writes to a dead shard sends seconds late.
func (h holding) lastChance(due time.Time) bool {
	g := h.group
	return h.at.Add(g.interval+g.counts.took.Truncate(time.Second)).Sub(due) > g.tenant.env.WarmUp
}

// overdue reports whether a gap has delayed an alert since before a restart, and for long enough. A dead shard restarts
// all groups, and the wait after that start must not add to the delay. Without a gap, a series of starts delays an
// alert for up to OutageTolerance.
func (h holding) overdue(w *waiting) bool {
	due := w.ActiveAt.Add(h.alerting().machine.HoldDuration())
	delayed := w.State == promrules.StatePending && !w.hint && !w.seen.Before(due.Truncate(time.Millisecond))
	if !delayed || !h.lastChance(due) {
		return false
	}
	return h.find(w.Labels, delaying) != nil || w.seen.Sub(due) >= h.group.tenant.env.OutageTolerance
}

// reopened reports whether a gap has opened too long ago to delay alerts. If it is quiet, it has opened again.
func (h holding) reopened(g *gap.Gap) bool {
	return g.Age(h.at) >= max(h.group.tenant.env.WarmUp, time.Minute)
}

// keeps reports whether a gap keeps the state of an alert that the query does not return, if the alert lacks series.
func (h holding) keeps(g *gap.Gap, w *waiting) bool {
	env, policy := h.group.tenant.env, g.Policy()
	firing := w.State == promrules.StateFiring && w.KeepFiringSince.IsZero()
	if g == h.full {
		// The refused results of each round extend the gap, so it may be an interval old while the disk is full.
		end := time.UnixMilli(g.Max).Add(h.group.offset)
		return firing && !w.FiredAt.After(end) && h.at.Sub(end) < max(env.WarmUp, h.group.interval)
	}
	recent := env.WarmUp > 0 && g.Age(h.at) < env.OutageTolerance
	lasts := recent || policy.ShardAbsent // A dead shard has no bound: queries fail without it.
	switch {
	case !g.Pending() || policy.Keep == gap.KeepNone || !lasts, h.group.tenant.abandoned(g):
		return false
	case firing:
		return w.FiredAt.Before(g.Opened)
	}
	return policy.KeepPending && w.State == promrules.StatePending && w.ActiveAt.Before(g.Opened)
}

// find returns a gap that passes a test and may have series of an alert, or nil.
func (h holding) find(alert labels.Labels, test func(*gap.Gap) bool) *gap.Gap {
	contradicts := func(m *labels.Matcher) bool {
		value := alert.Get(m.Name)
		return value != "" && !m.Matches(value) && !h.group.rules[h.rule].setsLabel(m.Name)
	}
	for i := range h.gaps {
		g := &h.gaps[i]
		if !test(g) {
			continue
		}
		fitsLabels := !slices.ContainsFunc(g.Matchers, contradicts)
		if fitsLabels || g.Corrects() && h.group.link(h.rule).chain().mayRestOn(g, alert) {
			return g
		}
	}
	return nil
}

// setsLabel reports whether a label of the alerts may be another than the query has returned.
func (r *rule) setsLabel(name string) bool {
	return r.labels.Has(name) && strings.ReplaceAll(r.labels.Get(name), " ", "") != "{{$labels."+name+"}}"
}

// keep marks the alerts that the query has not returned, and whose own series a gap has taken.
func (h holding) keep(ctx context.Context, returned map[uint64]labels.Labels) {
	if h.full == nil && h.find(labels.EmptyLabels(), delaying) == nil {
		return
	}
	// Once the series are back, a range needs further samples. A recording of instant values needs only its next round.
	afterwards := h.group.tenant.env.WarmUp
	if l := h.group.link(h.rule); l.chain().instant() {
		afterwards = min(afterwards, l.lag)
	}
	missing := map[*gap.Gap]lacking{}
	for hash, w := range h.alerting().takeOut() {
		if _, ok := returned[hash]; ok {
			continue
		}
		keeps := func(g *gap.Gap) bool {
			if !h.keeps(g, w) {
				return false
			}
			if missing[g] == nil {
				missing[g] = h.missing(ctx, g)
			}
			if missing[g](w.Labels) {
				w.lacked = h.at
			}
			return h.at.Sub(w.lacked) <= afterwards
		}
		if w.kept = h.find(w.Labels, keeps) != nil; !w.kept && h.full != nil && keeps(h.full) {
			w.kept = true
			w.muted = false
			h.group.rules[h.rule].warn([]string{"alerts keep firing until their input is back, as " + h.full.Text})
		}
	}
}

// delay keeps the new alerts that may rest on a lack of samples out of the machine. It follows keep, which has taken
// all alerts out. It returns result without the delayed alerts.
func (h holding) delay(result promql.Vector) promql.Vector {
	misleads := func(g *gap.Gap) bool {
		return delaying(g) && (g.Corrects() || h.group.link(h.rule).effect&appears != 0)
	}
	if h.find(labels.EmptyLabels(), misleads) == nil {
		return result
	}
	a := h.alerting()
	return slices.DeleteFunc(result, func(s promql.Sample) bool {
		w := a.waiting[s.Metric.Hash()]
		if w == nil || w.State == promrules.StateInactive {
			w = &waiting{Alert: promrules.Alert{State: promrules.StatePending, Labels: s.Metric, ActiveAt: h.at}}
		}
		due := w.ActiveAt.Add(a.machine.HoldDuration())
		if w.State == promrules.StateFiring || h.find(s.Metric, func(g *gap.Gap) bool { return misleads(g) && h.delays(g, due) }) == nil {
			return false
		}
		a.waiting[s.Metric.Hash()] = w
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
		in := h.find(alert.Labels, func(g *gap.Gap) bool { return delaying(g) && (held || !g.Quiet || h.reopened(g)) })
		if in == nil && (held || slices.ContainsFunc(h.gaps, func(g gap.Gap) bool { return h.full != nil && g.ID == h.full.ID })) {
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
