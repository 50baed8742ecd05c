// Package shards backs up all shards of a cluster at one Cut, and plans the return of a shard from such a backup.
// All checkpoints of a backup have the same map and the same deletions, and each transaction whole.
//
// Above: server. Below: backup, backup/snapshot, cluster/call and cluster/directory.
// Concurrency: all methods may be called together.
// Read backup.go first, then restore.go. Each begins with its steps.
package shards
