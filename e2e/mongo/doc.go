// Package mongo tests the built binary under programs that were written for MongoDB.
//
// The tests have the build tag e2e. They need Debian's python3-pymongo and npm, and they install
// the modules of programs/ themselves.
//
//	VARVE_BINARY  the server; without it one is built
//
// Read node_test.go first.
package mongo
