// Package regions tests regions as real processes. A proxy between them delays each byte by 35 ms, and
// cuts the link. The tests are behind the build tag e2e:
//
//	go test -tags e2e ./e2e/regions
//	VARVE_OLDER=path go test -tags e2e ./e2e/regions   also an upgrade from that binary
//	make bench-regions                                 latencies and lags; E2E_SECONDS for each
//
// Above: nobody. Below: the program, over HTTP, Redis's protocol and its command line.
// Concurrency: each test has folders and ports of its own. A node's requests may run concurrently.
// Read harness_test.go first.
package regions
