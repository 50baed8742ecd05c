package outage

import (
	"context"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/notifier"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
)

// startGrace is how long after its start a node sends no VarveNoLeader. The other nodes may still be starting.
const startGrace = 5 * time.Minute

// NoLeader sends the alert VarveNoLeader from a voter. Only leaders evaluate rules, so no rule can report their absence.
type NoLeader struct {
	// Lacks reports whether this node votes and knows no leader.
	Lacks func() bool
	// Begin is called before the first Send of each outage.
	Begin func()
	// Send gets the firing alert again and again, and at last the resolved one.
	Send        func(Alert)
	Node        string // this node's name
	ExternalURL func() string
	Now         func() time.Time
}

// Run sends and resolves the alert until ctx ends.
func (n NoLeader) Run(ctx context.Context) {
	// Both durations count looks, so a process that was suspended does not page when it wakes up.
	var running, lacking time.Duration
	var firing *alarm
	for sleep.For(ctx, lookEvery) {
		running += lookEvery
		now := n.Now()
		if !n.Lacks() {
			if firing != nil {
				n.Send(n.alert(firing.fired, now))
			}
			lacking, firing = 0, nil
			continue
		}
		lacking += lookEvery
		if firing == nil && lacking > alertAfter && running >= startGrace {
			firing = &alarm{fired: now}
			n.Begin()
		}
		if firing != nil && now.Sub(firing.sent) >= resendEvery {
			firing.sent = now
			n.Send(n.alert(firing.fired, now.Add(validFor)))
		}
	}
}

// alert has the labels of the rule in docs/alerts.yml, so an Alertmanager takes the alerts of all senders for one.
func (n NoLeader) alert(fired, ends time.Time) Alert {
	return &notifier.Alert{
		Labels: labels.FromStrings(labels.AlertName, "VarveNoLeader", "severity", "critical"),
		Annotations: labels.FromStrings(
			"summary", "The node "+n.Node+" cannot reach a majority of the nodes, and has no leader",
			"description", "Either "+n.Node+" is cut off and the others go on, or the majority is lost. "+
				"Without a majority, writes get 503, no target is scraped and no rule is evaluated.",
			"action", "Start the nodes that are down, or repair the network. `varve cluster status` names them. "+
				"Reset the cluster only if most nodes are gone for good.",
			"runbook_url", n.ExternalURL()+"/#/manual?page=operating/CLUSTER-FAILURES&section=the-cluster-has-no-leader"),
		StartsAt: fired, EndsAt: ends,
	}
}

// HearsSender reports whether the heartbeats show another node that sends the alerts about this node's shard. That is
// the leader of this shard, the leader of the first shard, or the deputy. Self is this node's name.
func (w *Watch) HearsSender(self string) bool {
	d := w.o.Directory
	missFirst := map[placement.Number]bool{}
	for _, h := range w.o.Heard() {
		if !leadsNow(h, w.o.Now()) || h.Name == self {
			continue
		}
		shard := placement.Number(h.Place.Number())
		if shard == d.Shard() || shard == placement.First {
			return true
		}
		if h.Hints.MissesFirst {
			missFirst[shard] = true
		}
	}
	further := len(d.Newest().Serving()) - 1
	return missFirst[w.DeputyShard()] && 2*len(missFirst) > further
}

// leadsNow reports whether a recent heartbeat of a node says that it leads its shard.
func leadsNow(h cluster.Member, now time.Time) bool {
	return h.Hints.Leads && now.Sub(h.Heard) < heardFor
}
