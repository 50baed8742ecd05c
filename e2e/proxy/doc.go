// Package proxy runs each client command through nginx and Caddy, and compares its output and exit code
// with a direct run. It takes the proxies' configurations from docs/operating/PROXY.md.
//
// The tests are behind the build tag e2e. A new command with the flag --url needs a line in testdata/commands.txt.
//
// Above: nothing. Below: the binary that VARVE_BINARY names, through e2e/processtest.
// Concurrency: tests run in parallel, each with directories and ports of its own.
// Read commands_test.go first.
package proxy
