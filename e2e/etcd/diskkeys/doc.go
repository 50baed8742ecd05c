// Package diskkeys measures keys on disk: Varve's KV HTTP API beside Kvrocks and etcd. It lies in
// this module because it needs etcd's client. The server "bare" is server/barekeys.
//
// The benchmark has the build tag e2e, and make bench-keys runs it. It needs Linux, VARVE_BINARY,
// and kvrocks and etcd in PATH. The stores lie in GOTMPDIR or TMPDIR, which must be on a disk. The
// servers run one after the other, so the disk holds one store at a time.
//
// Read bench_test.go first, which has the flags.
package diskkeys
