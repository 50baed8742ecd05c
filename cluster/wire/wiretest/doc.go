// Package wiretest has what tests of a cluster need: a network in memory, which is
// cut, delays and loses packets, and a CA.
//
// Above: tests of the cluster. Below: cluster/wire, whose Network it implements.
// Concurrency: everything may be used by many goroutines. In a bubble of
// testing/synctest all waiting takes simulated time.
// Read network.go.
package wiretest
