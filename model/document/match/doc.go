// Package match compiles MongoDB's query filters and tests documents against them.
//
// Above: the planner of model/document, which reads the tree; project, update, pipeline. Below: expr, value.
// Concurrency: a Filter is immutable and may be shared.
// Invariant: matching allocates nothing, except for $expr and decimals.
// Read node.go first, then compile.go and match.go.
package match
