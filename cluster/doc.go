// Package cluster knows who is there, and since when not.
//
// Nodes find each other by gossip (hashicorp/memberlist) over the port of
// cluster/wire: a node that reaches one of those that it was told of is known to
// all within a second or so. Each node then sends every other one a heartbeat a
// second, with figures of the layer above. Who was not heard for SuspectAfter is
// suspected, and down at DownAfter, by the clock of the receiver alone.
//
// Notes, which are a node's problems and settings, go along with heartbeats until the
// receiver confirms them. While packets do not get through, heartbeats go by stream too.
//
// It never decides who votes or leads: that is the logs' business, and they do
// not ask here.
//
// Nodes talk on one port with mutual TLS 1.3 (cluster/wire). Requests wait for a leader through lead.Do.
// The leader's periodic work, such as expiry and index builds, runs under lead.Every.
//
// Above: server, replica, replica/join. Below: cluster/wire.
// Concurrency: Members may be used by many goroutines. Members.mu guards the
// roster; memberlist calls back with its own lock held, so it is never called
// while mu is.
//
// What a node tells of itself travels as memberlist's metadata, heartbeats as its
// user messages, both in JSON whose unknown fields are skipped, so that releases
// understand each other. Gossip is bounded: RosterMax nodes of 512 bytes.
//
// The packages below this folder know no data model. The folders replica, shard and keys build on them.
//
// Transport:
//
//   - wire: connections between nodes
//   - call: calls between shards
//   - sim: a network on virtual time, for tests
//
// Logs:
//
//   - log: the Raft logs, whose kinds of entries are in entry
//   - lead: who leads a log
//   - strong: a store that writes through a log
//
// What nodes know of each other:
//
//   - members: the status of a shard's members
//   - placement, directory: the map of shards, and a node's copy of it
//   - clock: the majority's time, where a machine's clock is wrong
//   - aside: stores that a node has given up
//
// Read members.go first, then roster.go, notes.go and address.go.
package cluster
