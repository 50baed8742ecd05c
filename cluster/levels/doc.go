// Package levels says whether all nodes understand a feature, also those that are down.
//
// Above: server/member. Below: internal/feature, the gossip, and two rows of the node's own store.
// Concurrency: all methods may be called together.
// Invariant: the level in use never falls.
// Read levels.go first, then fleet.go.
package levels
