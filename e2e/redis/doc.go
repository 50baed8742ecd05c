// Package redis tests the built binary beside redis-server and under programs
// that were written for Redis: client libraries, caches and job queues.
//
// The tests have the build tag e2e. They need the Debian packages that .ci/run
// installs, and they install the npm and Go modules of programs/ themselves.
//
//	VARVE_BINARY      the server; without it one is built
//	VARVE_VALKEY      the binary of Valkey 9.1; without it the comparisons with it are skipped
//	VARVE_REDIS       the same for Redis 8.8
//	VARVE_JOBS        jobs for each queue
//	VARVE_REQUESTS    random requests that are compared with Redis
//	VARVE_CUTS        random cuts whose merges are compared with Valkey, or else with Redis
//	VARVE_KEYS        keys in the benchmarks of memory
//	VARVE_LOAD        a part of the names of the rows that BenchmarkProcessorTime runs
//	VARVE_LONG=1      300,000 keys lie under the clients of Redis Cluster, which may pause for 2 s;
//	                  also builds servers with planted bugs, which must be noticed
//
// Read server_test.go first.
package redis
