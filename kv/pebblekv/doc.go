// Package pebblekv is an ordered keyspace on disk, kept by Pebble: one log whose
// fsync all commits in flight share, and sorted tables below it.
//
// Above: server opens it; everything else sees a kv.Store or a kv.Engine.
// Below: kv, kv/keyspace, Pebble.
// Concurrency: as kv.Store says. Close waits for calls that are under way.
// Invariants: what Apply acknowledged with kv.Sync is on stable storage; a failed
// fsync is never retried, Options.Fatal ends the process; damaged bytes become
// kv.ErrCorrupt, never other values; below the disk reserve writes are refused
// while everything else goes on.
//
// A data folder holds Pebble's files and besides them FORMAT (format.go), BALLAST
// (space.go), FLUSHED (missinglog.go) and the folder tmp-ingest (table.go).
// Read open.go first, then store.go, get.go, apply.go and space.go.
//
// # Who uses which interface of kv
//
// All data models use a Store, for reads, batches and snapshots. Its Disk reports room, backlog and usage,
// and takes Doubt about an unusable row. A wrapper passes the Disk on.
//
// An Engine has what writes past a wrapper: tables, excising and replacing ranges, checkpoints and damaged
// files. It serves tsdb, large values and a cluster member.
//
// Replicated gives kv/txn fences, leadership and pacing. It is nil on a single node.
//
// # Failures
//
// A failed fsync ends the process, because the disk's contents are then unknown. Damage to Pebble's own log
// or MANIFEST needs varve check --repair.
package pebblekv
