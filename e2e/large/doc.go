// Package large times the jobs that grow with a store, on real processes: a start, queries, a scrub, two backups
// and a joining node, beside a plain copy with checksums. Each job begins with no file in the page cache.
//
// The benchmark has the build tag e2e, and make bench-large runs it. It needs Linux, and twice the store's size on disk.
//
//	VARVE_BINARY    the server, which has to be built before
//	VARVE_JOINER    another server for the joining node, such as the last release
//	VARVE_MEGABYTES the least size of the store (default 20000); it grows by days of about 460 MB
//	VARVE_DIRECTORY where the store stays for the next run (default: a temporary directory)
//
// The servers run on hard links to the store's tables, so no run changes what the next one finds.
//
// Read large_bench_test.go first.
package large
