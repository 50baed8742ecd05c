// Package outage decides which shards the others go on without, so that alerts outlive any one shard.
//
// The leader of each further shard calls the first shard every second for its rules. That call is the test of both ends:
//
//  1. The first shard leaves a shard out of the rule groups once it has not called for 30 s.
//  2. A further leader that has had no answer for 10 s says so in its heartbeats. The first shard is away while more
//     than half of the further shards say so. So a shard that is cut off does not go on alone.
//  3. Meanwhile the deputy notifies. It is the leader of the lowest further shard that owns slots.
//  4. The first shard's leader, or the deputy, sends an alert for each shard that has lacked a leader for a minute.
//     The deputy also sends an alert for each shard whose rule groups have stopped.
//  5. A voter that has heard neither of them, nor a leader of its own shard, for a minute sends VarveNoLeader
//     (noleader.go, ADR 0170). That is also the page of a cluster with one shard.
//
// None of this changes who owns a slot. A wrong verdict costs a second notification, or a warning.
//
// While shard 1 is away, queries do without its view, and warn. Groups keep their alerts in memory
// (rules/alone.go), and a deputy notifies from a copy (alertmanager/deputy.go, ADR 0097). The rounds that
// recordings miss become a gap (ADR 0117).
//
// Above: server. Below: cluster, cluster/directory, cluster/call and health.
// Concurrency: all methods may be called together. Heard and the Duties run without the lock.
// Read watch.go first, then first.go and further.go.
package outage
