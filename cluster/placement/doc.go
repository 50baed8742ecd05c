// Package placement says which shard has which series and which keys.
//
// A series belongs to one of 16,384 slots. A slot has an owner, which takes its samples, and any
// number of holders: former owners, each with samples below a time. A Map lists all that.
//
// A tenant's layout says which labels count for the slot, so a read asks only the shards that have the
// slots of its selectors (ADR 0099). Shards call each other by a framed protocol (ADR 0039), and list their
// own members in the map (ADR 0040).
//
// Every acknowledged sample lies at its slot's owner, or at a holder below its bound. A shard serves only
// its own version. A map opens an epoch, unless it only places keys, so no write slips behind it.
//
// Above: cluster/directory, and all that routes or moves samples. Below: series.
// Concurrency: the package is pure. A Map that others can see is never changed: Next copies it.
// Invariants: every slot has one owner. The version rises when owners, holders or layouts change, and for
// nothing else. A shard is given no slot that it has yet to erase.
// Read slot.go first, then map.go, layout.go, change.go and keys.go.
// The planner, which decides what changes, begins in plan.go. It estimates in estimate.go, and refuses in judge.go.
package placement
