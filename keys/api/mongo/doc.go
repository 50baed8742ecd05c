// Package mongo answers MongoDB's clients from a document store.
//
// The path of a command:
//
//  1. A connection reads one message, within the memory that all connections share.
//  2. The table of commands says which rights it needs and which fields it may have. Any other
//     field is refused.
//  3. In a cluster, a node that does not lead forwards the message.
//  4. The handler calls keys/document and appends to the reply.
//  5. An error replaces the reply. It has MongoDB's code, and never calls a write failed that
//     may have been applied.
//
// monitor.go tells drivers of a restart or a new leader. refused.go logs the features that Varve lacks.
//
// Above: server/mongoport. Below: api, keys/api/mongo/wire, keys/document, kv/txn, cluster/lead.
// Concurrency: a goroutine a connection. Server.mu, sessions.mu, cursors.mu and refusals.mu are leaves.
// topology.mu is held only around View. A cursor belongs to the command that took it.
// Invariant: a retryable write and its receipt are one transaction.
// Read server.go first, then connection.go, commands.go, write.go, receipt.go, transaction.go and forward.go.
package mongo
