// Package agree compares the settings of a cluster's nodes. It finds the values that all nodes
// have, which the cluster may take, and describes those that differ.
//
// Above: server, cmd/varve. Below: server/config.
// Concurrency: the functions are pure.
package agree
