// Package mongo tests the built binary under programs that were written for MongoDB.
//
// The tests have the build tag e2e. They need Debian's python3-pymongo and npm, and they install
// the modules of programs/ themselves.
//
//	VARVE_BINARY         the server; without it one is built
//	VARVE_WATCHERS       the Go clients, and the Python clients, that have to reconnect: 3, or 20 with VARVE_LONG
//	VARVE_NODE_WATCHERS  the Node.js clients: none, or 500 with VARVE_LONG, which need a limit of 20,000 open files
//
// Read node_test.go first.
package mongo
