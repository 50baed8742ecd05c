package pebblekv

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// What is deleted takes space until compactions have brought the deletion down to it, and
// the engine begins none before the memtable with the deletion is full. On a full disk
// nothing fills it, so the store would stay full for ever.
//
// The reclaimer therefore looks every few seconds whether much was deleted, or anything
// while the disk is full. If so, it
//
//  1. flushes the memtable, which lets the engine drop tables inside deleted ranges,
//  2. removes the old logs, if the disk is full: the engine keeps up to nine to write the
//     next ones into, of a memtable's size each,
//  3. compacts the tables of which at least a quarter is garbage (garbage.go); where
//     less is, the engine weighs by itself when that is worth it. On a disk that is still
//     full that follows too.
//
// The flushed part of the samples' log is as large as the chunks that replace it. On a small or
// full disk the reclaimer compacts that span at once, and otherwise once the store is quiet (quiet.go).
const (
	reclaimEvery = 2 * time.Second
	// garbageBytesMin is how much garbage is worth a look if the disk is not full.
	garbageBytesMin = 64 << 20
	// garbageMarksMax bounds what is remembered of the places.
	garbageMarksMax  = 1024
	garbageStepBytes = 1 << 20
	garbageShare     = 4
	// roomyReserves is how many times its reserve a disk has free that is far from full.
	roomyReserves = 2
)

// reclaimer knows where garbage is: it marks the key at each step of so many bytes. When
// there are too many marks, every other goes, and steps become twice as long.
type reclaimer struct {
	deleted  atomic.Bool // something was, since the last flush for it
	roomy    atomic.Bool // at the last look, the disk was far from full
	end      context.CancelFunc
	done     sync.WaitGroup
	log      atomic.Pointer[pebble.KeyRange] // the deleted span of the samples' log, until it is compacted
	stepMin  int64                           // Marks must lie closer than the ends of tables. 0 means garbageStepBytes.
	dead     deadRows
	remnants remnants
	trimmed  trimmedLogs
	tables   tableGarbage

	mu    sync.Mutex
	marks []garbageMark
	step  int64
	since int64  // bytes since the last mark
	last  []byte // the key of the last garbage
}

type garbageMark struct {
	key   []byte
	bytes int64
}

// Garbage says that size bytes stored under key were deleted or replaced.
func (s *Store) Garbage(key []byte, size int) { s.reclaimer.mark(key, int64(size)) }

// Overwritten counts as Garbage only if space is short. Otherwise the new rows fill the upper levels, and the
// engine's own compactions drop the old ones at a lower cost.
func (s *Store) Overwritten(key []byte, size int) {
	if !s.reclaimer.roomy.Load() {
		s.Garbage(key, size)
	}
}

func (r *reclaimer) mark(key []byte, size int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.step = max(r.step, cmp.Or(r.stepMin, garbageStepBytes))
	r.last = append(r.last[:0], key...)
	if r.since += size; r.since < r.step {
		return
	}
	r.marks = append(r.marks, garbageMark{bytes.Clone(key), r.since})
	r.since = 0
	if len(r.marks) < garbageMarksMax {
		return
	}
	r.step *= 2
	kept := r.marks[:0]
	for i := 1; i < len(r.marks); i += 2 {
		kept = append(kept, garbageMark{r.marks[i].key, r.marks[i-1].bytes + r.marks[i].bytes})
	}
	clear(r.marks[len(kept):])
	r.marks = kept
}

// markLog notes a deleted range if it is of a log. Each such range includes the one before.
func (r *reclaimer) markLog(lower, upper []byte) {
	r.trimmed.note(lower, upper)
	if len(lower) > 0 && lower[0] == keyspace.WriteAhead && bytes.Compare(lower, upper) < 0 {
		r.log.Store(&pebble.KeyRange{Start: bytes.Clone(lower), End: bytes.Clone(upper)})
	}
}

// take returns the marks in the order of their keys, if they stand for at least so many
// bytes, and forgets them.
func (r *reclaimer) take(atLeast int64) []garbageMark {
	r.mu.Lock()
	defer r.mu.Unlock()
	sum := r.since
	for _, m := range r.marks {
		sum += m.bytes
	}
	if sum < atLeast || sum == 0 {
		return nil
	}
	marks := r.marks
	if r.since > 0 {
		marks = append(marks, garbageMark{bytes.Clone(r.last), r.since})
	}
	r.marks, r.step, r.since = nil, 0, 0
	slices.SortFunc(marks, func(a, b garbageMark) int { return bytes.Compare(a.key, b.key) })
	return marks
}

