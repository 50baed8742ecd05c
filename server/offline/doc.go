// Package offline has the bodies of commands that work on a data folder or a
// repository of backups: backup, restore, check, repair, and the preview of retention.
// A running server never calls them.
//
// Above: cmd/varve. Below: backup, the store, tsdb, server/retain, server/config.
// Concurrency: a command runs once, alone in its folder; the store's lock sees to it. A
// backup through a running server reads a snapshot that the server took.
// Read check.go first, then repair.go, backup.go, retention.go, outlook.go.
package offline
