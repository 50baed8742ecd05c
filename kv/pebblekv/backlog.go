package pebblekv

import "sync/atomic"

// backlogBytes is a full memtable and a part of the next. A writer that stops there, with some
// more on its way, needs no third memtable.
const backlogBytes = memtableBytes + memtableBytes/8

// backlog follows how much of what was committed is only in memtables. Its numbers are values of
// events.commitBytes.
type backlog struct {
	rotated  atomic.Uint64 // when the last memtable was begun
	flushing atomic.Uint64 // what the running flush ends at
	flushed  atomic.Uint64
}

// Backlogged reports whether writes come faster than memtables are flushed. The engine makes
// writers wait only at memtablesMax, so a writer of bulk data should pause before.
func (s *Store) Backlogged() bool {
	b := &s.events.backlog
	flushed := b.flushed.Load()
	most := uint64(s.space.scaled(backlogBytes))
	return b.flushing.Load() > flushed && s.events.commitBytes.Load()-flushed > most
}
