// Package heaptest compares what a structure charges with the memory that it takes.
//
// Above: tests. Below: nothing of this project.
// Concurrency: a test that uses it must not run in parallel with others.
package heaptest
