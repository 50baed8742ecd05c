package alertmanager

import (
	"github.com/prometheus/alertmanager/eventrecorder"
	"github.com/prometheus/alertmanager/featurecontrol"
	"github.com/prometheus/alertmanager/notify"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/health"
)

type metrics struct {
	active, unsaved                prometheus.Gauge
	writeFailures, refused, missed prometheus.Counter
	lastError                      health.LastError
	// stages owns the library's metrics of notifications. They are hundreds of series, so
	// all tenants share them.
	stages *notify.PipelineBuilder
}

func newMetrics(r prometheus.Registerer, tenants tenantCollector) *metrics {
	m := &metrics{
		active: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "varve_alertmanager_active", Help: "1 while the embedded Alertmanager runs on this node.",
		}),
		unsaved: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "varve_alertmanager_unsaved_rows", Help: "Alerts, silences and log entries whose last change the store has refused.",
		}),
		writeFailures: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "varve_alertmanager_write_failures_total", Help: "Failed attempts to store the state of the embedded Alertmanager.",
		}),
		refused: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "varve_alertmanager_refused_alerts_total", Help: "Alerts refused as invalid or above a limit.",
		}),
		missed: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "varve_alertmanager_missed_notifications_total",
			Help: "Alerts that ended before a failing integration got them or their end.",
		}),
		stages: notify.NewPipelineBuilder(r, featurecontrol.NoopFlags{}, eventrecorder.NopRecorder()),
	}
	r.MustRegister(m.active, m.unsaved, m.writeFailures, m.refused, m.missed, tenants)
	return m
}

// tenantCollector collects the library's metrics of each tenant, with the label tenant.
type tenantCollector func() []*tenantState

// Describe implements prometheus.Collector. It describes nothing, as tenants come and go.
func (tenantCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c tenantCollector) Collect(to chan<- prometheus.Metric) {
	for _, t := range c() {
		if t.name != "" {
			prometheus.WrapCollectorWith(prometheus.Labels{"tenant": t.name}, t.registry).Collect(to)
		}
	}
}
