// Package inflate unpacks a gzip body that is in memory whole (RFC 1951 and 1952). It needs no
// window and no reader, and is therefore faster than a streaming decoder: an OTLP point is decoded in
// 290 ns with it, and in 435 to 450 ns with the library's gzip.Reader.
//
// Promise: it returns what a gzip.Reader would, or declines. The caller then uses such a reader,
// which also says what is wrong with a damaged body.
//
// Above: ingest. Below: nothing. Concurrency: Gzip may be called together.
// Read inflate.go first, then code.go.
package inflate
