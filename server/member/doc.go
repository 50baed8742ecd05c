// Package member is a node's part in its cluster: its connections, its place among the
// members, and its copies of the logs.
//
// Above: server, which stands its database and its routes on it. Below: cluster and its
// children.
//
// A node's part in short:
//
//	m, err := member.Enter(ctx, member.Options{...}) // waits for the others, copies a store
//	err = m.Take(store, prepare)                     // the store is this member's now
//	db, err := tsdb.Start(ctx, store, tsdb.Options{Shared: m.Samples()})
//	spaces, err := m.Open(db, known)                 // the logs go on
//	err = m.Run(ctx)
//
// A spare stays in Enter, and is in the gossip meanwhile (spare.go). form.go makes a shard of spares,
// and keeps each shard's members in the map. All nodes share the gossip: what concerns members reads
// heardInShard.
//
// Concurrency: Enter, Take and Open are called in this order, all else may be called
// together.
// Read member.go first, then group.go.
package member
