package rules

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	promrules "github.com/prometheus/prometheus/rules"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/rules/rows"
)

// How alerts outlast a full disk. Without a gap of that cause none of this runs.
//
//  1. Each refusal of samples extends a lost gap. A lost gap delays no alert, so absent fires and names the gap.
//  2. A firing alert that its query no longer returns keeps firing while the alert lacks input (hold.go).
//  3. A series may have ended while its stale marker was refused. So step 2 ends WarmUp after the last refusal.
//  4. ALERTS_FOR_STATE is refused too. After a restart the gap says how long the last evaluator has run.

const (
	// reservedAlertsMax bounds the alerts that a round stores in the disk reserve, each with an fsync.
	reservedAlertsMax = 200
	// reservedAnnotationsMax keeps a row within what kv.Batch.Relieves allows.
	reservedAnnotationsMax = 1 << 10
)

// ownDownAlert is the alert of docs/alerts.yml that also fires, without labels, while Varve's own metrics are absent.
const ownDownAlert = "VarveDown"

// withoutAbsence removes that result. A full disk refuses the metrics of a node that runs, and VarveDiskFull has paged.
func withoutAbsence(result promql.Vector) promql.Vector {
	return slices.DeleteFunc(slices.Clone(result), func(s promql.Sample) bool { return s.Metric.IsEmpty() })
}

// fullDisk returns the newest gap of a full disk if a restored alert can be from that time, or else nil.
// The gap covers those that it continues.
func (g *Group) fullDisk(at time.Time, found []gap.Gap) *gap.Gap {
	env := g.tenant.env
	all := append(g.tenant.ofCause(env.Gaps.list().All(), gap.Full), g.tenant.ofCause(found, gap.Full)...)
	slices.SortFunc(all, func(a, b *gap.Gap) int { return cmp.Compare(b.Max, a.Max) })
	tolerance := (env.OutageTolerance + g.interval + g.offset).Milliseconds()
	if len(all) == 0 || env.WarmUp == 0 || at.UnixMilli()-all[0].Max > tolerance {
		return nil
	}
	full := *all[0]
	for _, earlier := range all[1:] {
		if full.Min-earlier.Max <= tolerance && earlier.Min < full.Min {
			full.Min = earlier.Min
		}
	}
	return &full
}

// outlastFullDisk takes step 4 for an alert that is being restored.
func (g *Group) outlastFullDisk(w *waiting, at time.Time) {
	full := g.fullDisk(at, nil)
	wasFiring := w.stored() && w.State == promrules.StateFiring
	if full != nil && wasFiring && full.Min < g.tenant.started().UnixMilli() {
		w.seen = later(w.seen, time.UnixMilli(min(full.Max, g.tenant.started().UnixMilli())))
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
