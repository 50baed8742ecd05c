// Package read answers questions about a tenant's samples: sample by sample (Select),
// series by series as columns (SelectColumns) or windows (SelectWindows), how many series
// there are (Census), their labels and their exemplars.
//
// Cheap matchers run first, and series outside the time range are left out (ADR 0018). A limit reaches the
// memory and each generation, which return their first series in label order.
//
// read.ColumnReader decodes blocks of up to 128 neighbouring series into columns. Series with equal timestamps
// share them and their window bounds. block.Facts caches selections, label values and cells of a
// generation. In the room that these leave, it keeps the rows that queries have read from flushes.
// Under rate, ordinary counter histograms are decoded as dense arrays of counts
// (query/exec/dense.go). At a single step over two days or more, the reader joins cached summaries of
// sealed generations with the samples at both ends (ADR 0102).
//
// Stored windows stay in use beside late samples, for all series that have none (windows_touched.go).
//
// A querier can also read generations outside the store, such as archived days (remote.go).
//
// Above: tsdb, which fills a Storage and opens queriers for others; tsdb/rollup. Below:
// tsdb/view, tsdb/compact, tsdb/lifetime, tsdb/head, tsdb/block, index and chunks.
// Concurrency: a Querier, a ColumnSet and a WindowSet may be used by several goroutines, a
// reader by one. What they return is void once the querier is closed.
// Invariants: a querier reads the samples of one moment, each once wherever it lies. What
// cannot be read is left out, and the answer says so.
// Read select.go first, which has the outline of the path, then selectseries.go (ADR 0180) and
// columns.go; columns_summary.go for ranges of many days; usage_pairs.go for the cardinality.
package read
