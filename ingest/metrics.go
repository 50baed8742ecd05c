package ingest

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/internal/metric"
)

// metrics are the numbers of a Handler.
type metrics struct {
	requests      *prometheus.CounterVec        // by protocol and class of status
	samples       [protocols]prometheus.Counter // by protocol
	histograms    [protocols]prometheus.Counter
	exemplars     [protocols]prometheus.Counter
	slowPath      [protocols]prometheus.Counter
	refused       *prometheus.CounterVec // by reason and kind
	lines         *prometheus.CounterVec // by protocol
	overloaded    prometheus.Counter
	decodeSeconds prometheus.Histogram
}

func newMetrics(reg prometheus.Registerer, received, decoded, large, parts *gate) *metrics {
	with := metric.In(reg, "varve_ingest_")
	samples := with.CounterVec("samples_total", "Float samples stored.", "protocol")
	histograms := with.CounterVec("histograms_total", "Native histogram samples stored.", "protocol")
	exemplars := with.CounterVec("exemplars_total", "Exemplars stored.", "protocol")
	slowPath := with.CounterVec("slow_path_samples_total",
		"Samples of remote write, OTLP and line protocol that missed the decoder's fast path, which costs CPU time. "+
			"New series may miss it. Remote write that is divided among shards or HA replicas is not counted.", "protocol")
	m := &metrics{
		requests:   with.CounterVec("requests_total", "Requests handled.", "protocol", "code"),
		refused:    with.CounterVec("refused_total", "What was refused, by reason and kind.", "reason", "kind"),
		lines:      with.CounterVec("unreadable_lines_total", "Lines that could not be read and were left out.", "protocol"),
		overloaded: with.Counter("overloaded_total", "Requests turned away because too much was in flight."),
		decodeSeconds: with.Histogram("decode_seconds",
			"Time to decompress and decode a request.", prometheus.ExponentialBuckets(50e-6, 4, 9)),
	}
	for p, name := range protocolNames[1:] {
		m.samples[p+1] = samples.WithLabelValues(name)
		m.histograms[p+1] = histograms.WithLabelValues(name)
		m.exemplars[p+1] = exemplars.WithLabelValues(name)
	}
	for _, p := range []protocol{version1, version2, influxLines, otlpMetrics} { // The others have one path.
		m.slowPath[p] = slowPath.WithLabelValues(protocolNames[p])
	}
	with.GaugeFunc("in_flight_bytes", "Bytes of uncompressed bodies and batches in flight.", func() float64 {
		used, _ := decoded.load()
		ofParts, _ := parts.load()
		ofLarge, _ := large.load()
		return float64(used + ofLarge + ofParts)
	})
	with.GaugeFunc("received_bytes", "Bytes of compressed bodies in flight.", func() float64 {
		used, _ := received.load()
		return float64(used)
	})
	with.GaugeFunc("waiting_requests", "Requests waiting for bytes in flight.", func() float64 {
		_, first := received.load()
		_, second := decoded.load()
		_, third := parts.load()
		_, fourth := large.load()
		return float64(first + second + third + fourth)
	})
	return m
}

// stored counts what a request stored and what it had refused.
func (m *metrics) stored(p protocol, o *account) {
	if o.lines.count > 0 {
		m.lines.WithLabelValues(protocolNames[p]).Add(float64(o.lines.count))
	}
	m.samples[p].Add(float64(o.Samples))
	m.histograms[p].Add(float64(o.Histograms))
	m.exemplars[p].Add(float64(o.Exemplars))
	if counter := m.slowPath[p]; counter != nil {
		counter.Add(float64(o.general))
	}
	for _, r := range o.Refused.All() {
		for _, k := range []struct {
			kind string
			n    int
		}{{"sample", r.Samples}, {"histogram", r.Histograms}, {"exemplar", r.Exemplars}} {
			if k.n > 0 {
				m.refused.WithLabelValues(string(r.Reason), k.kind).Add(float64(k.n))
			}
		}
	}
}

func (m *metrics) answered(p protocol, status int) {
	m.requests.WithLabelValues(protocolNames[p], string(rune('0'+status/100))+"xx").Inc()
}
