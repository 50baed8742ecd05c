// Package tsdb keeps one node's samples in a keyspace: an append is durable in
// the log before it returns, waits in the head until its epoch is flushed, and
// is found by Select, sample by sample, or by SelectColumns, series by series,
// wherever it is.
//
// A DB takes batches and gives out queriers. What it embeds has a job and state of its own:
//
//	epochs    the samples in memory: one epoch takes appends, others wait for their flush
//	upkeep    partitions: flush, seal, downsample, drop, delete, erase, move
//	follower  appends what comes through a log that replicas share
//	catalog   describes partitions, generations, damage and series
//	settings  the store's identity, its horizon and the width of its partitions
//
// Files call downwards: db.go and append.go call upkeep, which calls epochs, which call none
// of them.
//
// Above: ingest, query, retention, cluster/replica and server, through interfaces of their own.
// Below: tsdb/read, tsdb/rollup, tsdb/metadata, tsdb/view, tsdb/wal, tsdb/lifetime,
// tsdb/compact, tsdb/head, tsdb/block, index, chunks, kv and series.
//
// Concurrency: a DB's methods may be called together, but for Turn and Follow, which belong
// to one goroutine. One flush runs at a time.
// Lock order: eraseMu, sealMu, roomMu, flushMu, dropMu, moves.mu, epochMu; room.mu before the index; holds.mu and the locks of view, index,
// head and metadata are leaves.
//
// After Start appends are taken while the log is replayed; queriers and flushes wait
// for that. A log that does not fit the memory is flushed during its replay, and appends are
// refused meanwhile (replay_steps.go).
//
// Invariants: a sample is readable only after its batch is durable. An epoch's
// rows leave the log only after the mark that it is flushed is durable, together
// with its chunks, and Options.LogHold has let go of it. A view lists each flush and each epoch at most once, and a
// flush whose epoch is in the same view is read from memory.
//
// Read db.go first, then append.go, seal.go and read/select.go, each of which has the
// outline of its path; then admission.go, epochs.go, room.go, upkeep.go, flush.go,
// recover.go and replay.go.
package tsdb
