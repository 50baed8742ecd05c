// Package platform hides the differences between Linux, macOS, FreeBSD and Windows that
// the standard library leaves to its callers.
//
// Above: packages that sync folders, classify system errors or size the node. Below: the
// operating system.
// Concurrency: all functions may run together.
// Read platform.go first.
package platform
