// Package pressure tells operators who makes series explode, and when the memory for series is short.
// It turns what tsdb knows into findings and metrics.
//
// Above: server. Below: tsdb, tsdb/blame and health.
// Concurrency: all methods may run together.
// Invariant: a culprit's finding belongs to its tenant, and says nothing of nodes or other tenants.
// Read findings.go first.
package pressure
