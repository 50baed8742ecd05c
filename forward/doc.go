// Package forward sends the samples of a log to the destinations of Prometheus's section remote_write.
// The log is the queue of all destinations, and a row for each says how far it has got.
//
// Promise: a destination gets each sample at least once, and those of a series in the order of the
// log. What the log has dropped before it was sent is stored and shown as a gap. No write waits for
// this package.
//
// A destination works in rounds, one after another:
//
//  1. Read a stretch of the log, within one epoch (round.go). The epoch's series have their labels
//     encoded once (table.go).
//  2. Store the stretch's bounds (rows.go). That also acknowledges the round before. After a crash or
//     a change of leader the stored round yields the same requests.
//  3. Divide the series among lanes. Lanes run in parallel, and each sends its requests in order.
//  4. Retry a request until it is taken or refused. One that is refused for its order is halved at the
//     borders of records, because a receiver may roll back all of it (deliver.go).
//
// Another region is a built-in destination (region.go). It gets only records of series.FromClient, and no
// destination gets those of series.FromPeer.
//
// Above: server. Below: tsdb/wal, cluster/lead, cluster/placement, kv and series. tsdb and
// cluster/replica implement Log.
// Concurrency: the methods of a Forwarder may be called together. A sender belongs to one goroutine,
// and its lanes only read its round. All locks are leaves.
// Read forwarder.go first, then sender.go, round.go, deliver.go, hold.go and leave.go.
package forward
