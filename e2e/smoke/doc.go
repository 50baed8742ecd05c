// Package smoke tests the wiring of the built binary in seconds: each protocol, an alert, a kill,
// a restore, and three nodes that lose their leader. It is the last step of make test.
//
// The tests are behind the build tag e2e, and need only Go and Linux. They import only libraries
// that the binary has, so make build has already compiled those.
//
// Above: internal/testrun. Below: the binary that VARVE_BINARY names, through e2e/processtest.
// Concurrency: tests run in parallel, each with directories and ports of its own.
// Read node_test.go first.
package smoke
