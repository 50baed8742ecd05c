// Package config says what a node is told: its settings, where each of them comes
// from, and which values work.
//
// Above: server, which builds a node from one Config, and cmd/varve. Below: the
// packages whose rules stand in the file (ingest/scrape, ingest/relabel, retention,
// tenant).
// Concurrency: a Config is a value; nothing here keeps state.
// Invariant: what Load returns without an error has passed Validate.
// Read section.go and config.go first, then load.go. The file prometheus.go translates
// Prometheus's command line for varve prometheus.
package config
