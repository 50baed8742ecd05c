// Package health has the words in which Varve says how it is: a finding, its severity, and the
// report of GET /api/v1/status/health. Jobs remembers which background jobs keep failing or stall.
//
// Above: the parts of a node, which return findings; those who judge and display them.
// Concurrency: all of attempts.go and jobs.go may be called together.
// Read health.go first, then attempts.go and jobs.go.
package health
