// Package docfile gives tests the example files of the documentation, so that what the
// pages show is what the tests run.
//
// Above: tests. Below: nothing.
// Concurrency: Read may be called together.
// Read docfile.go first.
package docfile
