// Package kubetest gives tests the metrics of Kubernetes: samples that were scraped from a real node (recording.go), and
// a large made-up cluster that is copied from that node's /metrics pages (cluster.go).
// The node ran Kubernetes 1.34, containerd 1.6 and kube-state-metrics 2.20.
// The command in generate serves the large cluster as scrape targets, or prints its samples for an import.
//
// Above: tests. Below: nothing of Varve.
// Concurrency: all functions are safe for concurrent use.
// Read recording.go or cluster.go.
package kubetest
