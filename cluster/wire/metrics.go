package wire

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/internal/metric"
)

type metrics struct {
	all       *metric.Set
	sent      prometheus.Counter
	received  prometheus.Counter
	dropped   prometheus.Counter
	connected prometheus.Gauge
}

func newMetrics(r prometheus.Registerer) *metrics {
	with := metric.In(r, "varve_wire_")
	return &metrics{
		all:      with,
		sent:     with.Counter("sent_bytes_total", "Bytes of messages that were sent to other members of the cluster."),
		received: with.Counter("received_bytes_total", "Bytes of messages that came from other members of the cluster."),
		dropped: with.Counter("dropped_messages_total",
			"Messages to members that were not reached, or too slow. The log repeats what is still needed."),
		connected: with.Gauge("connected_members", "Other members of the cluster with a connection."),
	}
}
