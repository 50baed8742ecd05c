package query

import (
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/util/stats"

	"github.com/varve-db/varve/internal/metric"
)

type metrics struct {
	queueSeconds prometheus.Histogram
	rejected     *prometheus.CounterVec
	samples      prometheus.Counter
	samplesRead  prometheus.Counter
	series       prometheus.Counter
	bytes        prometheus.Counter
	limits       *prometheus.CounterVec
	executed     *prometheus.CounterVec
	seconds      *prometheus.HistogramVec
	killed       prometheus.Counter
}

func newMetrics(registerer prometheus.Registerer, g *gate) *metrics {
	with := metric.In(registerer, "")
	m := &metrics{
		queueSeconds: with.Histogram("varve_query_queue_seconds",
			"How long queries waited for a slot.", []float64{0.001, 0.01, 0.1, 1, 10, 60}),
		rejected:    with.CounterVec("varve_query_rejected_total", "Queries that got no slot or no turn, by reason.", "reason"),
		samples:     with.Counter("varve_query_samples_total", "Samples that queries loaded, a window's once per step."),
		samplesRead: with.Counter("varve_query_samples_read_total", "Samples that queries read, each once per selector."),
		series:      with.Counter("varve_query_series_total", "Series that queries' selectors read."),
		bytes:       with.Counter("varve_query_chunk_bytes_total", "Bytes of chunks that queries decoded."),
		limits:      with.CounterVec("varve_query_limit_exceeded_total", "Queries that ended at a limit, by limit.", "limit"),
		executed: with.CounterVec("varve_query_executed_total",
			"Queries that were evaluated, by executor and whether they failed.", "executor", "outcome"),
		seconds: with.HistogramVec("varve_query_seconds",
			"How long queries took, with the time in the queue, by kind: instant or range.",
			[]float64{0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1, 3, 10, 30, 100}, "kind"),
		killed: with.Counter("varve_query_killed_total", "Queries that an operator ended."),
	}
	with.GaugeFunc("varve_query_active", "Queries that hold a slot.", func() float64 { return float64(g.load().running) })
	with.GaugeFunc("prometheus_engine_queries", "Queries that hold a slot or wait for one.", func() float64 {
		load := g.load()
		return float64(load.running + load.waiting)
	})
	with.GaugeFunc("prometheus_engine_queries_concurrent_max", "Queries that may run at once.", func() float64 { return float64(g.slots) })
	with.GaugeFunc("varve_query_queue_length",
		"Queries that wait for a slot, a turn, memory or an equal query.", func() float64 { return float64(g.load().waiting) })
	with.GaugeFunc("varve_query_archive_active",
		"Queries that hold slots for archived days.", func() float64 { return float64(g.archive.inside.Load()) })
	with.GaugeFunc("varve_query_archive_queue_length",
		"Queries that wait for slots for archived days.", func() float64 { return float64(g.archive.waiting()) })
	return m
}

func (m *metrics) queued(waited time.Duration, err error) {
	m.queueSeconds.Observe(waited.Seconds())
	m.reject(err)
}

// reject counts a query that has got no slot, unless err is nil.
func (m *metrics) reject(err error) {
	var canceled promql.ErrQueryCanceled
	switch {
	case err == nil:
	case isWideRefusal(err):
		m.rejected.WithLabelValues("no_turn").Inc()
	case errors.Is(err, ErrQueueFull):
		m.rejected.WithLabelValues("queue_full").Inc()
	case errors.As(err, &canceled):
		m.rejected.WithLabelValues("canceled").Inc()
	default:
		m.rejected.WithLabelValues("timeout").Inc()
	}
}

func (m *metrics) ran(samples *stats.QuerySamples, budget *Budget, err error) {
	m.samples.Add(float64(samples.TotalSamples))
	m.samplesRead.Add(float64(samples.SamplesRead))
	m.series.Add(float64(budget.Series()))
	m.bytes.Add(float64(budget.Bytes()))
	var limit *LimitError
	var tooMany promql.ErrTooManySamples
	switch {
	case err == nil:
	case isWideRefusal(err):
		m.reject(err)
	case errors.As(err, &limit) && limit.Limit == limitSeries:
		m.limits.WithLabelValues("series").Inc()
	case errors.As(err, &limit):
		m.limits.WithLabelValues("bytes").Inc()
	case errors.As(err, &tooMany):
		m.limits.WithLabelValues("samples").Inc()
	}
}

// ended counts a query that was admitted to the list of active ones.
func (m *metrics) ended(r Request, work Work, took time.Duration, err error) {
	kind := "range"
	if r.Step == 0 {
		kind = "instant"
	}
	m.seconds.WithLabelValues(kind).Observe(took.Seconds())
	if work.Executor == "" {
		return // it got no slot
	}
	outcome := "success"
	if err != nil {
		outcome = "error"
	}
	m.executed.WithLabelValues(work.Executor, outcome).Inc()
}
