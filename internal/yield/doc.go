// Package yield lets work that becomes slow give back a slot that its caller has taken for it.
//
// Above: rules, which takes slots, and query, which learns that a query reads archived days. Below: nothing of this project.
// Concurrency: all is safe for concurrent use.
// Read yield.go first.
package yield
