// Package quicksum is XXH3 with 128 bits as a hash.Hash. It shows that a large file has changed by accident, for a small
// part of the CPU time of SHA-256. It does not resist an attacker, so it names no stored object.
//
// Above: backup, replica/join. Below: nothing of Varve.
// Concurrency: a hash belongs to one goroutine.
// Read quicksum.go first.
package quicksum
