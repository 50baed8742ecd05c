// Package filesd is file_sd_configs for files in any encoding that intake reads.
//
// Promise: it finds the targets that Prometheus's file discovery finds, with the same
// labels and metrics. A file that cannot be read keeps its last targets, and its error
// can be asked for. So can that of a file whose second YAML document is ignored.
//
// Above: ingest/scrape and notify. Below: internal/intake, Prometheus's discovery.
// Concurrency: each discovery has one goroutine; a Status serves any number.
// Read discovery.go first.
package filesd
