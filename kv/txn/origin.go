package txn

import "time"

// Origin is when a restored store began its present history, in Unix microseconds. It is 0 if
// the store was never restored. All nodes of a cluster have the same.
//
// Clients may have seen changes that the backup lacks, so no position or token from before may
// be accepted. Counters go on from the origin: they grow more slowly than the clock, so it is
// above all that they have reached. Opaque tokens carry it.
type Origin uint64

// OriginAt returns the origin of a history that begins at t.
func OriginAt(t time.Time) Origin { return Origin(max(t.UnixMicro(), 1)) }

// Time is the reverse of OriginAt.
func (o Origin) Time() time.Time { return time.UnixMicro(int64(o)) }

// Origin returns the origin of the store's history.
func (s *Store) Origin() Origin { return s.options.Origin }
