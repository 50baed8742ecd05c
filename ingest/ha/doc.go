// Package ha stores the samples of one replica of each HA pair of Prometheus servers, without the
// replica label.
//
// Promise: a series has the samples of one replica at a time, and a sample of the next replica lies at
// least 5 s after the last one of the replica before. The standby's recent requests wait in memory and
// fill the time until a switch. Only what the elected replica sends is durable when it is acknowledged.
//
// A pair has one home, which elects and buffers: the leader of the shard that owns the hash of tenant
// and pair. The first shard keeps a row for each pair, and changes it only from the state that the
// home has read.
//
// Above: server. Below: ingest, ingest/remotewrite, cluster/call and kv.
// Concurrency: all methods may be called together. The order of locks is a pair's turn, a seam's lock or
// the turn of the rows, and Tracker.mu. All but the last are channels, as their holders wait for other nodes.
// Read tracker.go first, then elect.go, buffer.go, store.go and seam.go. rows.go has the stored state,
// and calls.go what nodes ask each other.
package ha
