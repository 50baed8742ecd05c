package tsdb

import (
	"time"

	"github.com/varve-db/varve/internal/metric"
	"github.com/varve-db/varve/tsdb/compact"
)

// observe adds what is read off the database when somebody asks.
func (m *metrics) observe(db *DB) {
	gauge := m.with.GaugeFunc
	m.with.CounterFunc("damaged_log_places_total", "Places of the log that could not be read or accepted and were left out.",
		func() float64 { return float64(db.recovery.damaged.Load()) })
	gauge("series_in_memory", "Series that are in memory.", func() float64 { return float64(db.table.Len()) })
	gauge("head_samples", "Samples that wait to be flushed.", func() float64 { n, _ := db.unflushed(); return float64(n) })
	gauge("head_bytes", "Memory of the epochs.", func() float64 { _, n := db.unflushed(); return float64(n) })
	gauge("facts_cache_bytes", "What is kept to find series again: values of labels, newest samples, selections and cells of sealed generations, and series found in memory.", func() float64 { return float64(db.readable.Facts.Bytes()) })
	gauge("times_cache_bytes", "Decoded timestamps of sealed generations that are kept.", func() float64 { return float64(db.readable.Times.Bytes()) })
	gauge("frozen_epochs", "Epochs that wait to be flushed.", func() float64 { return float64(max(0, db.current.Frozen())) })
	gauge("epoch_age_seconds", "Age of the epoch that accepts appends.", db.epochSeconds)
	gauge("generations", "Generations on disk.", func() float64 { return float64(db.generationCount()) })
	gauge("expired_partitions", "Partitions that wait to be rewritten without the series that have expired.", func() float64 { return float64(db.erasable.Load()) })
	m.addSealing(&db.jobs.Sealing)
	m.addJobs(&db.downsampling, &db.deletions.job)
}

// addSealing adds what tells how far the running seal is. All are 0 when none runs.
func (m *metrics) addSealing(p *compact.Progress) {
	gauge := m.with.GaugeFunc
	counter := m.with.CounterFunc
	gauge("seals_running", "Seals that are running.", func() float64 { return metric.OneIf(p.Running.Load()) })
	gauge("seal_series", "Series that the running seal has to merge, each once for every generation that has it.", func() float64 { return float64(p.SeriesAll.Load()) })
	gauge("seal_series_done", "Series that the running seal has merged.", func() float64 { return float64(p.Series.Load()) })
	gauge("seal_samples", "Samples that the running seal has to merge.", func() float64 { return float64(p.SamplesAll.Load()) })
	gauge("seal_samples_done", "Samples that the running seal has written; those that came twice count once.", func() float64 { return float64(p.Samples.Load()) })
	gauge("seal_start_time_seconds", "When the running seal began, in seconds since 1970.", func() float64 { return float64(p.Started.Load()) / 1000 })
	counter("seal_waits_total", "Times that a seal waited for queries.", func() float64 { return float64(p.WaitsTotal.Load()) })
	counter("seal_waited_seconds_total", "Time that seals waited for queries.", func() float64 { return time.Duration(p.WaitedTotal.Load()).Seconds() })
}

// addJobs adds what tells how far downsampling and deletions are. All are 0 when there
// are none.
func (m *metrics) addJobs(downsampling, deleting *compact.Job) {
	gauge := func(name, help string, p *compact.Job, value func(f compact.Figures, since time.Time) float64) {
		m.with.GaugeFunc(name, help, func() float64 { return value(p.Report()) })
	}
	partitions := func(f compact.Figures, _ time.Time) float64 { return float64(f.Partitions) }
	partitionsDone := func(f compact.Figures, _ time.Time) float64 { return float64(f.PartitionsDone) }
	started := func(_ compact.Figures, since time.Time) float64 {
		if since.IsZero() {
			return 0
		}
		return float64(since.UnixMilli()) / 1000
	}
	gauge("downsample_partitions", "Partitions of which the running job has to make windows.", downsampling, partitions)
	gauge("downsample_partitions_done", "Partitions of which the running job has made windows.", downsampling, partitionsDone)
	gauge("downsample_samples", "Samples of which the running job has to make windows.", downsampling, func(f compact.Figures, _ time.Time) float64 { return float64(f.Samples) })
	gauge("downsample_samples_done", "Samples of which the running job has made windows.", downsampling, func(f compact.Figures, _ time.Time) float64 { return float64(f.SamplesDone) })
	gauge("downsample_start_time_seconds", "When the running job of making windows began, in seconds since 1970.", downsampling, started)
	gauge("deletion_partitions", "Partitions that the running deletion has to rewrite.", deleting, partitions)
	gauge("deletion_partitions_done", "Partitions that the running deletion has rewritten.", deleting, partitionsDone)
	gauge("deletion_start_time_seconds", "When the running deletion began, in seconds since 1970.", deleting, started)
}
