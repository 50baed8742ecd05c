// Package memory divides a node's memory limit among series, requests and caches.
//
// A Pool counts what grows with the series. Each such structure charges a Holder. A flush frees the index and
// the epochs. No flush frees a pinned holder, such as the state of rules, so its owner bounds it (pinned.go).
//
// A Budget gives requests what the series leave. Each request charges an Account before it allocates much, and
// waits while others hold the memory. Caches get the rest, and shrink first (shares.go). Requests that wait for a bucket
// take turns only among themselves (slow.go). A request with little work passes those with far more (passing.go).
//
// Above: whoever keeps something whose size senders, readers or rules decide. Below: nothing of this project.
// Concurrency: everything may be called together; an Account may be charged by several
// goroutines of its request.
// Invariants: a Pool only counts; tsdb flushes and lets writes wait by its figures.
// What accounts were granted never exceeds the budget's limit, but for an eighth
// that small ones may take, an eighth for a preferred Use, half for Overdraw, and what Add
// charged. That limit falls as series grow, and rises by what labels borrow.
// When all that hold much wait for each other the youngest is refused, so somebody
// always gets on.
// Read pool.go and shares.go first, then budget.go, account.go and queue.go.
package memory
