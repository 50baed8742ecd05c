// Package query evaluates PromQL within limits. It lets a query wait for its turn, gives it a timeout and limits
// of samples, series and bytes, and runs it. query/exec evaluates whole series at a time. Prometheus's engine
// evaluates what query/exec does not know, and reads any storage that has Prometheus's Queryable.
//
// The queue of queries is bounded. query/plan rewrites a query only where the result cannot change. Queries that
// select the same series, such as the panels of a dashboard, share the samples that they read. A query uses further
// goroutines while cores are idle.
//
// query/across lets one query read several tenants, whose series then have the label __tenant_id__ (ADR 0055).
// Filtered shows only the series that a caller may read. Its filter is part of each cache key, and goes to the
// shards with their part of a query.
//
// A result can have two kinds of warning that Prometheus lacks:
//
//   - After an empty or zero result, a short read looks for the cause (starts.go, sparse.go).
//   - A counter that seems to reset but does not gives a wrong rate. The node also reports that in varve status
//     (falseresets.go). If several processes write one series, writers.go names their job and the attributes
//     that would separate them.
//
// Above: query/api. Below: query/plan, query/exec, query/cache and query/ledger, Prometheus's parser and engine,
// and series, whose Budget counts what the storage reads. The storage is behind the interfaces in source.go, and
// server/local implements them for tsdb.
// Concurrency: an Engine's methods may be called together. A Result belongs to one goroutine.
// Invariant: a running query takes one slot, or places of the limit for archived days (archivegate.go). It has no slot
// while it waits for its turn or for memory, and none while its result is written, so a slow client blocks no other query.
// Lock order: a gate's lock is taken last, and the lock of internal/memory is never held with it.
// Read engine.go first, then columnar.go, gate.go, ticket.go and budget.go. push.go has what shards evaluate.
package query
