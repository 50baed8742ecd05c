// Package compact merges the generations of a partition, and decides which partitions need
// it.
//
// Above: tsdb, which opens the inputs and makes the result readable; tsdb/rollup, which
// goes at the same pace. Below: tsdb/view, tsdb/block, tsdb/head, chunks, series and internal/spill.
// Concurrency: State.Need is pure; a Merge and a Pace belong to one goroutine at a time.
// Merge.Run may start others (lanes.go), and waits for them. An Env may be used by many.
// Invariants: a merge writes series in the order of their labels, and changes nothing that
// can be read. Its memory follows Env.Budget, whatever the number of series.
// Read plan.go first, then merge.go and order.go; pace.go says when a job pauses and ends.
// copy.go has what a deletion does in place of a merge. late.go says which generations late samples
// leave alone, and digest.go lets replicas compare such a day.
package compact
