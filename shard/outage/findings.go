package outage

import (
	"fmt"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/health"
)

// Findings says at a leader what goes on without a shard, and what does not. Evaluates says that this node runs its
// rule groups, and embedded that the embedded Alertmanager is configured.
func (w *Watch) Findings(evaluates, embedded bool) (all []health.Finding) {
	if !w.o.Group.View().Here {
		return nil
	}
	say := func(part, kind string, severity health.Severity, lacking placement.Number, format string, args ...any) {
		all = append(all, health.Finding{
			Part: part, Kind: kind, Severity: severity, Text: fmt.Sprintf(format, args...), Link: "#/cluster",
			Advice: fmt.Sprintf("Start the nodes of shard %d, or repair their links. See docs/operating/SHARD-FAILURES.md#bring-a-shard-back", lacking),
		})
	}
	const first = placement.First
	m, own := w.o.Directory.Newest(), w.o.Directory.Shard()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.leftOut {
		say("alerts", "groups-moved", health.Warning, n, "Shard %d does not respond, and other shards evaluate its rule groups.", n)
	}
	if w.since.IsZero() {
		if w.missesLocked() {
			say("alerts", "shard-1-missed", health.Warning, first,
				"Shard %d does not reach shard 1, and sends no alerts. Too few shards agree that shard 1 is unreachable.", own)
		}
		return all
	}
	say("cluster", "shard-1-away", health.Problem, first, "Shard 1 is unreachable, and the other shards go on with their samples and rules. "+
		"Its keys, new tenants, edits, silences, detours and retention wait.")
	if w.owns(first) {
		say("alerts", "groups-stopped", health.Problem, first, "The rule groups of shard 1 are not evaluated until it returns.")
	}
	for _, n := range m.Working() {
		if n != first && !w.ledLocked(n) || n == own && !evaluates {
			say("alerts", "groups-stopped", health.Problem, first,
				"The rule groups of shard %d are not evaluated until shard 1 returns.", n)
		}
	}
	if n := w.DeputyShard(); embedded && !w.ledLocked(n) {
		say("notifications", "no-deputy", health.Problem, n,
			"The embedded Alertmanager does not run: shard 1 is unreachable, and its deputy, shard %d, has no leader.", n)
	}
	return all
}
