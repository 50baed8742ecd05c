// Package slab hands out many small slices from few allocations, for decoders that reuse their memory.
//
// Above: the decoders of ingest. Below: nothing.
// Concurrency: a Slab belongs to one goroutine at a time.
package slab
