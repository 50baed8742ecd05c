// Package order compiles sort specifications and sorts documents in bounded memory.
//
// Above: model/document, pipeline, plan. Below: value.
// Concurrency: an Order may be shared; a Sorter belongs to one goroutine.
// Invariant: documents with equal keys keep the order in which they came.
// Read order.go first, then sorter.go.
package order
