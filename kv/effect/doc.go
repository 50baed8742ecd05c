// Package effect encodes what commands did to the keys of one keyspace.
//
// A key has a type, an expiry, a value and a set of cells; kv/memory gives them their
// meaning. Every effect is absolute: it never depends on what it replaces. Replaying a run
// of effects over any state from within that run therefore ends in the same state.
//
// Above: kv/memory writes and applies effects, kv/space logs them. Below: nothing.
// Concurrency: a Buffer belongs to one goroutine at a time.
// Read effect.go first.
package effect
