// Package monitors keeps the scrape jobs and rule groups of a node at what the cluster's ServiceMonitors,
// PodMonitors and PrometheusRules say (ADR 0192).
//
// Promise: an object is in force whole or not at all. A refused one keeps its last good version, also through
// a restart without the API server. A change touches only the jobs and groups of its own object.
//
// Every node watches, so that a new leader has all objects. The scraper and the ruler decide which node runs them.
//
// Above: server. Below: internal/operator, which translates one object, ingest/scrape and rules.
// Concurrency: a Set's methods may be called together. Each kind has a goroutine that watches and only fills the inbox.
// One goroutine empties the inbox, and writes the folder. Set.mu is taken before any lock of the scraper or the ruler.
// Read set.go first, then judge.go. watch.go talks to the API server, folder.go has the last good versions,
// and report.go says what is in force.
package monitors
