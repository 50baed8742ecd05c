// Package kubetest gives tests the metrics of Kubernetes: recordings of a real node, and a large cluster that is made
// from that node's pages. The node ran Kubernetes 1.34, containerd 1.6 and kube-state-metrics 2.20.
// The command in generate offers the large cluster to a running server.
//
// Above: tests. Below: nothing of Varve.
// Concurrency: everything may be called together.
// Read recording.go or cluster.go.
package kubetest
