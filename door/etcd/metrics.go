package etcd

import (
	"path"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"google.golang.org/grpc/status"

	"github.com/varve-db/varve/model/revision"
)

type metrics struct {
	calls       *prometheus.CounterVec
	connections prometheus.Gauge
	events      prometheus.Counter
}

func newMetrics(registerer prometheus.Registerer, store *revision.Store) *metrics {
	with := promauto.With(registerer)
	gauge := func(name, help string, read func(revision.Stats) int64) {
		with.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(read(store.Stats())) })
	}
	counter := func(name, help string, read func(revision.Stats) int64) {
		with.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 { return float64(read(store.Stats())) })
	}
	gauge("varve_etcd_revision", "Newest revision of etcd's keys on this node.", func(s revision.Stats) int64 { return s.Revision })
	gauge("varve_etcd_watchers", "Watchers on this node.", func(s revision.Stats) int64 { return int64(s.Watchers) })
	gauge("varve_etcd_leases", "Leases, on the leader.", func(s revision.Stats) int64 { return int64(s.Leases) })
	counter("varve_etcd_expired_leases_total", "Leases that this node has expired.", func(s revision.Stats) int64 { return s.Expired })
	counter("varve_etcd_damaged_rows_total", "Times that a damaged row was skipped.", func(s revision.Stats) int64 { return s.DamagedRows })
	return &metrics{
		calls:       with.NewCounterVec(prometheus.CounterOpts{Name: "varve_etcd_calls_total", Help: "Ended calls of etcd's clients."}, []string{"method", "code"}),
		connections: with.NewGauge(prometheus.GaugeOpts{Name: "varve_etcd_connections", Help: "Connections of etcd's clients."}),
		events:      with.NewCounter(prometheus.CounterOpts{Name: "varve_etcd_events_total", Help: "Events sent to watchers."}),
	}
}

func (m *metrics) count(method string, err error) {
	m.calls.WithLabelValues(path.Base(method), status.Code(err).String()).Inc()
}
