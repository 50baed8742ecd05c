package pebblekv

import (
	"bytes"
	"context"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// A burst of writes, such as a load of history, leaves two things that only further writes would free:
//
//   - the engine's log files, which it keeps to write the next ones into, each as large as it has been;
//   - tables with deleted rows of the samples' log or of a cluster's, whose deletion waits in the memtable.
//
// The reclaimer frees both once the store is quiet. It deletes no row, so a log that a destination or
// a member still needs stays. A round needs megabytes of new writes or deletions, so a slow sender causes few.
const (
	// A store is quiet if it has taken less than quietBytesMax in quietAfter. A node's own metrics stay below that.
	quietAfter    = 30 * time.Second
	quietBytesMax = 256 << 10
	// burstBytesMin is how many written bytes are worth a round, and trimmedBytesMin how many deleted ones.
	burstBytesMin   = 4 * memtableBytes
	trimmedBytesMin = memtableBytes
	// smallLogsBytes is what log files may take after a round.
	smallLogsBytes = 1 << 20
)

// quietWatch belongs to the reclaimer's goroutine. Its numbers are the bytes of all commits so far.
type quietWatch struct {
	since            time.Time
	atSince, atRound uint64
}

// trimmedLogs has the deleted beginning of each log, until it is compacted.
type trimmedLogs struct {
	mu   sync.Mutex
	ends map[string][]byte // by the first key
}

// note remembers a deleted range if it is the beginning of a log.
func (t *trimmedLogs) note(lower, upper []byte) {
	if len(lower) == 0 || bytes.Compare(lower, upper) >= 0 {
		return
	}
	ofCluster := lower[0] == keyspace.Replicated && bytes.HasPrefix(upper, lower)
	if !ofCluster && lower[0] != keyspace.WriteAhead {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ends == nil {
		t.ends = map[string][]byte{}
	}
	t.ends[string(lower)] = bytes.Clone(upper)
}

// take returns the ranges, and forgets them. The next range of a log includes the one before.
func (t *trimmedLogs) take() (spans []pebble.KeyRange) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for lower, upper := range t.ends {
		spans = append(spans, pebble.KeyRange{Start: []byte(lower), End: upper})
	}
	t.ends = nil
	return spans
}

// freeIfQuiet makes one round, if that is due.
func (s *Store) freeIfQuiet(ctx context.Context, w *quietWatch, now time.Time) error {
	if err := s.enter("free logs"); err != nil {
		return err
	}
	defer s.leave()
	written := s.events.commitBytes.Load()
	busy := written-w.atSince >= quietBytesMax
	if !busy && now.Sub(w.since) < quietAfter {
		return nil
	}
	w.since, w.atSince = now, written
	if busy || s.Room() != kv.Plenty || s.damage.number.Load() > 0 { // A full disk has steps of its own.
		return nil
	}
	spans := s.reclaimer.trimmed.take()
	var trimmed uint64
	for _, span := range spans {
		size, err := s.db.EstimateDiskUsage(span.Start, span.End)
		if err != nil {
			return err
		}
		trimmed += size
	}
	if written-w.atRound < burstBytesMin && trimmed < trimmedBytesMin {
		return nil
	}
	w.atRound = written
	err := s.shrinkLogs(ctx)
	for i := 0; err == nil && i < len(spans); i++ {
		err = s.db.Compact(ctx, spans[i].Start, spans[i].End, false)
	}
	return err
}

// shrinkLogs flushes the memtable, and replaces all log files by a new one. The engine begins each log in
// a file that it has kept, and counts a removed one until its turn has come. So this takes a flush for each of
// them, of which all but the first have nothing to write.
func (s *Store) shrinkLogs(ctx context.Context) error {
	const logsMax = memtablesMax + 3
	for range logsMax {
		logs, err := s.logs()
		if err != nil {
			return err
		}
		if err := s.free(ctx, logs, nil, false); err != nil {
			return err
		}
		if m := s.db.Metrics().WAL; m.PhysicalSize+m.ObsoletePhysicalSize <= smallLogsBytes {
			break
		}
	}
	return nil
}
