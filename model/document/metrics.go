package document

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct {
	scans, indexed           prometheus.Counter
	keys, examined           prometheus.Counter
	replans, slow            prometheus.Counter
	written, deleted         prometheus.Counter
	expired, invalid         prometheus.Counter
	damaged, backgroundFails prometheus.Counter
}

func newMetrics(registerer prometheus.Registerer) metrics {
	counter := func(name, help string) prometheus.Counter {
		return promauto.With(registerer).NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	return metrics{
		scans:           counter("varve_document_collection_scans_total", "Queries that read a collection without an index."),
		indexed:         counter("varve_document_index_scans_total", "Queries that used an index."),
		keys:            counter("varve_document_keys_examined_total", "Index entries that queries read."),
		examined:        counter("varve_document_examined_total", "Documents that queries read."),
		replans:         counter("varve_document_replans_total", "Queries that changed their plan while they ran."),
		slow:            counter("varve_document_slow_queries_total", "Queries that were listed as slow."),
		written:         counter("varve_document_written_total", "Documents inserted or changed."),
		deleted:         counter("varve_document_deleted_total", "Documents deleted, expired ones included."),
		expired:         counter("varve_document_expired_total", "Documents deleted by the time to live of an index."),
		invalid:         counter("varve_document_schema_warnings_total", "Invalid documents that a schema let pass with a warning."),
		damaged:         counter("varve_document_damaged_rows_total", "Times that a damaged row of a collection was skipped."),
		backgroundFails: counter("varve_document_background_failures_total", "Steps of background work that failed and will be tried again."),
	}
}
