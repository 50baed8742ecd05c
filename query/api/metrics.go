package api

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/internal/metric"
)

type metrics struct {
	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	panics   prometheus.Counter
}

func newMetrics(registerer prometheus.Registerer) *metrics {
	with := metric.In(registerer, "varve_query_")
	return &metrics{
		requests: with.CounterVec("requests_total", "Requests to the read API, by handler and status code.", "handler", "code"),
		seconds: with.HistogramVec("request_seconds",
			"Time until the first byte of the response, by handler.", []float64{0.001, 0.005, 0.02, 0.1, 0.5, 2, 10, 60}, "handler"),
		panics: with.Counter("panics_total", "Requests to the read API that failed in an unexpected way."),
	}
}

func (m *metrics) served(handler string, code int, took time.Duration) {
	m.requests.WithLabelValues(handler, strconv.Itoa(code)).Inc()
	m.seconds.WithLabelValues(handler).Observe(took.Seconds())
}
