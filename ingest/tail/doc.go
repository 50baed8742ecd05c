// Package tail reads how stored series end, for writers that continue them.
//
// Promise: one call makes one selection for each metric, and decodes only the series that it was asked for.
//
// Above: ingest/otlp, ingest/zeros. Below: series; the storage is any Queryable.
// Concurrency: calls are independent.
// Read tail.go first.
package tail
