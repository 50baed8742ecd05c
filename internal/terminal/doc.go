// Package terminal is what commands share that people type and read: it reads times and
// durations, and makes texts of others safe to show. It asks a server a PromQL question
// over Prometheus's HTTP API and writes the answer as a table, a graph or CSV.
//
// Above: cmd/varve, and what of server writes for its commands. Below: internal/unixtime
// and Prometheus's notation.
// Concurrency: everything may be used by several goroutines, an io.Writer by one.
// Read ask.go first, then table.go and graph.go; when.go for times, text.go, writer.go and shell.go for texts.
package terminal
