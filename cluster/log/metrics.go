package log

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics are the figures of all groups of a host, read when they are asked for.
type metrics struct {
	host  *Host
	descs []*prometheus.Desc
}

// figures are in the order of their values in Collect.
var figures = []struct {
	name, help string
	kind       prometheus.ValueType
}{
	{"term", "Term of the group.", prometheus.GaugeValue},
	{"leader", "1 if this node is the leader of the group.", prometheus.GaugeValue},
	{"applied_index", "Last entry that this node has applied.", prometheus.GaugeValue},
	{"committed_index", "Last entry that this node knows to be on a majority.", prometheus.GaugeValue},
	{"waiting_entries", "Committed entries that this node has not applied yet.", prometheus.GaugeValue},
	{"kept_bytes", "Bytes of the entries that are kept, roughly.", prometheus.GaugeValue},
	{"elections_total", "Leaders that this node has seen come.", prometheus.CounterValue},
	{"failed", "1 where the group has ended on this node.", prometheus.GaugeValue},
	{"disk_full", "1 if the disk space reserve keeps this node from being the leader.", prometheus.GaugeValue},
	{"refusing", "1 if this node is the leader and accepts only writes that free disk space.", prometheus.GaugeValue},
}

func newMetrics(h *Host) *metrics {
	m := &metrics{host: h}
	for _, f := range figures {
		m.descs = append(m.descs, prometheus.NewDesc("varve_log_"+f.name, f.help, []string{"group"}, nil))
	}
	return m
}

// Describe is part of prometheus.Collector.
func (m *metrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range m.descs {
		ch <- d
	}
}

// Collect is part of prometheus.Collector.
func (m *metrics) Collect(ch chan<- prometheus.Metric) {
	m.host.mu.RLock()
	defer m.host.mu.RUnlock()
	for _, g := range m.host.groups {
		s := g.Status()
		g.mu.Lock()
		elections := g.peers.elections
		g.mu.Unlock()
		values := []float64{
			float64(s.Term), number(s.Leader == s.ID), float64(s.Applied), float64(s.Committed),
			float64(s.Committed - min(s.Applied, s.Committed)), float64(s.Bytes), float64(elections), number(s.Err != nil),
			number(s.Full), number(g.Room() != nil),
		}
		for i, v := range values {
			ch <- prometheus.MustNewConstMetric(m.descs[i], figures[i].kind, v, strconv.Itoa(int(g.id)))
		}
	}
}

func number(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
