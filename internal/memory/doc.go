// Package memory bounds the bytes that all requests of a node hold together.
//
// Above: whoever keeps something of a size that a request decides: queries, exports,
// writes, keyspaces. Below: nothing of this project.
// Concurrency: everything may be called together; an Account may be charged by several
// goroutines of its request.
// Invariants: what accounts were granted never exceeds the limit, but for an eighth
// that small ones may take, an eighth for a preferred Use, half for Overdraw, and what Add
// charged.
// With a Pool, the limit falls as series grow and rises by what labels borrow (shares.go).
// When all that hold much wait for each other the youngest is refused, so somebody
// always gets on.
// Read budget.go first, then account.go and queue.go.
package memory
