// Package mend keeps the damage that a node knows of, looks for more, and has it repaired.
//
// Above: server, server/member and cluster/join, which register repairers and ask what is pending.
// Below: kv, tsdb and cluster/wire.
//
// Reads, compactions, comparisons and the scrubber put damage into one Queue. It has three kinds:
// partitions of samples, spans of keys, and the whole store. Each kind has one repairer. What that
// cannot repair becomes damage of the whole store. A single node registers no repairer, so it only
// reports.
//
// Concurrency: all methods may be called together. The queue's lock is a leaf: Note may be called
// under the locks of the store's engine.
// Invariants: damage is on disk when Note returns nil, and stays pending until it is repaired, its
// rows are gone, or the store is replaced. No repair removes the last readable copy.
// Read damage.go first, then queue.go, repair.go, scrub.go and partitions.go.
package mend
