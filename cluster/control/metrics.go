package control

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/cluster/placement"
)

func describeMetric(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("varve_cluster_shard_"+name, help, []string{"shard"}, nil)
}

var (
	descSlots    = describeMetric("slots", "Slots that a shard owns, of 16384.")
	descSeries   = describeMetric("series", "Series that a shard has in memory.")
	descLeader   = describeMetric("leaderless", "1 while a shard has no majority, as far as the leader of shard 1 can tell.")
	descFull     = describeMetric("full", "1 while a shard lacks the disk space to take samples.")
	descDetour   = describeMetric("detour", "1 while other shards take the slots of a shard.")
	descZone     = describeMetric("majority_in_one_zone", "1 if one zone has a majority of a shard's nodes.")
	descMoveIdle = describeMetric("move_idle_seconds", "Time since a shard last got on with moving or erasing history; 0 without such work or while paused.")

	descReplacements = prometheus.NewDesc("varve_cluster_replacements",
		"Replacements of nodes by state: planned while a node is down, blocked, or running.", []string{"state"}, nil)
)

// Describe implements prometheus.Collector.
func (*Control) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{descSlots, descSeries, descLeader, descFull, descDetour, descZone, descMoveIdle} {
		to <- d
	}
	to <- descReplacements
}

// Collect implements prometheus.Collector. Only the first shard's leader has these metrics, and those
// of shards only once the cluster has a map.
func (c *Control) Collect(to chan<- prometheus.Metric) {
	last := c.last.Load()
	if last == nil {
		return
	}
	counts := map[string]float64{Planned: 0, Blocked: 0, Running: 0}
	for _, r := range last.jobs.Replacements {
		counts[r.State]++
	}
	for state, count := range counts {
		to <- prometheus.MustNewConstMetric(descReplacements, prometheus.GaugeValue, count, state)
	}
	if last.status == nil {
		return
	}
	one := map[bool]float64{true: 1}
	for _, s := range last.status.Shards {
		if s.State != placement.Active && s.State != placement.Draining {
			continue
		}
		idle := 0.0
		if advanced, works := last.advanced[s.Number]; works {
			idle = c.options.Now().Sub(advanced).Seconds()
		}
		for d, value := range map[*prometheus.Desc]float64{
			descSlots: float64(s.Slots), descSeries: float64(s.Series), descLeader: one[!s.led()], descFull: one[s.Full],
			descDetour: one[s.Detour != nil], descZone: one[s.MajorityZone != ""], descMoveIdle: idle,
		} {
			to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, strconv.Itoa(int(s.Number)))
		}
	}
}
