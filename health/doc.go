// Package health has the words in which Varve says how it is: a finding, its severity, and the
// report of GET /api/v1/status/health. It is pure.
//
// Above: the parts of a node, which return findings; those who judge and display them.
// Read health.go first.
package health
