// Package metadata keeps what senders say of metrics: their types, units and help
// texts, for each tenant, in memory and in rows of the keyspace.
//
// Above: tsdb. Below: tsdb/view and tsdb/block, which tell which metrics still have
// series, index, kv and series.
//
// Concurrency: a Table's methods may be called together.
//
// Invariant: whatever a Table returns is in the keyspace, or in a log that is replayed
// before it is cut.
//
// Read table.go first, then rows.go. room.go bounds the memory.
package metadata
