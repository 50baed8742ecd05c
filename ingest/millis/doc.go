// Package millis gives points whose times differ only below the millisecond a millisecond each, because a series
// keeps one value for a millisecond (ADR 0185).
//
// Promise: a point keeps its millisecond unless a point with another exact time has it, and then gets the next free
// one. A point that comes again gets the same millisecond. No point moves by more than a second.
//
// Above: ingest and transfer. Below: ingest/timeunit and series.
// Concurrency: a Spreader may be used by several goroutines. Its lock is a leaf.
// Read spreader.go first.
package millis
