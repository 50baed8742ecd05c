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
// Above: ingest, query, retention, replica and server, through interfaces of their own.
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
//
// # Samples are a set
//
// The database maps a series and a timestamp to a value. Of two versions, the greater one wins by a fixed
// order: stale marker, other NaN, floats by value and then bits, histograms by count and then content, and
// last the later start timestamp. Memory, flushes, seals and queries all use this rule. So late data,
// retries and replays need no special case. Only ingest/scrape is stricter: it refuses what Prometheus
// would.
//
// # From memory to disk
//
// An append takes a reference to the open epoch, and shares epochMu only for that. The index finds the
// series that the decoder has not recognized, and always compares their labels. The log record has any
// labels that this epoch's log lacks. Small records of slow senders wait briefly for each other
// (gather.go).
//
// An epoch is frozen after ten minutes, when it is large, when memory is short, or when an import has
// brought two hours of data or long series. flush.go writes its chunks, labels and postings as tables, which enter the
// store in one ingest. Its log rows are then deleted, unless a destination of forward has yet to read them:
// the log is its queue (ADR 0056). The epoch stays readable in memory for a while.
//
// tsdb/compact merges flushes into a generation of columns in label order (ADR 0004). One synced batch
// switches readers to it. Seals run every two hours and a quarter of an hour after the day's end. They run
// sooner for imports, after a restart, and for flushes that queries read. A failed seal is retried after an
// hour.
//
// Late samples are merged with each other, and into their day once they are a sixteenth of it, or the day is to be
// archived or thinned (ADR 0153).
//
// tsdb/rollup makes windows of finished partitions (ADR 0008, ADR 0031). months.go keeps merged copies of
// sparse days (ADR 0019).
//
// retention removes whole partitions, and their rows go when the last reader has left. During a grace,
// reads follow lifetime.ExpiryAt and removals follow RemovableAt. A deletion copies the affected
// generations as bytes, without the selected samples (ADR 0103).
//
// # Memory
//
// Open chunks lie in pages outside the Go heap. room_policy.go has the thresholds and the decisions.
// room.go ends epochs early, grace.go sweeps the index, and room_wait.go lets writes wait. Jobs sort
// through internal/spill. tsdb/blame finds the culprit of a flood (ADR 0123, ADR 0138).
//
// Views are counted references. Long jobs hold a view without epochs, so that memory can be freed.
//
// For snapshots of index.Table, the order of locks is flushMu, the snapshots' lock, the table's lock, its
// caches. Stripes of the head are locked under a snapshot, never under the table's lock.
//
// # Recovery
//
// A start replays the unflushed epochs while new writes go to the next one (ADR 0010, ADR 0030). An
// interrupted flush or seal leaves the old state. The next start removes rows of unlisted generations.
// Damaged rows of samples are left out with a warning, and damaged log records are set aside.
package tsdb
