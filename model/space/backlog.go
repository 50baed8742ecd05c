package space

import (
	"sync"
	"sync/atomic"

	"github.com/varve-db/varve/model/space/journal"
)

// backlogSegmentsMax bounds the log, and with it the time of a start. Above it writers wait
// for checkpoints. While those fail, commands that add data are refused instead.
const backlogSegmentsMax = 2

// backlog connects the writer of the log with the job that checkpoints it.
type backlog struct {
	folded atomic.Int64  // bytes of the log, since Open
	due    chan struct{} // has an element when a segment is full, or a position is wanted

	positions progress

	mu       sync.Mutex
	progress sync.Cond
	rounds   int   // of checkpoints
	stalled  bool  // the last one folded nothing
	err      error // of the last one
	ended    bool  // no further one comes
}

func (b *backlog) init() { b.due, b.progress.L = make(chan struct{}, 1), &b.mu }

// throttle asks for a checkpoint when one is due, and waits for it while the log is too long.
func (b *backlog) throttle(written, segmentBytes int64) {
	if written-b.folded.Load() < segmentBytes {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.wake()
	for round := b.rounds; round == b.rounds && !b.stalled && written-b.folded.Load() >= backlogSegmentsMax*segmentBytes; {
		b.progress.Wait()
	}
}

func (b *backlog) wake() {
	select {
	case b.due <- struct{}{}:
	default:
	}
}

// await reports whether checkpoints have reached a position. It gives up while they fail.
func (b *backlog) await(position journal.Position) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.positions.reached.Load() < uint64(position) {
		if b.err != nil || b.ended {
			return false
		}
		b.progress.Wait()
	}
	return true
}

// end releases all who wait for a checkpoint.
func (b *backlog) end() {
	b.mu.Lock()
	b.ended = true
	b.mu.Unlock()
	b.report(0, nil)
}

// report takes the outcome of a checkpoint.
func (b *backlog) report(folded int64, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.folded.Add(folded)
	b.rounds, b.stalled, b.err = b.rounds+1, folded == 0, err
	b.progress.Broadcast()
}

// failure returns the error of the last checkpoint.
func (b *backlog) failure() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.err
}

// logBytes returns the size of the log that waits for a checkpoint.
func (s *Set) logBytes() int64 { return max(s.log.Bytes()-s.backlog.folded.Load(), 0) }

func (s *Set) logTooLong() bool { return s.logBytes() >= backlogSegmentsMax*s.options.SegmentBytes }
