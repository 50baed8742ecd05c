// Package refused remembers whose samples were refused, and why.
//
// Above: server, which records the refusals of requests and scrapes, and joins the lists of all nodes.
// Below: series.
// Concurrency: the methods of a Ledger may be called together.
// Invariant: a Ledger is bounded, and a tenant's senders displace only that tenant's entries.
// Read ledger.go.
package refused
