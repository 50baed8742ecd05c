// Package rollup makes windows of the samples of partitions that are over, and says which
// partitions lack them.
//
// Above: tsdb, which numbers what is made and makes it readable. Below: tsdb/compact, at
// whose pace it works, tsdb/view, tsdb/lifetime, tsdb/block and chunks.
// Concurrency: a Wanted may be used by many goroutines, a Maker by one.
// Invariant: a Maker changes nothing that can be read.
// Read wanted.go first, then plan.go and maker.go.
package rollup
