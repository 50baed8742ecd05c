// Package calltest connects nodes of several shards by calls over a network in memory, so that a test of a
// protocol needs no whole node. A shard's log is a loop that applies each map at all its nodes.
//
// Above: tests, which should run on virtual time. Below: cluster/call, cluster/directory and cluster/wire/wiretest.
// Concurrency: Add comes before the calls. All else may be called together.
package calltest
