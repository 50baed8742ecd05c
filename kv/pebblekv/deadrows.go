package pebblekv

import (
	"bytes"
	"context"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/varve-db/varve/kv"
)

// A scan steps over each deleted or replaced row until a compaction drops it. Small rows fill no memtable, so
// each poll of a queue would pay for all its recent deletions. Scans of the key-value families therefore report
// such rows, and the reclaimer flushes and compacts where the worst scan has been.
const (
	// A scan reports from deadRowsMin on, if it has passed deadPerLive for each row that it has returned.
	deadRowsMin = 1000
	deadPerLive = 8
	// deadRowsDue is how many reported rows are worth a flush.
	deadRowsDue = 10_000
	// deadSpanBytesMax bounds the span that is compacted. A larger one is left to the engine.
	deadSpanBytesMax = 64 << 20
	// The next round waits for deadPauseMin, and deadRests times as long as the last one took.
	deadPauseMin = 10 * time.Second
	deadRests    = 30
)

// deadRows has the reports of scans.
type deadRows struct {
	next time.Time // of the next round; it belongs to the reclaimer's goroutine

	mu     sync.Mutex
	passed int // by all scans
	worst  int // by the scan of span
	span   pebble.KeyRange
}

// scanStart is the beginning of a scan's lower bound. It is empty outside the key-value families.
type scanStart struct {
	bytes  [39]byte
	length uint8
}

func (s *scanStart) set(lower []byte) {
	s.length = 0
	if keyValue(lower) {
		s.length = uint8(copy(s.bytes[:], lower))
	}
}

// reportDead tells the reclaimer of the dead rows that the iterator has passed.
func (i *iterator) reportDead() {
	if i.start.length == 0 {
		return
	}
	stats := i.cursor.Stats()
	live := stats.ForwardStepCount[pebble.InterfaceCall] + stats.ReverseStepCount[pebble.InterfaceCall]
	backwards := stats.ReverseStepCount[pebble.InternalIterCall]
	dead := stats.ForwardStepCount[pebble.InternalIterCall] + backwards - live
	if dead < max(deadRowsMin, deadPerLive*live) {
		return
	}
	lower := i.start.bytes[:i.start.length]
	upper := i.upper
	if backwards == 0 && i.valid() {
		upper = i.cursor.Key()
	} else if upper == nil {
		upper = []byte{lower[0] + 1}
	}
	i.store.reclaimer.dead.report(dead, lower, upper)
}

func (d *deadRows) report(rows int, lower, upper []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.passed += rows
	if rows > d.worst && bytes.Compare(lower, upper) < 0 {
		d.worst = rows
		d.span = pebble.KeyRange{Start: bytes.Clone(lower), End: bytes.Clone(upper)}
	}
}

func (d *deadRows) due() (span pebble.KeyRange, due bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.span, d.worst > 0 && d.passed >= deadRowsDue
}

func (d *deadRows) forget() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.passed = 0
	d.worst = 0
}

// dropDeadRows makes one round, if that is due.
func (s *Store) dropDeadRows(ctx context.Context) error {
	d := &s.reclaimer.dead
	span, due := d.due()
	began := time.Now()
	mayCompact := s.Room() == kv.Plenty && s.damage.number.Load() == 0
	if !due || began.Before(d.next) || !mayCompact {
		return nil
	}
	defer func() {
		d.forget()
		d.next = began.Add(max(deadPauseMin, deadRests*time.Since(began)))
	}()
	if err := s.free(ctx, nil, nil, false); err != nil {
		return err
	}
	size, err := s.db.EstimateDiskUsage(span.Start, span.End)
	if err != nil || size > deadSpanBytesMax {
		return err
	}
	return s.db.Compact(ctx, span.Start, span.End, false)
}
