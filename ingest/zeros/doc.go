// Package zeros stores a zero at the start timestamp of a counter, so that its first increment shows in every query.
// Prometheus calls this created-timestamp-zero-ingestion.
//
// Promise: a zero is stored only after all stored samples of its series, where it cannot fake a reset.
//
// Above: server, which puts it between the relabelling and the storage. Below: ingest/tail, series.
// Concurrency: any number of Appends may run at once. The lock is a leaf.
// Read zeros.go first.
package zeros
