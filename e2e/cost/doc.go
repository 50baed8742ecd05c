// Package cost measures the processor time of three nodes beside that of one, and that of many shards, on real processes.
//
// The benchmark has the build tag e2e. It needs Linux and redis-benchmark.
//
//	VARVE_BINARY   the server, which has to be built before
//	VARVE_BASELINE another server, of which three nodes run in place of the one
//	VARVE_NODES    1 compares single nodes with the baseline (default 3)
//	VARVE_LOAD     a regular expression that picks loads by name
//	VARVE_ROUNDS   how often each load runs; the median counts (default 3)
//	VARVE_SHARDS   the last size of BenchmarkScale, at least 10 (default 33)
//
// Read cost_test.go first.
package cost
