// Package scrape fetches samples from the targets that a configuration file
// names, as Prometheus does: the same file, the same target
// labels, the same series beside the scraped ones (up, scrape_...), the same
// stale markers.
//
// Promise: what one scrape brings is stored whole, by one Append, or not at all;
// a series keeps the samples that Prometheus's head would keep, and what is refused
// is counted with its target. A change of the configuration restarts only the jobs
// that it changes.
//
// With shards, each leader discovers all targets and scrapes its share. A target that
// changes its shard keeps its instants, so it misses at most one scrape. Its former shard
// ends the series that have left its page meanwhile, and a drain waits for that (Unended).
// An Append is whole only within each shard.
//
// A scrape compares the page with the previous one and reads only the values; new lines go through
// Prometheus's parser (ADR 0036). A target keeps hashes of its lines, and its labels compressed (ADR 0139).
// protobuf.go does the same for protobuf, and protonative.go for its native histograms.
// A repeated page does not bring the exemplars that are stored already.
//
// Above: server, which reads the file and wires the storage. Below: Prometheus's
// discovery, relabelling and parsers, series for the batch; the storage is an Appender to
// write to and a Queryable to look for newer samples in.
// Concurrency: the methods of a Scraper may be called together. Run has the one
// goroutine that starts, changes and stops the session; each target has one of
// its own, whose cache and transaction nobody else changes. All share the table of newest
// samples, whose lock is never held while the storage is called.
// Read scraper.go first, then loop.go and pass.go, which outlines one scrape, then
// transaction.go and order.go. session.go and job.go start and stop the loops.
// claim.go bounds the memory of a target, and footprint.go counts it. traffic.go bounds the running scrapes.
// dropped.go keeps what relabelling dropped, and moved.go ends the series of a target that changes its shard.
// added.go outlines the jobs that come and go without a Config, such as those of ServiceMonitors. Each has a goroutine
// of its own in place of Run's. Locks are taken in this order: jobErrors.mu, addedSet.mu, sharedDiscovery.mu.
// check.go judges a configuration without running it, and failures.go a running one.
//
// FuzzLoopAgainstPrometheus holds the loop to Prometheus's own. VARVE_SCRAPE_SEEDS=1000
// runs TestLoopsAgreeWithPrometheus for longer; do that when Prometheus is upgraded.
// It also lengthens the tests on pages of client_golang, and adds those of the node exporter.
// FuzzProtoPage holds our reading of protobuf to Prometheus's parser.
package scrape
