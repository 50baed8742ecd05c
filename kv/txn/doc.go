// Package txn runs transactions on a kv.Store, one after another in each lane.
//
// The path of a transaction:
//
//  1. Its caller waits for the turn of the lane.
//  2. Its function runs. It sees the store and the writes of the lane's open group.
//  3. It joins that group. If others wait and the group is small, the next one gets the turn.
//     On a full disk a group has one writer at most.
//  4. Otherwise the group is applied as one synced batch. In a cluster that batch is void if
//     another node has led since the group began.
//  5. All members return, and the turn goes on.
//
// A group may take the turns of other lanes, and write their rows in its batch (join.go).
//
// A lane of kv/txn runs transactions one after another and lets them share an fsync. Watched keyspaces,
// collections and etcd's keys write through lanes (ADR 0022). A restored store gets a new origin
// (txn.Origin), so it never reuses a position.
//
// Above: kv/changes, the data models and their doors; server creates the Store.
// Below: a kv.Store and, in a cluster, its kv.Replicated.
// Concurrency: a Store may be used together; a Tx belongs to its function.
// Invariant: no result leaves a group before the group is durable, not even an error.
// Read store.go first, then lane.go, tx.go and observe.go.
package txn
