package ha

import "github.com/prometheus/client_golang/prometheus"

type metrics struct {
	switches, standby, overflow, replayed, overlapping, filled, unfilled prometheus.Counter
}

func newMetrics(t *Tracker) *metrics {
	all := []prometheus.Collector{newDoubtMetrics(t)}
	counter := func(name, help string) prometheus.Counter {
		c := prometheus.NewCounter(prometheus.CounterOpts{Name: "varve_ha_" + name, Help: help})
		all = append(all, c)
		return c
	}
	gauge := func(name, help string, value func() int64) {
		all = append(all, prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "varve_ha_" + name, Help: help}, func() float64 {
			t.mu.Lock()
			defer t.mu.Unlock()
			return float64(value())
		}))
	}
	m := &metrics{
		switches:    counter("switches_total", "Switches of an HA pair to another replica."),
		standby:     counter("standby_samples_total", "Samples accepted from replicas that are not elected."),
		overflow:    counter("overflow_samples_total", "Samples of standbys that the buffer dropped early, or had no memory to compare."),
		replayed:    counter("replayed_samples_total", "Samples taken from the buffer after a switch."),
		overlapping: counter("overlapping_samples_total", "Samples of elected replicas left out because another replica covers their time."),
		filled:      counter("filled_samples_total", "Samples taken from the buffer to fill what the elected replica skipped."),
		unfilled:    counter("unfilled_samples_total", "Acknowledged samples of HA pairs that were dropped although they might have filled a hole."),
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
	if t.options.Registerer != nil {
		t.options.Registerer.MustRegister(all...)
	}
	return m
}
