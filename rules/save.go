package rules

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/prometheus/notifier"
	promrules "github.com/prometheus/prometheus/rules"
	"github.com/prometheus/prometheus/util/strutil"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/rules/rows"
)

// savedAlert is what decides whether an alert's row is written again.
type savedAlert struct {
	rows.Times
	query string
}

// sending says which states of an alert may be sent.
type sending int

const (
	sendAll sending = iota
	sendResolved
	sendNothing
)

// eachAlert visits the alerts of all rules, removed ones too.
func (g *Group) eachAlert(visit func(rule *origin, a *promrules.Alert, may sending)) {
	for _, r := range g.rules {
		if r.alerting == nil {
			continue
		}
		r.alerting.each(func(a *promrules.Alert, may sending) { visit(&r.origin, a, may) })
	}
	for _, old := range g.retired {
		for _, w := range old.alerts {
			may := sendResolved
			switch {
			case old.moved():
				may = sendNothing
			case old.stranded && !w.muted && !w.stored():
				may = sendAll // like those of a failing rule
			}
			visit(&old.origin, &w.Alert, may)
		}
	}
}

func formatValue(v float64) string { return strconv.FormatFloat(v, 'e', -1, 64) }

func timesOf(a *promrules.Alert) rows.Times {
	return rows.Times{Active: a.ActiveAt, Fired: a.FiredAt, KeepFiring: a.KeepFiringSince, Resolved: a.ResolvedAt}
}

func rowOf(rule *origin, a *promrules.Alert, at time.Time) rows.Alert {
	return rows.Alert{
		ID: rows.AlertID{Rule: rule.id, Labels: a.Labels.Hash()}, Labels: a.Labels, Annotations: a.Annotations,
		Value: formatValue(a.Value), Query: rule.query, Saved: at, Times: timesOf(a),
	}
}

// saveAlerts writes the alerts whose state differs from the stored one. A round without a change
// writes nothing. What fails is tried again in the next round.
func (g *Group) saveAlerts(ctx context.Context, at time.Time) {
	if g.tenant.env.store == nil || g.tenant.env.Shards.FirstAway() {
		return
	}
	var changes []rows.Alert // zero Times delete the row
	unrestored := g.unrestoredAlerts()
	present := make(map[rows.AlertID]bool, len(g.alerts.saved))
	g.eachAlert(func(rule *origin, a *promrules.Alert, _ sending) {
		id := rows.AlertID{Rule: rule.id, Labels: a.Labels.Hash()}
		if present[id] = true; g.alerts.saved[id] != (savedAlert{timesOf(a), rule.query}) {
			changes = append(changes, rowOf(rule, a, cmp.Or(unrestored[a], at)))
		}
	})
	for id := range g.alerts.saved {
		if !present[id] {
			changes = append(changes, rows.Alert{ID: id})
		}
	}
	for len(changes) > 0 {
		n, err := g.saveBatch(ctx, changes, false)
		if err != nil {
			g.tenant.env.metrics.writeFailures.Inc()
			g.problem = fmt.Errorf("store the state of alerts: %w", err)
			g.saveInReserve(ctx, at, changes)
			return
		}
		changes = changes[n:]
	}
	g.releaseOffers()
}

// unrestoredAlerts returns the stored time of each alert that awaits its first round after a start. A new row keeps that
// time, or the next leader would not see the outage.
func (g *Group) unrestoredAlerts() (saved map[*promrules.Alert]time.Time) {
	for _, r := range g.rules {
		if r.alerting == nil || r.alerting.restored {
			continue
		}
		if saved == nil {
			saved = map[*promrules.Alert]time.Time{}
		}
		for _, w := range r.alerting.waiting {
			if w.stored() {
				saved[&w.Alert] = w.seen
			}
		}
	}
	return saved
}

// saveBatch writes as many changes as one batch holds, and returns their number.
func (g *Group) saveBatch(ctx context.Context, changes []rows.Alert, inReserve bool) (n int, err error) {
	var batch kv.Batch
	for size := 0; n < len(changes) && size < batchBytesMax; n++ {
		key := g.id.AlertKey(changes[n].ID)
		if size += len(key); changes[n].Active.IsZero() {
			batch.Delete(key)
			continue
		}
		value, err := rows.Encode(changes[n])
		if err != nil {
			return 0, err
		}
		if inReserve {
			batch.Delete(key) // A deletion lets a small batch pass on a full disk.
		}
		batch.Set(key, value)
		size += len(value)
	}
	err = g.tenant.env.apply(ctx, g.tenant.lease, g.id, &batch)
	for _, change := range changes[:n] {
		switch {
		case errors.Is(err, kv.ErrUnconfirmed):
			g.alerts.saved[change.ID] = savedAlert{} // differs from every state, and from none
		case err != nil:
		case change.Active.IsZero():
			delete(g.alerts.saved, change.ID)
		default:
			g.alerts.saved[change.ID] = savedAlert{change.Times, change.Query}
		}
	}
	return n, err
}

