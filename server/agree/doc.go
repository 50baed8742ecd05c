// Package agree compares the settings of a cluster's nodes. It finds the values that all nodes
// have, which the cluster may take, and describes those that differ. An Agreement has a member
// obey the values that its cluster has taken.
//
// Above: server, cmd/varve. Below: server/config, server/auth and server/member.
// Concurrency: an Agreement may be used by many goroutines.
// Read agreement.go first.
package agree
