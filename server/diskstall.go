package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/notifier"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/members"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/replica/gaps"
)

// Nothing in this file may wait for the store, or ask for its free space: both hang on a stalled disk.

// problemStalled is the problem by which a member has the leader send VarveDiskStalled.
const problemStalled = "stalled"

// stall returns an error while the node's disk has stalled.
func (h *vitals) stall() error {
	store := h.store.Load()
	if store == nil {
		return nil
	}
	since, stalled := store.StalledSince()
	if !stalled {
		return nil
	}
	return fmt.Errorf("%s for %s", members.DiskStalled, time.Since(since).Round(time.Second))
}

func (h *vitals) stallFindings(context.Context) []health.Finding {
	since, stalled := h.store.Load().StalledSince()
	if !stalled {
		return nil
	}
	node := "the server"
	if m := h.member.Load(); m != nil {
		node = m.Name()
	}
	disk := health.Finding{
		Part: "disk", Kind: "disk-stalled", Severity: health.Problem, Figure: "Disk stalled", Since: since.UTC(),
		Text:   fmt.Sprintf("The disk of %s has stalled for %s.", node, time.Since(since).Round(time.Second)),
		Advice: "Bring the volume back. See docs/operating/NODE-FAILURES.md#the-disk-has-stalled",
	}
	writes := disk
	writes.Part = "writes"
	writes.Text = fmt.Sprintf("Writes to %s get 503, because its disk has stalled.", node)
	return []health.Finding{disk, writes}
}

// stallWatch acts on a stall of this node's disk, and hears of those of other nodes.
type stallWatch struct {
	b       *base
	alerts  *alerting
	gaps    *gaps.Keeper
	stalled bool // at the last look
}

// look returns the nodes whose disks have stalled.
func (w *stallWatch) look() []string {
	since, stalled := w.b.store.StalledSince()
	if stalled != w.stalled {
		w.stalled = stalled
		w.announce()
	}
	others := w.stalledMembers()
	if !stalled {
		return others
	}
	if !w.majorityWrites(others) {
		w.gaps.Stalled(time.Since(since))
	}
	return append(others, w.b.instance())
}

// announce tells of the start or the end of a stall.
func (w *stallWatch) announce() {
	a := w.alerts
	switch {
	case w.b.common != nil: // Another member takes over the rules, so the watchdog is right to go on.
		text := ""
		if w.stalled {
			text = "the disk has not responded for over 30 seconds: bring the volume back"
		}
		w.b.common.SetProblem(problemStalled, text)
	case w.stalled:
		for _, ended := range a.watchdogs.Stop(a.node.options.Now()) {
			a.deliver(ended.Tenant, ended.TenantName, []*notifier.Alert{&ended.Alert})
		}
	default:
		a.watchdogs.Resume()
	}
}

func (w *stallWatch) stalledMembers() (names []string) {
	if w.b.common == nil {
		return nil
	}
	for _, m := range w.b.common.Heard() {
		if m.State != cluster.Down && m.Notes != nil && m.Notes.Problems[problemStalled] != "" {
			names = append(names, m.Name)
		}
	}
	return names
}

// majorityWrites reports whether this node's shard stores samples without this node and the stalled ones.
func (w *stallWatch) majorityWrites(stalled []string) bool {
	c := w.b.common
	if c == nil {
		return false
	}
	voters := c.Voters() // No write waits for a replica without a vote.
	working := 0
	for _, r := range c.calls().Replicas(c.Shards().Shard()) {
		writes := !r.Self && !r.Silent && !slices.Contains(stalled, r.Name)
		if writes && slices.Contains(voters, r.Name) {
			working++
		}
	}
	return working > len(voters)/2
}
