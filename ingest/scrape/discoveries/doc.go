// Package discoveries links Prometheus's kinds of service discovery and reports
// which of them this build has.
//
// Every build has the kinds that compile quickly. The build tag sd_kubernetes adds
// Kubernetes, and sd_all adds every kind.
// Kubernetes's client logs for the whole process, so Observe tells each discovery its own errors.
// cluster.go gives server/monitors what it needs of that client.
//
// Above: ingest/scrape, server and server/config. Below: Prometheus's discovery packages.
// Concurrency: all functions may be called together.
// Read kinds.go first.
package discoveries
