package rules

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	promrules "github.com/prometheus/prometheus/rules"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/rules/rows"
)

// How alerts outlast a full disk. Without a gap of that cause none of this runs.
//
//  1. Each refusal of samples extends a lost gap. A lost gap delays no alert, so absent fires and names the gap.
//  2. A firing alert that its query no longer returns keeps firing while the alert lacks input.
//  3. A series may have ended while its stale marker was refused. So step 2 ends OutageTolerance after the last refusal.
//  4. ALERTS_FOR_STATE is refused too. After a restart the gap says how long the last evaluator has run.

const (
	// reservedAlertsMax bounds the alerts that a round stores in the disk reserve, each with an fsync.
	reservedAlertsMax = 200
	// reservedAnnotationsMax keeps a row within what kv.Batch.Relieves allows.
	reservedAnnotationsMax = 1 << 10
)

// fullDisk returns the newest gap of a full disk if it can still hold alerts, or else nil. The gap covers those that it continues.
func (g *Group) fullDisk(at time.Time, found []gap.Gap) *gap.Gap {
	env := g.tenant.env
	var all []*gap.Gap
	for _, list := range [][]gap.Gap{env.Gaps.list().All(), found} {
		for i := range list {
			if list[i].Cause == gap.Full {
				all = append(all, &list[i])
			}
		}
	}
	slices.SortFunc(all, func(a, b *gap.Gap) int { return cmp.Compare(b.Max, a.Max) })
	tolerance := (env.OutageTolerance + g.interval + g.offset).Milliseconds()
	if len(all) == 0 || env.WarmUp == 0 || at.UnixMilli()-all[0].Max > tolerance {
		return nil
	}
	full := *all[0]
	for _, earlier := range all[1:] {
		if full.Min-earlier.Max <= tolerance && earlier.Min < full.Min {
			full.Min = earlier.Min
			full.Opened = earlier.Opened
		}
	}
	return &full
}

// outlastFullDisk takes step 4 for an alert that is being restored.
func (g *Group) outlastFullDisk(w *waiting, at time.Time) {
	if full := g.fullDisk(at, nil); full != nil && w.stored() && w.State == promrules.StateFiring && full.Opened.Before(g.tenant.started) {
		w.returned = time.UnixMilli(full.Min).Add(-g.tenant.env.OutageTolerance) // An outage may precede the gap.
		w.seen = later(w.seen, time.UnixMilli(min(full.Max, g.tenant.started.UnixMilli())))
	}
}

// nameFullDisk annotates a rule's stored alerts until their first round. Their rows may be older than the gap.
func (g *Group) nameFullDisk(rule int) {
	now := g.tenant.env.Now()
	if full := g.fullDisk(now, nil); full != nil {
		holding{group: g, rule: rule, at: now, full: full}.annotate()
	}
}

// saveInReserve follows a failed write of alerts. On a full disk it stores those that were sent, as far as the reserve lasts.
func (g *Group) saveInReserve(ctx context.Context, at time.Time, changes []rows.Alert) {
	if g.fullDisk(at, nil) == nil {
		return
	}
	changes = slices.DeleteFunc(changes, func(a rows.Alert) bool { return a.Fired.IsZero() && !a.Active.IsZero() })
	for i := range min(len(changes), reservedAlertsMax) {
		if changes[i].Annotations.ByteSize() > reservedAnnotationsMax {
			changes[i].Annotations = labels.EmptyLabels()
		}
		if _, err := g.saveBatch(ctx, changes[i:i+1], true); err != nil {
			return
		}
	}
}

// keepStarved takes step 2.
func (h holding) keepStarved(ctx context.Context, returned map[uint64]labels.Labels) {
	if h.full == nil {
		return
	}
	g, l := h.group, h.group.link(h.rule)
	env, r := g.tenant.env, g.rules[h.rule]
	var read []gap.Selection
	for _, one := range append(l.allSources(), l) {
		read = append(read, one.selections(h.at, env.Gaps.Lookback)...)
	}
	// The newest samples decide such a rule. Any other result may rest on the hole, or on the age of a sample.
	instant := len(l.sources) == 0 && isInstant(l.expr) && !strings.Contains(r.query, "time(")
	holed := !instant && slices.ContainsFunc(read, h.full.Meets)
	ending, since := h.endingAlerts(returned)
	survey := sync.OnceValues(func() (*input, error) { return g.silentInput(ctx, read, h.at.Sub(since)) })
	for _, w := range ending {
		if holed {
			w.starved = h.at
		} else if in, err := survey(); err != nil || in.lacks(r.inputLabels(w.Labels, len(read))) {
			if w.starved = h.at; !instant { // A range needs a second sample, and a recording its next round.
				w.starved = h.at.Add(env.WarmUp + l.lag)
			}
		}
		if w.kept = !w.starved.Before(h.at); w.kept {
			w.muted = false
			r.warn([]string{"alerts keep firing until their input is back, as " + h.full.Text})
		}
	}
}

// endingAlerts returns the firing alerts that this round would resolve, and a time at which all of them still had their input.
func (h holding) endingAlerts(returned map[uint64]labels.Labels) (ending []*waiting, since time.Time) {
	g, env := h.group, h.group.tenant.env
	// An alert on a lack that began and ended with the refusals does not wait long for the last series.
	over := g.link(h.rule).effect&appears != 0 && h.at.Sub(time.UnixMilli(h.full.Max)) > env.WarmUp+g.interval+g.offset
	since = h.at
	for hash, w := range h.alerting().takeOut() {
		_, firing := returned[hash]
		if firing || w.kept || w.State != promrules.StateFiring || !w.KeepFiringSince.IsZero() {
			continue
		}
		w.missed = cmp.Or(w.missed, h.at)
		if over && w.ActiveAt.After(h.full.Opened) && w.missed.After(h.full.Ended) {
			continue
		}
		w.returned = cmp.Or(w.returned, w.seen, later(time.UnixMilli(h.full.Min), h.at.Add(-env.OutageTolerance)))
		if w.returned.Before(since) {
			since = w.returned
		}
		ending = append(ending, w)
	}
	return ending, since
}

// inputLabels returns the labels of an alert that all its input has. With several selectors a series may have any labels.
func (r *rule) inputLabels(alert labels.Labels, selectors int) labels.Labels {
	if selectors > 1 || strings.Contains(r.query, "label_") {
		return labels.EmptyLabels()
	}
	b := labels.NewBuilder(alert).Del(labels.AlertName)
	r.labels.Range(func(l labels.Label) { b.Del(l.Name) })
	return b.Labels()
}

// silentInput finds the series that some selections have lost in a span of time, without a stale marker.
func (g *Group) silentInput(ctx context.Context, read []gap.Selection, span time.Duration) (*input, error) {
	s := survey{tenant: g.tenant}
	for _, one := range read {
		err := s.each(ctx, one.Matchers, one.Min-span.Milliseconds(), one.Max, func(series labels.Labels, it chunkenc.Iterator) bool {
			open := false
			for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
				if it.AtT() >= one.Min {
					return true
				}
				open = !isStale(kind, it)
			}
			if open {
				s.missing = append(s.missing, series.Copy())
			}
			return len(s.missing) < missingMax
		})
		if err != nil {
			return nil, err
		}
	}
	return &s.input, nil
}
