// Package ha stores the samples of one replica of each HA pair of Prometheus servers, without the
// replica label.
//
// Promise: a series has the samples of one replica at a time. Samples of two replicas lie at least 5 s
// apart, unless their values are in order or one is a stale marker. The standby's recent requests wait in
// memory. They fill the time until a switch, and the holes that the elected replica leaves.
// Only what the elected replica sends is durable when it is acknowledged. The row bounds the times of all else,
// so the status can name what a crash has lost.
//
// A pair has one home, which elects and buffers: the leader of the shard that owns the hash of tenant
// and pair. The first shard keeps a row for each pair, and changes it only from the state that the
// home has read.
//
// This package sees a request before the decoder does. The home cuts the replica label out of the elected
// replica's requests and buffers the other's. After a switch it trims the buffer against the stored samples
// (ADR 0050). A job stores the buffered samples that lie in holes of the stored series (ADR 0083).
//
// Above: server. Below: ingest, ingest/remotewrite, cluster/call, gap and kv.
// Concurrency: all methods may be called together. The order of locks is the fill's turn, a pair's turn, a seam's lock or
// a ledger's turn, the turn of the rows, and Tracker.mu. All but the last are channels, as their holders wait for other nodes.
// The mutexes of tracks and rosters are leaves, but for the list of gaps.
// Read tracker.go first, then elect.go, buffer.go, store.go and seam.go. rows.go has the stored state,
// and calls.go what nodes ask each other. tracks.go notices holes, fill.go and holes.go fill them, health.go
// compares the replicas, and senders.go tells a sender's labels from an exporter's. arrivals.go keeps a series
// whole when it changes its pair, and leave.go empties the buffers of a node that stops or is a home no longer.
// ledger.go enters the buffers in the rows, and doubts.go reports the times in which a series may be wrong.
// losses.go tells the list of gaps of lost buffers, and unfilled.go of samples that could not fill their holes.
// coverage.go finds out whether a lost buffer had holes to fill. slow.go shrinks the requests that wait long.
// forced.go keeps apart the pairs of senders whose credentials or URLs set different labels.
package ha
