package ha

import "github.com/prometheus/client_golang/prometheus"

type metrics struct {
	switches, standby, overflow, replayed, overlapping prometheus.Counter
}

func newMetrics(t *Tracker) *metrics {
	var all []prometheus.Collector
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
		overflow:    counter("overflow_samples_total", "Samples of standbys that the full buffer dropped early."),
		replayed:    counter("replayed_samples_total", "Samples taken from the buffer after a switch."),
		overlapping: counter("overlapping_samples_total", "Samples dropped after a switch because the previous replica covers their time."),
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
	if t.options.Registerer != nil {
		t.options.Registerer.MustRegister(all...)
	}
	return m
}
