package rules

import (
	"context"
	"encoding/binary"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/model/labels"
	promrules "github.com/prometheus/prometheus/rules"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/rules/rows"
)

// Which region sends an alert:
//
//  1. A region claims its working rules, and those of their alerts that have its own name in the label. It never
//     leaves such an alert to a peer, so no two regions wait for each other.
//  2. Another region does not send an alert while the named region claims that very alert.
//  3. A new alert waits briefly for that claim, and its group looks again between the rounds.

const (
	// freshIntervals is for how many intervals an evaluation shows that a rule works.
	freshIntervals = 3
	// claimDelayMax is how long a claim may take from a peer's round to this node.
	claimDelayMax = 5 * time.Second
)

// Peers connects a ruler to other regions. The zero value is that of a node without any.
// Only Announce, AwaitCopies and AwaitRound may block.
type Peers struct {
	// Claimed returns when the region that an alert names has last made a claim, or the zero time if that is
	// too long ago. If it is nil, this region sends all alerts.
	Claimed func(tenant string, claim uint64, alert labels.Labels) time.Time
	// Delivers reports whether an alert passes this region's relabelling. If it is nil, no alert is claimed.
	Delivers func(tenant string, alert labels.Labels) bool
	// Announce gets the Phase and the metrics of a group before its first result. While it fails, the group writes
	// no samples, and still sends its alerts.
	Announce func(ctx context.Context, tenant string, every, phase int64, metrics []string) error
	// AwaitCopies returns once no copy stores results without knowing the present Schedules. It may be nil.
	AwaitCopies func(ctx context.Context, tenant string)
	// AwaitRound comes before the queries of a round with recordings (peers.go). It may be nil.
	AwaitRound func(context.Context, gap.Round)
}

// groupPeers is what a group keeps for the sake of other regions.
type groupPeers struct {
	left      leftAlerts
	announced *plan // the last one that Peers.Announce has accepted
	// begun is the last plan with a query offset that has had a result, first at begunAt (taken.go).
	begun   *plan
	begunAt time.Time
	// progress is read without the lock of the group.
	progress atomic.Pointer[progress]
}

// leftAlerts is what a group's last send has left to peers.
type leftAlerts struct {
	// unsent are the alerts that this region has certainly not sent since they began to fire.
	unsent map[rows.AlertID]bool
	// The send of round is repeated at again, unless that is zero.
	round, again time.Time
}

// fingerprint is equal for alerting rules that fire alike, whatever their group and their annotations.
func fingerprint(r *rule) uint64 {
	hold := strconv.FormatInt(int64(r.alerting.machine.HoldDuration()), 10)
	return xxhash.Sum64String(r.identity + "\xff" + r.inputs.Query + "\xff" + hold)
}

// claimOf names an alert in a state. The claim of a rule is its fingerprint.
func claimOf(rule uint64, alert labels.Labels, state promrules.AlertState) uint64 {
	return xxhash.Sum64(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte{byte(state)}, rule), alert.Hash()))
}

// claims returns those of a rule's alerts. An alert that a gap or a restart keeps from firing has none.
func (g *Group) claims(r *rule) (all []uint64) {
	env := g.tenant.env
	if g.settings.Peers.Delivers == nil || r.alerting == nil {
		return nil
	}
	tenant := env.TenantName(g.id.Tenant)
	r.alerting.each(func(a *promrules.Alert, may sending) {
		sent := a.State == promrules.StateFiring && may == sendAll
		coming := a.State == promrules.StatePending && r.alerting.waiting[a.Labels.Hash()] == nil
		own := a.Labels.Get(env.Gaps.Region.Name) == env.Gaps.Region.Value
		if (sent || coming) && own && g.settings.Peers.Delivers(tenant, a.Labels) {
			all = append(all, claimOf(r.fingerprint, a.Labels, a.State))
		}
	})
	slices.Sort(all)
	return all
}

