// Package recorded has the requests of real senders, and replays them in tests and benchmarks.
//
// The recordings of OTLP over HTTP are from one run of five minutes, in which each sender exported every 15 seconds.
// Those of Protocols are from another run, and have 16 requests each. Half of vmagent's have only metadata.
// Load moves their timestamps, and leaves every other byte as the sender wrote it. Counts says
// which requests the services handled. make recordings renews the recordings.
//
// Above: the tests of any package, and bench/peers. Below: nothing of this module.
// Concurrency: tests that run in parallel may call everything.
// Read recordings.go first.
package recorded
