// Package certs tells when the certificates of a node end, in findings and metrics.
//
// Above: server. Below: health.
// Concurrency: the methods of a Watch may be called together.
// Read watch.go first. sources.go finds the certificates.
package certs
