// Package owner tells which user owns a file, on systems that number their users.
//
// Above: cmd/varve. Concurrency: the package has no state.
// Read owner_unix.go.
package owner
