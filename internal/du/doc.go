// Package du measures files as the command du does: by allocated blocks, and a file with
// several hard links once. Where the system tells neither, it uses the length of each file.
//
// Above: server. Below: nothing.
// Concurrency: one goroutine uses a Counter.
// Read du.go first.
package du
