// Package shard spreads samples and keys over several shards, and moves them when a cluster grows
// or shrinks. All code is in its children:
//
//   - route: sending samples to the shards that own their series
//   - deletion: deleting samples on all shards
//   - archived: one catalog of the archive for all shards
//   - outage: which shards the others go on without
//   - move, keymove: moving history, and moving keys
//   - policies: placing and deleting keyspaces over shards
//   - control: the commands for shards, and their job loop
//
// cluster/placement has the map of shards, and query/spread the queries over them.
package shard
