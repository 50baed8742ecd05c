// Package merge makes one selection of several, which may have series in common.
//
// Above: query, query/spread and query/across. Below: the contracts in query/exec and query/plan, and chunks.
// Concurrency: as query/exec says of selections and readers.
// Invariants: each series comes once, in label order. A sample that two parts have counts once, by
// the rule for duplicate samples. An answer that cannot be exact has a warning.
// Read selection.go first, then samples.go and windows.go.
package merge
