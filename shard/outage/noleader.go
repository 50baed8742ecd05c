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

// This file decides when a node sends the alert VarveNoLeader. Only a leader evaluates rules, so no rule can report
// that the leader is missing. server/noleader.go runs a NoLeader on each node.
//
// A shard is a group of nodes that replicate the same series and elect a leader. In a cluster with several shards, the
// leader of the first shard sends the notifications. While the first shard is unreachable, the leader of another shard
// sends them, and is called the deputy.

// startGrace is how long after its start a node sends no VarveNoLeader. The other nodes may still be starting.
const startGrace = 5 * time.Minute

// NoLeader sends the alert VarveNoLeader while this node has no leader, and resolves it afterwards.
type NoLeader struct {
	// Lacks reports whether the alert's condition holds: this node votes in elections, and knows no leader.
	Lacks func() bool
	// Begin is called before the first Send of each outage.
	Begin func()
	// Send gets the firing alert every resendEvery, and the resolved alert once at the end.
	Send        func(Alert)
	Node        string // this node's name
	ExternalURL func() string
	Now         func() time.Time
}

// Run sends and resolves the alert until ctx ends.
func (n NoLeader) Run(ctx context.Context) {
	// running is the time since the start, and lacking is the time without a leader. Both add up rounds of this loop
	// and ignore the clock. So a process that was suspended does not page when it wakes up.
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

// alert builds VarveNoLeader. Its labels are those of the rule in docs/alerts.yml, and do not name the node. So an
// Alertmanager merges the alerts of all nodes into one.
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

// HearsSender reports whether the heartbeats show another node that can send alerts about this node's shard. This node,
// whose name is self, then need not send VarveNoLeader. The other node is the leader of this shard, the leader of the
// first shard, or the deputy.
func (w *Watch) HearsSender(self string) bool {
	d := w.o.Directory
	// missFirst has the shards whose leaders say that they cannot reach the first shard.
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
	// The deputy counts only if its shard, and a majority of the shards besides the first, cannot reach the first
	// shard.
	further := len(d.Newest().Serving()) - 1
	return missFirst[w.DeputyShard()] && 2*len(missFirst) > further
}

// leadsNow reports whether a recent heartbeat of a node says that it leads its shard.
func leadsNow(h cluster.Member, now time.Time) bool {
	return h.Hints.Leads && now.Sub(h.Heard) < heardFor
}