// putBack has marks looked at again that take has returned.
func (r *reclaimer) putBack(marks []garbageMark) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.marks = append(marks, r.marks...)
}

func (r *reclaimer) start(s *Store) {
	ctx, cancel := context.WithCancel(context.Background())
	r.end = cancel
	r.stepMin = s.space.scaled(garbageStepBytes)
	r.done.Go(func() {
		watch := quietWatch{since: time.Now()}
		for range sleep.Ticks(ctx, reclaimEvery) {
			err := errors.Join(s.reclaim(ctx), s.freeIfQuiet(ctx, &watch, time.Now()))
			if err != nil && ctx.Err() == nil {
				s.log.Warn("space of deleted rows is not freed yet", "error", err)
			}
		}
	})
}

// stop ends the work and waits for it.
func (r *reclaimer) stop() {
	if r.end != nil {
		r.end()
		r.done.Wait()
	}
}

// reclaim frees what was deleted, if that is due.
func (s *Store) reclaim(ctx context.Context) error {
	if err := s.enter("free space"); err != nil {
		return err
	}
	defer s.leave()
	s.space.followDisk()
	s.space.ensureBallast()
	spare, _ := s.Spare()
	s.reclaimer.roomy.Store(!s.space.small() && spare >= (roomyReserves-1)*s.Reserve())
	full := s.Room() >= kv.Reserved
	if span := s.reclaimer.log.Load(); span != nil && (full || s.space.small()) {
		if err := s.compactLog(ctx, span); err != nil {
			return err
		}
	}
	if err := s.dropDeadRows(ctx); err != nil {
		return err
	}
	if err := s.rewriteRemnants(ctx); err != nil {
		return err
	}
	atLeast := s.space.scaled(garbageBytesMin)
	if full {
		atLeast = 0
	}
	var logs []string
	if full {
		var err error
		if logs, err = s.logs(); err != nil {
			return err
		}
	}
	marks := s.reclaimer.take(atLeast)
	if len(marks) == 0 && !full || !s.reclaimer.deleted.Swap(false) && len(marks) == 0 && len(logs) < 2 {
		return nil
	}
	err := s.free(ctx, logs, marks, full)
	if err != nil {
		s.reclaimer.deleted.Store(true)
		s.reclaimer.putBack(marks)
	}
	return err
}

// compactLog frees the deleted span of the samples' log. It tries once, so that it cannot hold up the other steps.
func (s *Store) compactLog(ctx context.Context, span *pebble.KeyRange) error {
	s.reclaimer.log.CompareAndSwap(span, nil)
	if err := s.free(ctx, nil, nil, false); err != nil {
		return err
	}
	return s.db.Compact(ctx, span.Start, span.End, false)
}

// free takes the steps above. The logs are those of before.
func (s *Store) free(ctx context.Context, logs []string, marks []garbageMark, full bool) error {
	flushed, err := s.db.AsyncFlush() // begins a new log
	if err != nil {
		return err
	}
	select {
	case <-flushed:
	case <-ctx.Done(): // the flush may wait for space
		return ctx.Err()
	}
	if err := s.removeLogs(logs); err != nil {
		return err
	}
	rest, err := s.compactGarbage(ctx, marks)
	for i := 0; err == nil && full && i < len(rest) && s.Room() == kv.Reserved; i++ {
		err = s.compactAt(ctx, rest[i].key)
	}
	return err
}

// logs returns the paths of the engine's logs, in use or not.
func (s *Store) logs() (paths []string, err error) {
	names, err := s.files.List(s.dir)
	if err != nil {
		return nil, fmt.Errorf("list logs: %w", err)
	}
	for _, name := range names {
		if strings.HasSuffix(name, ".log") {
			paths = append(paths, s.files.PathJoin(s.dir, name))
		}
	}
	return paths, nil
}

// removeLogs removes logs whose rows are all in tables. The engine makes a new file where it
// misses one of them: see logFiles.ReuseForWrite.
func (s *Store) removeLogs(paths []string) error {
	s.copying.RLock()
	defer s.copying.RUnlock()
	for _, path := range paths {
		if err := s.files.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove old log: %w", err)
		}
	}
	return nil
}

func (s *Store) compactAt(ctx context.Context, key []byte) error {
	return s.db.Compact(ctx, key, after(key), false)
}

// after returns the next key.
func after(key []byte) []byte { return append(bytes.Clone(key), 0) }
