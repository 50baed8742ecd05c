// Package processtest builds the binary, and starts nodes, clusters and other programs for the end-to-end tests.
// Every process ends with its test, and with the test binary if that is killed. Processes need Linux.
//
// Above: the tests in e2e, and any test that needs an address before its server listens.
// Below: only the standard library, because the modules e2e/etcd and e2e/clients import it too.
// Concurrency: tests that run in parallel may call everything.
// Read binary.go first, then process.go, node.go and cluster.go.
package processtest
