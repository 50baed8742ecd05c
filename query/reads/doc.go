// Package reads records which metrics are read, and advises on the others.
//
// The node that a client asks notes the selectors, whatever they find. Once a minute it sends its new entries to
// the first shard's leader, which keeps them as rows in the samples' log. A single node is its own leader.
//
// Invariant: a read is in a row, or pending on a node that each report asks, or no later than a lapse.
// A lapse is a row that says until when reads may have been missed. No policy is advised across one.
//
// ADR 0109 has the reasons for this design.
//
// Above: query/api and server. Below: cluster/call, kv and query/usage.
// Concurrency: all methods may be called together. The order of locks is sending, writing, mu.
// Read record.go first, then send.go and rows.go. report.go and policy.go make the advice.
package reads
