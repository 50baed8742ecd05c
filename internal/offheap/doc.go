// Package offheap allocates memory that the garbage collector neither scans nor counts.
//
// Above: whatever keeps many bytes without pointers, such as tsdb/head. Below: the
// operating system.
// Concurrency: all functions may run together.
// Read offheap.go first.
package offheap
