// Package read answers questions about a tenant's samples: sample by sample (Select),
// series by series as columns (SelectColumns) or windows (SelectWindows), how many series
// there are (Census), their labels and their exemplars.
//
// Above: tsdb, which fills a Storage and opens queriers for others; tsdb/rollup. Below:
// tsdb/view, tsdb/lifetime, tsdb/head, tsdb/block, index and chunks.
// Concurrency: a Querier, a ColumnSet and a WindowSet may be used by several goroutines, a
// reader by one. What they return is void once the querier is closed.
// Invariants: a querier reads the samples of one moment, each once wherever it lies. What
// cannot be read is left out, and the answer says so.
// Read select.go first, which has the outline of the path, then selectseries.go and
// columns.go; columns_summary.go for ranges of many days; usage_pairs.go for the cardinality.
package read
