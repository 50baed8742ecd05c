// Package tsdb stores one node's samples and reads them back, like the package of that name in Prometheus.
// An append is in the write-ahead log (WAL) on disk before it returns. Select reads sample by sample, and
// SelectColumns reads whole series. Both find a sample wherever it is, in memory or on disk.
//
// # Words
//
//	epoch       the writes of some minutes, held in memory: Prometheus's head block
//	flush       writes an epoch to disk, and also names what it wrote
//	partition   one tenant's samples of one day
//	generation  a part of a partition with its own index: Prometheus's block
//	seal        merges flushes into one compressed generation: Prometheus's compaction
//	window      a downsampled summary of a series over a fixed time
//	view        the epochs and generations that exist at one moment; a query reads one view
//
// A DB embeds five types, each with its own state:
//
//	epochs    holds the samples in memory: one epoch takes appends, and others wait for their flush
//	upkeep    flushes, seals, downsamples, drops, deletes and moves partitions
//	follower  appends the samples that a replica gets from its leader
//	catalog   lists partitions, generations, damage and series
//	settings  keeps the store's identity, the oldest time that it accepts, and the width of its partitions
//
// db.go and append.go call upkeep, and upkeep calls epochs. No call goes the other way.
//
// Above: ingest, query, retention, replica and server, through interfaces of their own.
// Below: tsdb/read, tsdb/rollup, tsdb/metadata, tsdb/view, tsdb/wal, tsdb/lifetime,
// tsdb/compact, tsdb/head, tsdb/block, index, chunks, kv and series.
//
// Concurrency: a DB's methods may be called together, except Turn and Follow, which belong
// to one goroutine. One flush runs at a time.
// Lock order: eraseMu, downsampleMu, sealMu, roomMu, flushMu, dropMu, moves.mu, epochMu; room.mu before the index.
// No lock is taken under holds.mu, or under the locks of view, index, head and metadata.
//
// Invariants: a query sees a sample only after its batch is on disk. An epoch's records leave the WAL only
// after its chunks and the mark "flushed" are on disk, and after Options.LogHold has released them. A view
// lists each flush and each epoch at most once. If it has both an epoch and its flush, a query reads the epoch.
//
// Read db.go first, then append.go, seal.go and read/select.go, each of which begins with an
// outline; then admission.go, epochs.go, room.go, upkeep.go, flush.go, recover.go and replay.go.
//
// # Duplicate and out-of-order samples
//
// A series has one value for each timestamp. Of two values, the greater one wins by a fixed
// order: stale marker, other NaN, floats by value and then bits, histograms by count and then content, and
// last the later start timestamp. Memory, flushes, seals and queries all use this rule. So late data,
// retries and replays need no special case. A client's sample that loses is counted as refused (duplicates.go).
// ingest/scrape is stricter: it refuses what Prometheus would.
//
// # From memory to disk
//
// An append takes a reference to the open epoch, and shares epochMu only for that. The index looks up the
// series that the decoder has not recognized, and always compares their labels. The WAL record includes the
// labels of each series that is new to this epoch. Small records of slow senders wait briefly to share an
// fsync (gather.go).
//
// An epoch stops taking appends after ten minutes, when it is large, or when memory is short. An import ends
// it after two hours of data, or with long series. flush.go then writes its chunks, labels and postings, which
// enter the store in one step. Its WAL records are deleted, unless remote write to another system has yet to
// read them (ADR 0056). The epoch stays readable in memory for a while.
//
// tsdb/compact merges flushes into a generation, whose series are in label order (ADR 0004). One synced batch
// switches queries to it. Seals run every two hours, and a quarter of an hour after the day's end. They run
// sooner for imports, after a restart, and for flushes that queries read. A failed seal is retried after an
// hour.
//
// Late samples are merged with each other first. They are merged into their day once they are a sixteenth of it,
// or before the day is archived or loses series to retention (ADR 0153).
//
// tsdb/rollup downsamples finished partitions (ADR 0008, ADR 0031), beside seals and deletions (ADR 0177).
// months.go keeps a merged copy of days with few samples, so that long queries open fewer generations (ADR 0019).
//
// Retention removes whole partitions, and their rows go when the last query has left. While a shortened retention
// can still be undone, queries follow lifetime.ExpiryAt and removals follow RemovableAt. A deletion copies the
// affected generations as bytes, without the selected samples (ADR 0103).
//
// # Memory
//
// Open chunks lie in pages outside the Go heap. room_policy.go decides what happens when series near their share
// of the memory: room.go flushes early, grace.go removes idle series from the index, and room_wait.go lets writes
// wait. Large sorts go to disk through internal/spill. tsdb/blame finds the metric behind a cardinality
// explosion (ADR 0123, ADR 0138).
//
// A view counts its users. Long jobs hold a view without epochs, so that the epochs' memory can be freed.
//
// For snapshots of index.Table, the order of locks is flushMu, the snapshots' lock, the table's lock, its
// caches. The head's locks are taken under a snapshot, never under the table's lock.
//
// # Recovery
//
// A start replays the WAL of unflushed epochs, while new writes go to the next epoch (ADR 0010, ADR 0030). Queries
// and flushes wait for the replay. A WAL that does not fit the memory is flushed during its replay, and appends are
// refused meanwhile (replay_steps.go).
//
// An interrupted flush or seal leaves the old state. The next start removes the rows of unlisted generations.
// Queries leave out damaged rows with a warning, and a start sets damaged WAL records aside.
package tsdb
