// Package demo generates what varve demo shows: a web shop on six hosts, with three hours of history, a
// dashboard, alerts, keys and documents. Shortly before the start, one pod gets a faulty version.
// A payment service and its host report by OTLP. The web hosts are the nodes of a Kubernetes cluster,
// in which one workload keeps running out of memory.
//
// Above: cmd/varve. Below: only the server's HTTP API, so the demo shows nothing that a user could not write.
// Concurrency: a Feed belongs to one goroutine, and starts none.
// Read feed.go first, then world.go and shop.go.
package demo
