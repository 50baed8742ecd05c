package rules

import (
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"
	promrules "github.com/prometheus/prometheus/rules"
)

// freshIntervals is for how many intervals an evaluation shows that a rule works.
const freshIntervals = 3

// fingerprint is equal for alerting rules that fire alike, whatever their group and their annotations.
func fingerprint(r *rule) uint64 {
	return xxhash.Sum64String(r.identity + "\xff" + r.query + "\xff" + strconv.FormatInt(int64(r.alerting.machine.HoldDuration()), 10))
}

// leftToOther reports whether somebody else sends an alert. Whoever has sent an alert also resolves it.
func (g *Group) leftToOther(rule *origin, a *promrules.Alert) bool {
	sent := g.settings.SentElsewhere
	if sent == nil || a.State == promrules.StateInactive && !a.LastSentAt.IsZero() {
		return false
	}
	return sent(g.tenant.env.TenantName(g.id.Tenant), rule.fingerprint, a.Labels)
}

// Healthy returns the fingerprints of the alerting rules whose last round was recent and had no error, by
// the name of their tenant. It covers the groups that this node evaluates. It leaves out a rule whose
// pending gap can have series of this region.
func (r *Ruler) Healthy() map[string][]uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.leading == nil {
		return nil
	}
	all := map[string][]uint64{}
	for id, t := range r.leading.tenants {
		name := r.env.TenantName(id)
		for _, s := range t.snapshots() {
			age := r.env.Now().Sub(s.LastEvaluation)
			if s.LastError != "" || age > freshIntervals*time.Duration(s.Interval*float64(time.Second)) {
				continue
			}
			for i, rule := range s.Rules {
				if s.fingerprints[i] != 0 && rule.Health == string(promrules.HealthGood) {
					all[name] = append(all[name], s.fingerprints[i])
				}
			}
		}
	}
	return all
}
