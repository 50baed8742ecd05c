package log

import "github.com/varve-db/varve/kv"

// Marked returns the index of the last entry whose Mark r has, or 0. Read from a snapshot, it
// says which state of the group's machine the snapshot holds.
func Marked(r kv.Reader, group uint16) (uint64, error) { return appliedRow(r, group) }
