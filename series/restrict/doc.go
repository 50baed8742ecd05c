// Package restrict says which series a caller may read, and which labels its writes carry.
//
// Above: server/auth makes restrictions, query and ingest obey them. Below: nothing of Varve.
// Concurrency: all values are immutable.
// Invariant: a nil *Filter allows every series, and no other Filter has an empty alternative.
// Read restriction.go first, then filter.go.
package restrict
