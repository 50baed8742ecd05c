// Package archive moves old partitions into a bucket, and looks after them there (ADR 0147).
//
// Above: server. Below: archive/catalog, archive/piece, archive/bucket and tsdb.
// Concurrency: one goroutine runs a Mover. Any may ask it what waits, have it take a step, or use an Uploader.
// Invariants: a piece is listed only after the bucket has returned it intact. A node drops only generations
// whose contents a listed piece has. Every doubt ends in two copies, which count once.
// Read mover.go first, then upload.go and drop.go. keeping.go asks tsdb/need which objects are needed.
// audit.go compares the catalog with a listing, and auditreads.go follows up failed reads.
package archive
