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
)

// Describe implements prometheus.Collector.
func (*Control) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{descSlots, descSeries, descLeader, descFull, descDetour, descZone, descMoveIdle} {
		to <- d
	}
}

// Collect implements prometheus.Collector. Only the first shard's leader has these metrics, once the cluster has grown.
func (c *Control) Collect(to chan<- prometheus.Metric) {
	last := c.last.Load()
	if last == nil || last.status == nil {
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
			descSlots: float64(s.Slots), descSeries: float64(s.Series), descLeader: one[!s.Majority], descFull: one[s.Full],
			descDetour: one[s.Detour != nil], descZone: one[s.MajorityZone != ""], descMoveIdle: idle,
		} {
			to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, strconv.Itoa(int(s.Number)))
		}
	}
}
