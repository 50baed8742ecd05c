// Package native has the functions of MetricsQL that PromQL cannot express: the window function behind
// rate and its kin, and the removal of NaN (ADR 0156). Translated queries call them by names with the prefix metricsql_.
//
// Above: metricsql, which prints the calls, and query/plan and query/exec. Below: Prometheus's parser and engine.
// Concurrency: everything may be called by many goroutines.
// Invariants: the range of a call is all that a step reads, so caches, gaps and shards need not know the function.
// A step's value depends on no sample outside that range, although the columnar executor passes whole series.
// Read window.go first, then span.go and value.go.
package native
