package tsdb

import (
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/varve-db/varve/internal/metric"
)

// addPrometheusNames repeats the counters that the alerts of Prometheus's mixin read, under its names.
func (m *metrics) addPrometheusNames() {
	repeat := func(name, help string, labels prometheus.Labels, counters ...prometheus.Counter) {
		options := prometheus.CounterOpts{Name: "prometheus_tsdb_" + name, Help: help, ConstLabels: labels}
		metric.Add(m.with, prometheus.NewCounterFunc(options, func() (sum float64) {
			for _, c := range counters {
				var read dto.Metric
				_ = c.Write(&read) // A counter's Write does not fail.
				sum += read.GetCounter().GetValue()
			}
			return sum
		}))
	}
	const appended, help = "head_samples_appended_total", "Total number of appended samples."
	repeat(appended, help, prometheus.Labels{"type": "float"}, m.samples)
	repeat(appended, help, prometheus.Labels{"type": "histogram"}, m.histograms)
	repeat("compactions_failed_total", "Seals that failed.", nil, m.seals.failures)
}
