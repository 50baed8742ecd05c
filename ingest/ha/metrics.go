package ha

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/internal/metric"
)

type metrics struct {
	switches, standby, overflow, replayed, overlapping, filled, unfilled prometheus.Counter
}

func newMetrics(t *Tracker) *metrics {
	with := metric.In(t.options.Registerer, "varve_ha_")
	t.collectDoubts(with)
	gauge := func(name, help string, value func() int64) {
		with.GaugeFunc(name, help, func() float64 {
			t.mu.Lock()
			defer t.mu.Unlock()
			return float64(value())
		})
	}
	m := &metrics{
		switches: with.Counter("switches_total", "Switches of an HA pair to another replica."),
		standby:  with.Counter("standby_samples_total", "Samples accepted from replicas that are not elected."),
		overflow: with.Counter("overflow_samples_total",
			"Samples of standbys that the buffer dropped early, or had no memory to compare."),
		replayed: with.Counter("replayed_samples_total", "Samples stored from the buffer after a switch."),
		overlapping: with.Counter("overlapping_samples_total",
			"Samples of elected replicas left out because another replica covers their time."),
		filled: with.Counter("filled_samples_total", "Samples stored from the buffer to fill what the elected replica skipped."),
		unfilled: with.Counter("unfilled_samples_total",
			"Acknowledged samples of HA pairs that were dropped although they might have filled a hole."),
	}
	gauge("pairs", "HA pairs for which this node elects.", func() (n int64) {
		for _, p := range t.pairs {
			if p.tenure != (tenure{}) {
				n++
			}
		}
		return n
	})
	gauge("buffer_bytes", "Memory for the requests of standbys.", func() int64 { return t.buffered })
	gauge("series_bytes", "Memory for finding the holes in the series of HA pairs.", t.tracked.Load)
	gauge("lag_seconds", "How far the slowest replica that writes is behind the newest one of its pair.", func() (most int64) {
		t.eachWriterLocked(func(r *replica) { most = max(most, int64(r.lag.Seconds())) })
		return most
	})
	gauge("foreign_senders", "Standbys that send series which the elected replica of their pair does not send.", func() (n int64) {
		t.eachWriterLocked(func(r *replica) {
			if !r.foreign.IsZero() {
				n++
			}
		})
		return n
	})
	return m
}
