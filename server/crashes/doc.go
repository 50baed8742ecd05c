// Package crashes notices that a node has ended without a clean stop, and reports a loop of such ends.
//
// A start marks the store's folder, and a clean stop removes the mark. A start that finds the mark counts a
// crash at its own time. The mark does not hold in a copy of the folder, and backups leave it out.
//
// Above: server. Below: internal/copied.
// Concurrency: all methods may run together. No other process may have the store open at Begin.
// Read record.go first.
package crashes
