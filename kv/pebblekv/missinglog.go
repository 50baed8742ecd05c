package pebblekv

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/kv"
)

// flushedFile says that the tables have all rows, so the store needs no log. It holds the number of the engine's newest
// file OPTIONS. Each opening for writing makes a newer one, so any release that writes to the store voids the record.
const flushedFile = "FLUSHED"

// lastFlushMax is how long CloseFlushed waits for the tables.
const lastFlushMax = 5 * time.Second

const missingLogReason = "the write-ahead log is missing, and the newest writes may have been only there"

// CloseFlushed is Close, but first writes the rows of the log into tables. It skips that step on a full or slow disk.
func (s *Store) CloseFlushed() error { return s.close(true) }

// flushLastLocked has no error: without the record, the store only needs its log.
func (s *Store) flushLastLocked() {
	m, o := s.db.Metrics(), s.engineOptions
	// The engine would not return from the request while it makes writers wait.
	stalls := m.MemTable.Size >= uint64(o.MemTableStopWritesThreshold)*o.MemTableSize ||
		int(m.Levels[0].Sublevels) >= o.L0StopWritesThreshold-o.MemTableStopWritesThreshold
	if room := s.Room(); stalls || room == kv.Low || room == kv.Stuck {
		return
	}
	flushed, err := s.db.AsyncFlush()
	if err != nil {
		return
	}
	select {
	case <-flushed:
	case <-time.After(lastFlushMax):
		return
	}
	if names, err := s.files.List(s.dir); err == nil {
		_ = writeWhole(s.options.FS, s.files.PathJoin(s.dir, flushedFile), fmt.Append(nil, newestNumber(names, "OPTIONS-", "")))
	}
}

// wasFlushed reports whether the last writer of a folder with these files has left all rows in tables.
func wasFlushed(files vfs.FS, dir string, names []string) bool {
	var text []byte
	err := readFile(files, files.PathJoin(dir, flushedFile), func(r io.Reader) (err error) {
		text, err = io.ReadAll(r)
		return err
	})
	return err == nil && string(text) == fmt.Sprint(newestNumber(names, "OPTIONS-", ""))
}

// lacksLog reports whether a folder with these files has lost the log to which the store wrote last.
// By the MANIFEST, the logs before oldestLog are in tables. All of the engine's files take their numbers from one counter.
func lacksLog(names []string, oldestLog uint64) bool {
	log := newestNumber(names, "", ".log")
	opened := newestNumber(names, "OPTIONS-", "")
	if log == 0 {
		return opened > 0 || oldestLog > 0 // Else a crash has ended the store's creation.
	}
	// An opening flushes the old logs with a new MANIFEST, begins its own log, and writes OPTIONS.
	// A crash after the first step leaves only logs that are in tables: see keptLogs.
	opening := opened < oldestLog && oldestLog < newestNumber(names, "MANIFEST-", "")
	return log < oldestLog && !opening
}

// checkLogExists refuses a folder that lacks a log which it needs. The engine would open it without those writes.
func checkLogExists(files vfs.FS, dir, manifest string) error {
	names, err := files.List(dir)
	if err != nil {
		return fmt.Errorf("list files: %w", err)
	}
	listed := inventory{gone: map[uint64]bool{}, tables: map[uint64]shownTable{}}
	whole := true
	err = readFile(files, manifest, func(r io.Reader) error {
		return logKind{manifest: true}.readRecords(r, listed.read, func(_, _ int64) { whole = false })
	})
	// The record of the last flush may be the damaged one.
	if err != nil || !lacksLog(names, listed.oldestLog) || whole && wasFlushed(files, dir, names) {
		return err
	}
	return damaged(files.PathJoin(dir, "*.log"), missingLogReason)
}

// keptLogs removes no log before release. An opening engine would remove the old logs before it has begun its own,
// and a crash at that moment would look like a missing log.
type keptLogs struct {
	vfs.FS

	mu       sync.Mutex
	paths    []string
	released bool
}

// Remove removes a file, or notes a log for release.
func (f *keptLogs) Remove(path string) error {
	f.mu.Lock()
	keep := !f.released && strings.HasSuffix(path, ".log")
	if keep {
		f.paths = append(f.paths, path)
	}
	f.mu.Unlock()
	if keep {
		return nil
	}
	return f.FS.Remove(path)
}

// Unwrap returns the file system below.
func (f *keptLogs) Unwrap() vfs.FS { return f.FS }

func (f *keptLogs) release() {
	f.mu.Lock()
	f.released = true
	f.mu.Unlock()
	for _, path := range f.paths {
		_ = f.FS.Remove(path) // The next opening tries again.
	}
}

// newestNumber returns the highest number between a prefix and a suffix, or 0.
func newestNumber(names []string, prefix, suffix string) (newest uint64) {
	for _, name := range names {
		rest, begins := strings.CutPrefix(name, prefix)
		digits, ends := strings.CutSuffix(rest, suffix)
		if n, err := strconv.ParseUint(digits, 10, 64); begins && ends && err == nil {
			newest = max(newest, n)
		}
	}
	return newest
}
