// Package size checks on real processes that imports, corrections and backfills keep every day that fits
// retention.size, and that an import says what does not fit.
//
// The tests have the build tag e2e. They need Linux, promtool and the node exporter. The short form asks the server to
// compact once retention has seen the uncompacted data. With VARVE_LONG=1 the tests wait for the server's own compaction.
//
// Read routine_test.go first. server_test.go makes the passes of retention fall into a command.
package size
