// Package readable lays out text for a person at a terminal: numbers with units, wrapped
// lines, and tables that fit the width. It rounds, so no measurement that a script reads goes through it.
//
// Above: cmd/varve, and packages that word messages. Below: internal/terminal and Prometheus's parser.
// Concurrency: everything may be used by several goroutines, an io.Writer by one.
// Read table.go first, then series.go and unit.go.
package readable
