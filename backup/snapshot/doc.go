// Package snapshot takes checkpoints of a node's store: for the operator, for the node's own backups, and under
// a lease for varve backup. A member's snapshot is current and has no known damage, unless a Tolerance allows it.
//
// Above: server, which routes requests to the Serve methods, and backup/shards. Below: backup.
// Concurrency: all methods may be called together.
// Read take.go first, then leases.go and backups.go.
package snapshot
