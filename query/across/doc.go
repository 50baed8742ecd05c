// Package across reads several tenants as one, whose series have the label __tenant_id__.
//
// Matchers on that label choose the tenants. A stored label of that name is shown as
// original___tenant_id__, as in Mimir. The source is not query.Tracked and its views are not
// query.Sharded, so no result is cached and shards evaluate nothing.
//
// Above: server, which decides which tenants a caller may read. Below: query/api and query/merge.
// Concurrency: a source serves one request, whose goroutines may read together.
// Invariants: no two series get the same labels. Series come in the order of their new labels.
// All tenants charge the request's one budget.
// Read source.go first, then label.go, columns.go and series.go.
package across
