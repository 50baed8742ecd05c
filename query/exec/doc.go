// Package exec evaluates PromQL on columns: selectors decode whole series, range
// functions run over all steps that see a series, and rows of values flow through operators
// without an iterator per sample. What it answers equals Prometheus's engine bit
// for bit.
//
// Operators work on rows (ADR 0006). A row has the values of one series from its first step to its last,
// and held rows lose their long holes (ADR 0101). Aggregations fold rows, and keep a group's state only
// near its points.
//
// Above: query, which falls back on Prometheus's engine for what no operator
// claims. Below: chunks (decoded columns) and a Querier, which server/local makes of
// tsdb's. Beside it: query/plan, which makes the trees that FromPlan takes.
// Concurrency: a Query belongs to one goroutine, which starts up to
// Query.Workers more while an operator runs and waits for them.
// Invariants: rows reach a sink in the order of Series, from one goroutine at a
// time, whatever the number of workers, so that sums do not depend on it. A row has
// only the stretch of steps in which its series lives, and what is held has no long holes.
// Read row.go and operator.go first, then blocks.go, selector.go and build.go; packed.go,
// aggregate_cells.go and holding.go for memory; dense.go for native
// histograms; push.go for what shards evaluate; dialect.go for MetricsQL's window function.
package exec
