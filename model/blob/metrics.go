package blob

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct {
	uploading, downloading         prometheus.Gauge
	uploadedBytes, downloadedBytes prometheus.Counter
	abandoned, orphans, damaged    prometheus.Counter
	objectsRemoved, objectFailures prometheus.Counter
}

func newMetrics(registerer prometheus.Registerer) *metrics {
	auto := promauto.With(registerer)
	gauge := func(name, help string) prometheus.Gauge {
		return auto.NewGauge(prometheus.GaugeOpts{Name: "varve_blob_" + name, Help: help})
	}
	counter := func(name, help string) prometheus.Counter {
		return auto.NewCounter(prometheus.CounterOpts{Name: "varve_blob_" + name, Help: help})
	}
	return &metrics{
		uploading:       gauge("uploads", "Large values that are being stored."),
		downloading:     gauge("downloads", "Large values that are being read."),
		uploadedBytes:   counter("uploaded_bytes_total", "Bytes of large values that were stored."),
		downloadedBytes: counter("downloaded_bytes_total", "Bytes of large values that were read."),
		abandoned:       counter("abandoned_uploads_total", "Uploads without a head that were removed."),
		orphans:         counter("orphans_removed_total", "Large values whose content was removed after their head was damaged or lost."),
		damaged:         counter("damaged_reads_total", "Reads of large values that met a missing or damaged chunk."),
		objectsRemoved:  counter("removed_objects_total", "Objects deleted from the object store."),
		objectFailures:  counter("object_failures_total", "Uploads, downloads and deletions that the object store failed after all attempts."),
	}
}
