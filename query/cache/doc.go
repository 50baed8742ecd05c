// Package cache keeps results of range queries, so that the refresh of a dashboard
// computes only the steps that are new or whose samples have changed.
//
// Above: query, which evaluates what is missing and knows when samples change.
// Below: query/exec, for its grids, and Prometheus's parser.
// Concurrency: a Cache may be used by several goroutines; an Entry and a Plan are
// never changed once they are made.
// Invariant: a Plan exists only for an expression whose result at a step depends on
// nothing but the samples in the Plan's reach of that step. The other steps of the query
// decide at most the order of series, and so the rounding of a sum and the choice among
// equal values (ADR 0193).
// Read plan.go first, then entry.go, bytes.go and cache.go.
package cache
