package log

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/internal/metric"
)

// newMetrics returns the figures of all groups of a host, read when they are asked for.
func newMetrics(h *Host) prometheus.Collector {
	with := metric.In(nil, "varve_log_")
	term := with.Declare("term", "Term of the group.", "group")
	leader := with.Declare("leader", "1 if this node is the leader of the group.", "group")
	applied := with.Declare("applied_index", "Last entry that this node has applied.", "group")
	committed := with.Declare("committed_index", "Last entry that this node knows to be on a majority.", "group")
	waiting := with.Declare("waiting_entries", "Committed entries that this node has not applied yet.", "group")
	kept := with.Declare("kept_bytes", "Bytes of the entries that are kept, roughly.", "group")
	elections := with.Declare("elections_total", "Leaders that this node has seen come.", "group")
	failovers := with.Declare("failovers_total", "Elections that this node has won without a handover from the last leader.", "group", "shard")
	failed := with.Declare("failed", "1 where the group has ended on this node.", "group")
	full := with.Declare("disk_full", "1 if the disk space reserve keeps this node from being the leader.", "group")
	refusing := with.Declare("refusing", "1 if this node is the leader and accepts only writes that free disk space.", "group")
	return with.Collect(func(to metric.Scrape) {
		h.mu.RLock()
		defer h.mu.RUnlock()
		for _, g := range h.groups {
			s := g.Status()
			g.mu.Lock()
			seen := g.peers.elections
			won := g.peers.failovers
			g.mu.Unlock()
			group := strconv.Itoa(int(g.id))
			term(to, float64(s.Term), group)
			leader(to, metric.OneIf(s.Leader == s.ID), group)
			applied(to, float64(s.Applied), group)
			committed(to, float64(s.Committed), group)
			waiting(to, float64(s.Committed-min(s.Applied, s.Committed)), group)
			kept(to, float64(s.Bytes), group)
			elections(to, float64(seen), group)
			failovers(to, float64(won), group, h.options.Shard)
			failed(to, metric.OneIf(s.Err != nil), group)
			full(to, metric.OneIf(s.Full), group)
			refusing(to, metric.OneIf(g.Room() != nil), group)
		}
	})
}
