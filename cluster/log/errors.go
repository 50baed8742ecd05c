package log

import "errors"

// What callers branch on.
var (
	// ErrNotLeader means that another member leads, or none. What was proposed is
	// surely not in the log.
	ErrNotLeader = errors.New("this node is not the leader of the group")
	// ErrUnknown means that nobody waits any more for the entry, which may be committed
	// or not, now or later.
	ErrUnknown = errors.New("it is not known whether the entry is committed")
	// ErrTooLarge means that an entry is larger than EntryBytesMax.
	ErrTooLarge = errors.New("entry is too large")
	// ErrClosed means that the host was closed.
	ErrClosed = errors.New("log is closed")
	// ErrForgotten means that the store lacks what this member had confirmed to others:
	// it is an older copy. It may come back with another id only.
	ErrForgotten = errors.New("the store is missing entries that this member had confirmed")
)
