// Package copied notices that a folder is a copy of its files, and so may be an older state.
//
// Each start writes a new file that holds its own marks, such as its time of birth and its inode number. Tools such as cp, tar
// and rsync cannot keep them. A snapshot of a whole disk keeps them, and passes unnoticed. So does a copy within file systems
// that have no lasting mark. The time of the last change is no mark, because chown and chmod set it.
//
// Above: server, and the repair of kv/pebblekv. Below: the operating system.
// Concurrency: the caller holds the folder's lock.
// Read copied.go first. stop.go tells whether a copy was made after a clean stop.
package copied