// apply writes rows of a group in the first shard. Held is nil in that shard.
func (e *environment) apply(ctx context.Context, held *lease, group rows.GroupID, batch *kv.Batch) error {
	if held != nil {
		return held.save(ctx, group, batch)
	}
	return e.store.Apply(batch, kv.Sync)
}

// validSends is for how many sends a firing alert stays valid at the Alertmanager.
const validSends = 4

// validWithShards outlasts the move of a group off a silent shard. It is the validity of the default ResendDelay.
const validWithShards = 4 * time.Minute

// validFor returns how long a firing alert stays valid at the Alertmanager.
func (g *Group) validFor() time.Duration {
	valid := validSends * max(g.interval, g.tenant.env.ResendDelay)
	if g.tenant.env.Shards.Sharded() {
		return max(valid, validWithShards)
	}
	return valid
}

// sentTogether bounds the alerts of one send. The embedded Alertmanager makes maps of their labels.
const sentTogether = 2000

// send hands on the alerts that fire or were resolved, if that is news or ResendDelay has passed.
// The alerts of a failing rule are sent too: otherwise the Alertmanager would resolve them.
func (g *Group) send(ctx context.Context, at time.Time) {
	env := g.tenant.env
	var due []*promrules.Alert
	var outgoing []*notifier.Alert
	var link, linked string
	before := g.peers.left
	g.peers.left = leftAlerts{round: at}
	// A slow round delays the next send, so the time that it took counts like an interval.
	validUntil := at.Add(max(g.validFor(), validSends*env.Now().Sub(at)))
	g.eachAlert(func(rule *origin, a *promrules.Alert, may sending) {
		if may == sendNothing || may == sendResolved && a.State == promrules.StateFiring {
			return
		}
		if a.State == promrules.StatePending || !a.ResolvedAt.After(a.LastSentAt) && !at.After(a.LastSentAt.Add(env.ResendDelay)) {
			return
		}
		if g.leaveToPeer(rule, a, before) {
			return
		}
		if query := rule.query; query != linked {
			link, linked = g.settings.ExternalURL.String()+strutil.TableLinkForExpression(query), query
			if rule.dialect != "" {
				link += "&g0.dialect=" + rule.dialect
			}
		}
		out := &notifier.Alert{Labels: a.Labels, Annotations: a.Annotations, StartsAt: a.FiredAt, EndsAt: a.ResolvedAt, GeneratorURL: link}
		if out.EndsAt.IsZero() {
			out.EndsAt = validUntil
		}
		due, outgoing = append(due, a), append(outgoing, out)
	})
	if len(due) == 0 {
		return
	}
	stormsFirst(outgoing)
	for piece := range slices.Chunk(outgoing, sentTogether) {
		if err := cmp.Or(g.deliver(ctx, piece), ctx.Err()); err != nil {
			g.problem = fmt.Errorf("send alerts: %w", err)
			return
		}
	}
	for _, a := range due {
		a.LastSentAt = at
	}
}

// stormsFirst moves the alerts of rules that have very many to the front, since a full queue drops its oldest alerts.
func stormsFirst(alerts []*notifier.Alert) {
	const storm = 1000
	named := map[string]int{}
	for _, a := range alerts {
		named[a.Name()]++
	}
	slices.SortStableFunc(alerts, func(a, b *notifier.Alert) int { return named[b.Name()]/storm - named[a.Name()]/storm })
}

// deliver sends alerts if this node still has the group. The outside Alertmanagers do not wait for a deputy.
func (g *Group) deliver(ctx context.Context, alerts []*notifier.Alert) error {
	env := g.tenant.env
	err := env.Confirm(ctx)
	alone := env.Shards.FirstAway()
	if held := g.tenant.lease; held != nil && err == nil && !alone {
		_, err = held.ask(ctx, Request{Group: g.id, Alerts: alerts}) // Others get the alerts only after the first shard.
	}
	if err != nil {
		return err
	}
	env.Send(g.id.Tenant, alerts...)
	if !alone {
		return nil
	}
	return env.Shards.Deputy(ctx, g.id.Tenant, env.TenantName(g.id.Tenant), alerts)
}
