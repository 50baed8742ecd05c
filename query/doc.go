// Package query answers PromQL within limits: it admits a query, gives it a
// deadline and a budget, and runs it on the columnar executor, or on Prometheus's
// engine over any storage that speaks Prometheus's Queryable.
//
// The queue of queries is bounded, and a budget counts samples, series and bytes. query/plan rewrites a
// query only where the result cannot change. Panels share the samples that they read. A query borrows
// goroutines while cores are free.
//
// query/across shows several tenants to the engine as one source, whose series have the label __tenant_id__
// (ADR 0055). Filtered shows only the series that a caller may read. The keys of both caches and the
// parts that shards evaluate carry its filter.
//
// Two notes go beyond Prometheus's. After an empty or zero result, a short read looks for the cause (starts.go, sparse.go).
// The executor warns of false counter resets, and the node that evaluates them keeps the finding (falseresets.go).
// If several processes write a series, writers.go names their job and the attributes that separate them.
//
// Above: query/api. Below: query/plan, query/exec, query/cache and query/ledger,
// Prometheus's parser and engine, and series, whose Budget storage charges. Storage
// is behind the interfaces in source.go; server/local has them for tsdb.
// Concurrency: an Engine's methods may be called together; a Result belongs to
// one goroutine.
// Invariant: a query that runs holds one slot, or slots for archived days (archivegate.go). It gives them back
// before its result is written to a client.
// Read engine.go first, then columnar.go, gate.go and budget.go; push.go for what
// shards evaluate.
package query
