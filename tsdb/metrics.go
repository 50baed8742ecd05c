package tsdb

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/internal/metric"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/rollup"
)

// metrics are the figures of one DB.
type metrics struct {
	with *metric.Set

	samples, histograms, exemplars, created prometheus.Counter
	refusals                                *prometheus.CounterVec
	conflicts                               conflictCounter
	flushSamples, flushBytes                prometheus.Counter
	flushes, flushSeries, dropped, damaged  prometheus.Counter
	seals                                   struct{ failures, incomplete, samples, in, out prometheus.Counter }
	downsamples                             struct{ failures, samples, windows, bytes, seconds prometheus.Counter }
	deletes                                 struct{ samples, bytes prometheus.Counter }
	expired                                 prometheus.Counter
	failing                                 struct{ flush, seals prometheus.Gauge }
	flushSeconds, sealSeconds               prometheus.Histogram
}

func newMetrics(r prometheus.Registerer) *metrics {
	m := &metrics{with: metric.In(r, "varve_tsdb_")}
	counter := m.with.Counter
	m.samples = counter("appended_samples_total", "Float samples stored.")
	m.histograms = counter("appended_histograms_total", "Native histogram samples stored.")
	m.exemplars = counter("appended_exemplars_total", "Exemplars stored.")
	m.created = counter("created_series_total", "Series that came into memory.")
	m.refusals = m.with.CounterVec("refused_samples_total", "Samples, histograms and exemplars refused, by reason.", "reason")
	m.conflicts.total = counter("conflicting_samples_total", "Samples that met another one with the same timestamp and another value.")
	m.flushes = counter("flushes_total", "Epochs written out as chunks.")
	m.failing.flush = m.with.Gauge("flush_failing", "1 if the last attempt to write an epoch out failed.")
	m.flushSamples = counter("flushed_samples_total", "Samples written out as chunks.")
	m.flushBytes = counter("flushed_chunk_bytes_total", "Bytes of chunks written out.")
	m.flushSeries = counter("flushed_new_series_total", "Series whose labels were written into a generation.")
	m.dropped = counter("dropped_generations_total", "Generations dropped by retention.")
	m.damaged = counter("damaged_rows_total", "Flushes and indexes found damaged and left out of query results.")
	m.seals.incomplete = counter("incomplete_seals_total", "Generations that were sealed without rows that cannot be read, whose files are kept.")
	m.seals.failures = counter("seal_failures_total", "Seals that failed.")
	m.failing.seals = m.with.Gauge("failed_seals", "Partitions whose seal failed, and that wait for the next attempt.")
	m.seals.samples = counter("sealed_samples_total", "Samples written into sealed generations.")
	m.seals.in = counter("seal_read_bytes_total", "Bytes of chunks that seals read.")
	m.seals.out = counter("seal_written_bytes_total", "Bytes of chunks and timestamps that seals wrote.")
	m.downsamples.failures = counter("downsample_failures_total", "Partitions of which windows could not be made.")
	m.downsamples.samples = counter("downsampled_samples_total", "Samples of which windows were made.")
	m.downsamples.windows = counter("downsampled_windows_total", "Windows made of samples.")
	m.downsamples.bytes = counter("downsample_written_bytes_total", "Bytes of windows written.")
	m.downsamples.seconds = counter("downsample_seconds_total", "Time that making windows took.")
	m.deletes.samples = counter("deleted_samples_total", "Samples deleted on request.")
	m.deletes.bytes = counter("deleted_bytes_total", "Bytes of chunks and timestamps that deletions freed.")
	m.expired = counter("expired_bytes_total", "Bytes of chunks and timestamps that rewrites without expired series freed.")
	m.sealSeconds = m.with.Histogram("seal_seconds", "Time that sealing a partition took.", prometheus.ExponentialBuckets(0.01, 4, 9))
	m.flushSeconds = m.with.Histogram("flush_seconds", "Time that flushing an epoch took.", prometheus.ExponentialBuckets(0.01, 3, 9))
	m.addPrometheusNames()
	return m
}

// downsampled counts a partition of which windows were made.
func (m *metrics) downsampled(r *rollup.Report) {
	m.downsamples.samples.Add(float64(r.Samples))
	m.downsamples.windows.Add(float64(r.Windows))
	m.downsamples.bytes.Add(float64(r.BytesOut))
	m.downsamples.seconds.Add(r.Took.Seconds())
}

// deleted counts a deletion.
func (m *metrics) deleted(r *DeletionReport) {
	m.deletes.samples.Add(float64(r.Samples))
	m.deletes.bytes.Add(float64(max(r.BytesFreed, 0)))
}

func (m *metrics) appended(o *series.Outcome, created int) {
	m.samples.Add(float64(o.Samples))
	m.histograms.Add(float64(o.Histograms))
	m.exemplars.Add(float64(o.Exemplars))
	m.created.Add(float64(created))
	m.refused(o.Refused)
}

func (m *metrics) refused(r series.Refusals) {
	for _, e := range r.All() {
		m.refusals.WithLabelValues(string(e.Reason)).Add(float64(e.Samples + e.Histograms + e.Exemplars))
	}
}

func (m *metrics) flushed(f *flusher, took time.Duration) {
	m.flushes.Inc()
	m.flushSamples.Add(float64(f.samples))
	m.flushBytes.Add(float64(f.chunkBytes))
	m.flushSeries.Add(float64(f.newSeries))
	m.conflicts.count(int64(f.conflicts) + f.epoch.Conflicts())
	m.flushSeconds.Observe(took.Seconds())
}

func (m *metrics) sealed(r *SealReport) {
	m.seals.samples.Add(float64(r.Samples))
	m.seals.in.Add(float64(r.BytesIn))
	m.seals.out.Add(float64(r.BytesOut))
	m.conflicts.count(int64(r.Conflicts))
	m.sealSeconds.Observe(r.Took.Seconds())
}
