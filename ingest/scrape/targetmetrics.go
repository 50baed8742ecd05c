package scrape

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/prometheus/scrape"

	"github.com/varve-db/varve/internal/metric"
	"github.com/varve-db/varve/series"
)

// targetMetrics are Prometheus's metrics about scraping, with its names and descriptions, so
// that dashboards and alerts about them go on working.
type targetMetrics struct {
	pools, poolsFailed, reloads, reloadsFailed prometheus.Counter
	overTargetLimit, overBodyLimit             prometheus.Counter
	overSampleLimit, overBucketLimit           prometheus.Counter
	overLabelLimits, cacheFlushes              prometheus.Counter
	refused                                    map[series.Reason]prometheus.Counter

	reloadSeconds, intervalSeconds *prometheus.SummaryVec
	intervalHistogram              *prometheus.HistogramVec
	scrapeSeconds                  prometheus.Histogram
	jobs                           jobMetrics
}

// jobMetrics are those with the label scrape_job.
type jobMetrics struct {
	targetLimit, targets, symbols *prometheus.GaugeVec
	syncs, syncFailed             *prometheus.CounterVec
	syncSeconds                   *prometheus.SummaryVec
	syncHistogram                 *prometheus.HistogramVec
}

const (
	targetPrefix = "prometheus_target_"
	jobLabel     = "scrape_job"
)

func newTargetMetrics(r prometheus.Registerer, targets scrape.TargetsGatherer) *targetMetrics {
	with := promauto.With(r)
	counter := func(name, help string) prometheus.Counter {
		return with.NewCounter(prometheus.CounterOpts{Name: targetPrefix + name + "_total", Help: help})
	}
	r.MustRegister(&scrape.MetadataMetricsCollector{
		CacheEntries: prometheus.NewDesc(targetPrefix+"metadata_cache_entries",
			"Total number of metric metadata entries in the cache", []string{jobLabel}, nil),
		CacheBytes: prometheus.NewDesc(targetPrefix+"metadata_cache_bytes",
			"The number of bytes that are currently used for storing metric metadata in the cache", []string{jobLabel}, nil),
		TargetsGatherer: targets,
	})
	// It stays 0: the storage takes exemplars in any order.
	counter("scrapes_exemplar_out_of_order", "Total number of exemplar rejected due to not being out of the expected order.")
	const (
		between   = "Actual intervals between scrapes."
		reloading = "Actual interval to reload the scrape pool with a given configuration."
		during    = ", during sync or config reload."
	)
	return &targetMetrics{
		pools:           counter("scrape_pools", "Total number of scrape pool creation attempts."),
		poolsFailed:     counter("scrape_pools_failed", "Total number of scrape pool creations that failed."),
		reloads:         counter("scrape_pool_reloads", "Total number of scrape pool reloads."),
		reloadsFailed:   counter("scrape_pool_reloads_failed", "Total number of failed scrape pool reloads."),
		overTargetLimit: counter("scrape_pool_exceeded_target_limit", "Total number of times scrape pools hit the target limit"+during),
		overLabelLimits: counter("scrape_pool_exceeded_label_limits", "Total number of times scrape pools hit the label limits"+during),
		overBodyLimit:   counter("scrapes_exceeded_body_size_limit", "Total number of scrapes that hit the body size limit"),
		overSampleLimit: counter("scrapes_exceeded_sample_limit", "Total number of scrapes that hit the sample limit and were rejected."),
		overBucketLimit: counter("scrapes_exceeded_native_histogram_bucket_limit",
			"Total number of scrapes that hit the native histogram bucket limit and were rejected."),
		cacheFlushes: counter("scrapes_cache_flush_forced",
			"How many times a scrape cache was flushed due to getting big while scrapes are failing."),
		refused: map[series.Reason]prometheus.Counter{
			reasonDuplicate: counter("scrapes_sample_duplicate_timestamp",
				"Total number of samples rejected due to duplicate timestamps but different values."),
			reasonOutOfOrder: counter("scrapes_sample_out_of_order",
				"Total number of samples rejected due to not being out of the expected order."),
			series.ReasonTooFarAhead: counter("scrapes_sample_out_of_bounds",
				"Total number of samples rejected due to timestamp falling outside of the time bounds."),
		},
		reloadSeconds:     newSummary(with, "reload_length", reloading, "interval"),
		intervalSeconds:   newSummary(with, "interval_length", between, "interval"),
		intervalHistogram: newHistogram(with, "interval_length_histogram", between, "interval"),
		scrapeSeconds: with.NewHistogram(histogramOptions("scrape_duration",
			"Total duration of the scrape from start to commit completion in seconds.")),
		jobs: newJobMetrics(with, metric.In(r, targetPrefix)),
	}
}

func newJobMetrics(with promauto.Factory, named *metric.Set) jobMetrics {
	const syncing = "Actual interval to sync the scrape pool."
	return jobMetrics{
		targetLimit: named.GaugeVec("scrape_pool_target_limit", "Maximum number of targets allowed in this scrape pool.", jobLabel),
		targets:     named.GaugeVec("scrape_pool_targets", "Current number of targets in this scrape pool.", jobLabel),
		symbols: named.GaugeVec("scrape_pool_symboltable_items",
			"Current number of symbols in table for this scrape pool.", jobLabel),
		syncs:         named.CounterVec("scrape_pool_sync_total", "Total number of syncs that were executed on a scrape pool.", jobLabel),
		syncFailed:    named.CounterVec("sync_failed_total", "Total number of target sync failures.", jobLabel),
		syncSeconds:   newSummary(with, "sync_length", syncing, jobLabel),
		syncHistogram: newHistogram(with, "sync_length_histogram", syncing, jobLabel),
	}
}

func newSummary(with promauto.Factory, name, help, label string) *prometheus.SummaryVec {
	return with.NewSummaryVec(prometheus.SummaryOpts{
		Name: targetPrefix + name + "_seconds", Help: help,
		Objectives: map[float64]float64{0.01: 0.001, 0.05: 0.005, 0.5: 0.05, 0.9: 0.01, 0.99: 0.001},
	}, []string{label})
}

func newHistogram(with promauto.Factory, name, help, label string) *prometheus.HistogramVec {
	return with.NewHistogramVec(histogramOptions(name, help, .01, .1, 1, 10), []string{label})
}

func histogramOptions(name, help string, buckets ...float64) prometheus.HistogramOpts {
	return prometheus.HistogramOpts{
		Name: targetPrefix + name + "_seconds", Help: help, Buckets: buckets,
		NativeHistogramBucketFactor: 1.1, NativeHistogramMaxBucketNumber: 100, NativeHistogramMinResetDuration: time.Hour,
	}
}

// synced records an update of a job's targets.
func (m *jobMetrics) synced(job string, targets int, took time.Duration) {
	m.targets.WithLabelValues(job).Set(float64(targets))
	m.symbols.WithLabelValues(job).Set(0) // as in Prometheus's releases, whose labels need no table
	m.syncs.WithLabelValues(job).Inc()
	m.syncSeconds.WithLabelValues(job).Observe(took.Seconds())
	m.syncHistogram.WithLabelValues(job).Observe(took.Seconds())
}

func (m *jobMetrics) forget(job string) {
	for _, vector := range []*prometheus.MetricVec{
		m.targetLimit.MetricVec, m.targets.MetricVec, m.symbols.MetricVec, m.syncs.MetricVec, m.syncFailed.MetricVec,
		m.syncSeconds.MetricVec, m.syncHistogram.MetricVec,
	} {
		vector.DeleteLabelValues(job)
	}
}
