// Package directory keeps the map of shards on one node, and owns the rows of the family G.
//
// The first shard's log decides the map. Every other shard logs it when somebody brings a newer
// one. A node serves by the map that its shard has logged, and routes by the newest that it knows.
//
// Above: cluster/call, and all that routes, queries or moves samples. Below: cluster/placement,
// cluster/log and a store.
// Concurrency: all methods may be called together. Apply is the log's alone.
// Invariants: whether an entry is void depends on the rows that the log wrote, and on nothing else.
// A replay changes nothing.
// Read directory.go.
package directory
