// Package why says which part of a query leaves its result empty, and how to correct it.
//
// It descends from the root to the innermost parts that are empty, and asks the engine and the index
// about each. These probes share the slot, deadline and budget of one query, and their number is bounded.
//
// For the default tenant the package also asks each leader about the targets that a selector names.
//
// Above: query/api. Below: query, which evaluates; the storage is any Queryable.
// Concurrency: each call of Empty is independent.
// Invariants: a finding rests only on probes that succeeded. A correction was run, and returned series.
// A correction keeps the question: it removes no matcher or comparison, and only respells a value.
// It keeps the scale too: it lengthens no window that multiplies the value, and divides no whole by its parts.
// Read why.go first, then parts.go, window.go, selector.go, spelling.go, targets.go and join.go.
package why
