// Package record keeps values of any bytes under keys of any bytes, with versions,
// conditions, expiry, listings and atomic batches, on any kv.Store. It knows no protocol.
//
// keys/api/kv parses the request and looks up the policy. A large body first goes to keys/blob in chunks.
// keys/record locks the keys, checks the conditions and makes one batch. Each node that applies it drops
// the keys from its cache and wakes their watchers.
//
// A write locks keyspaces, then keys in ascending order of their hashes, then the lane.
//
// Above: keys/api/kv, and server/keyspaces, which runs its operations in memory. Below: kv, kv/txn,
// kv/changes and keys/policy.
// All doors to one kv.Store share one Store: its locks are what conditions rely on.
// Concurrency: everything but a Batch may be used together; a key is read, checked and
// written under its lock (locks.go). Several are locked in ascending order.
// Invariants: an expired record is never returned and never satisfies a condition,
// whether or not it has been removed. A lock is held until the store has answered, also
// when the caller has left before (commit.go); only the Cache keeps what another node
// could change.
//
// Doors bound the sizes of names, keys and values.
//
// Read store.go first, then record.go, write.go, commit.go, list.go and sweep.go. prefix.go
// has the reads of transactions, events.go and watch.go the changes, declare.go the policies, and
// part.go what keys/commit needs for transactions over shards.
package record
