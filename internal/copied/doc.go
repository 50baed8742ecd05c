// Package copied notices that a folder is a copy of its files, and so may be an older state.
//
// Each start writes a new file that holds its own time of birth, which tools such as cp, tar and rsync cannot keep.
// A snapshot of a whole disk keeps it, and passes unnoticed. So does any copy on other systems than Linux, or on a
// file system without such times.
//
// Above: server, and the repair of kv/pebblekv. Below: the operating system.
// Concurrency: the caller holds the folder's lock.
// Read copied.go first.
package copied
