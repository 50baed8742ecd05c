// Package keys is the client of /kv behind varve kv, varve docs and varve topic. It moves
// keyspaces to and from JSON lines in bounded memory, and publishes and follows topics.
//
// Above: cmd/varve. Below: net/http and internal/intake.
// Concurrency: a Client may be used together.
// Read client.go first, then export.go, import.go, collections.go, watch.go, publish.go and tail.go.
package keys