// leaveToPeer reports whether a peer sends an alert, and notes that in g.peers.left.
// A region that may have sent an alert also resolves it.
func (g *Group) leaveToPeer(rule *origin, a *promrules.Alert, before leftAlerts) bool {
	env := g.tenant.env
	if g.settings.Peers.Claimed == nil {
		return false
	}
	id := rows.AlertID{Rule: rule.id, Labels: a.Labels.Hash()}
	justFired := a.FiredAt.Equal(g.peers.left.round) && a.LastSentAt.IsZero() && a.FiredAt.After(g.tenant.started())
	unsent := before.unsent[id] || justFired
	if a.State == promrules.StateFiring {
		sent, soon := g.peerSends(rule, a)
		if !sent && !soon {
			return false
		}
		if soon {
			g.peers.left.again = env.Now().Add(g.claimDelay())
		}
	}
	if unsent {
		if g.peers.left.unsent == nil {
			g.peers.left.unsent = map[rows.AlertID]bool{}
		}
		g.peers.left.unsent[id] = true
	}
	return unsent || a.State == promrules.StateFiring
}

// claimDelay ends before the next round, so an alert that fires for one round is still sent.
func (g *Group) claimDelay() time.Duration { return min(claimDelayMax, g.interval*4/5) }

// peerSends reports whether the peer has sent a firing alert, or may do so soon.
func (g *Group) peerSends(rule *origin, a *promrules.Alert) (sent, soon bool) {
	env := g.tenant.env
	tenant := env.TenantName(g.id.Tenant)
	works := g.settings.Peers.Claimed(tenant, rule.fingerprint, a.Labels)
	// A later claim of the rule ends that of the alert. The peer may have seen the end of the alert first, by
	// its samples or by its round, so a claim from about the time of this group's round still counts.
	ended := g.peers.left.round.Add(-claimDelayMax)
	if works.Before(ended) {
		ended = works
	}
	claims := func(state promrules.AlertState) bool {
		at := g.settings.Peers.Claimed(tenant, claimOf(rule.fingerprint, a.Labels, state), a.Labels)
		return !at.IsZero() && !at.Before(ended)
	}
	age := env.Now().Sub(a.FiredAt)
	switch {
	case claims(promrules.StateFiring):
		return true, false
	case claims(promrules.StatePending): // On equal samples the peer fires at most one round later.
		return false, age < g.interval+2*claimDelayMax
	}
	return false, !works.IsZero() && age < g.claimDelay()
}

// reclaim sends the alerts that their peer has not sent in time, if that is due or a round follows. It returns when
// it is due next, or the zero time.
func (g *Group) reclaim(ctx context.Context, beforeRound bool) time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	if again := g.peers.left.again; !again.IsZero() && (beforeRound || !g.tenant.env.Now().Before(again)) {
		g.send(ctx, g.peers.left.round)
	}
	return g.peers.left.again
}

// Claims returns what this node's groups promise to other regions, by the name of their tenant. The claims of
// alerts come before those of rules, which matter less.
func (r *Ruler) Claims() map[string][]uint64 {
	all := map[string][]uint64{}
	working := map[string][]uint64{}
	r.eachHealthy(func(tenant string, s *snapshot, rule int) {
		all[tenant] = append(all[tenant], s.claims[rule]...)
		working[tenant] = append(working[tenant], s.fingerprints[rule])
	})
	for tenant, rules := range working {
		all[tenant] = append(all[tenant], rules...)
	}
	return all
}

// Healthy returns the fingerprints of the alerting rules whose last round was recent and had no error, by
// the name of their tenant. It covers the groups that this node evaluates. It leaves out a rule whose
// pending gap can have series of this region.
func (r *Ruler) Healthy() map[string][]uint64 {
	all := map[string][]uint64{}
	r.eachHealthy(func(tenant string, s *snapshot, rule int) { all[tenant] = append(all[tenant], s.fingerprints[rule]) })
	return all
}

func (r *Ruler) eachHealthy(visit func(tenant string, s *snapshot, rule int)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.leading == nil {
		return
	}
	for id, t := range r.leading.tenants {
		name := r.env.TenantName(id)
		for _, s := range t.snapshots() {
			age := r.env.Now().Sub(s.LastEvaluation)
			if s.LastError != "" || age > freshIntervals*time.Duration(s.Interval*float64(time.Second)) {
				continue
			}
			for i, rule := range s.Rules {
				if s.fingerprints[i] != 0 && rule.Health == string(promrules.HealthGood) {
					visit(name, s, i)
				}
			}
		}
	}
}
