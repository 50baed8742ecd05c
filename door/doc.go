// Package door holds what all protocols share. Its children are the protocols: each parses a
// request, calls a data model and writes the response.
//
//   - A Route says which Rights an HTTP request needs, and on which node it runs.
//   - RefusalFor is the one table from errors of the store to HTTP responses. A door puts the
//     errors of its data model first, and sets its own Retry-After.
//   - OpenBody and ReadAll read the body of a request within a limit and the memory budget.
//
// The packages below this folder:
//
//   - keys, documents, topics: the HTTP APIs
//   - redis, mongo, etcd: the protocols of those programs
//   - port: what their listeners share
//
// Above: the doors, ingest, query/api and server. Below: kv, kv/txn, internal.
// Concurrency: the package has no state; a Body belongs to one request.
// Read route.go first, then refusal.go and body.go.
package door
