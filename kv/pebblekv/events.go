package pebblekv

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// corruptFilesMax bounds the set of damaged files that are remembered, so that
	// each is logged and counted once.
	corruptFilesMax = 4096
	// statisticsPause is how long the engine waits before it tries again to collect the
	// statistics of tables that cannot be read. Until then it keeps the files of all
	// tables that it had when it began.
	statisticsPause = 20 * time.Second
	// failingFor is how long background work counts as failing after an error. The engine
	// tries again sooner. The log gets one such error in that time.
	failingFor = 30 * time.Second
)

// events takes what Pebble reports: it is Pebble's logger, builds its listener,
// and counts.
type events struct {
	log   *slog.Logger
	fatal func(error)
	// opened is set when the store is, and failed when it cannot go on.
	opened, failed atomic.Bool

	commits, commitBytes         atomic.Uint64
	backgroundErrors, slowWrites atomic.Uint64
	stalls                       atomic.Uint64
	corrupt                      atomic.Uint64 // damaged tables
	backlog                      backlog
	flaws                        flaws
	failures                     failures
	hangs                        diskHangs

	mu           sync.Mutex
	corruptFiles map[string]struct{}
	failedWork   map[string]struct{} // damaged files that background work has met

	closing    chan struct{}
	closeOnce  sync.Once
	uncounted  map[string]struct{} // tables without statistics of this round; of their collector
	statistics atomic.Uint64       // rounds that could not read a table
}

func newEvents(options Options) *events {
	return &events{
		log: options.Logger, fatal: options.Fatal, failures: failures{now: options.Now}, corruptFiles: map[string]struct{}{},
		failedWork: map[string]struct{}{}, uncounted: map[string]struct{}{}, closing: make(chan struct{}),
		hangs: diskHangs{slow: map[string]slowOperation{}},
	}
}

// close ends a pause of the engine, which waits for its work when it is closed.
func (e *events) close() { e.closeOnce.Do(func() { close(e.closing) }) }

// Infof is part of pebble.Logger.
func (e *events) Infof(format string, args ...any) {
	e.log.Debug("engine", "text", fmt.Sprintf(format, args...))
}

// Errorf is part of pebble.Logger.
func (e *events) Errorf(format string, args ...any) {
	e.log.Error("engine", "text", fmt.Sprintf(format, args...))
}

// Fatalf is part of pebble.Logger: the engine calls it when a commit, an fsync
// or a write of the MANIFEST has failed, and must not go on after it.
func (e *events) Fatalf(format string, args ...any) {
	e.fail(fmt.Errorf(format, args...))
}

// fail does not return: the caller would acknowledge what is not durable.
func (e *events) fail(err error) {
	e.failed.Store(true)
	e.fatal(fmt.Errorf("store failed: %w", err))
	select {}
}

// logFailed is fail, unless the store is being opened: that returns the error.
func (e *events) logFailed(err error) {
	if e.opened.Load() {
		e.fail(err)
	}
}

func (e *events) listener() *pebble.EventListener {
	l := &pebble.EventListener{
		DataCorruption:  e.dataCorruption,
		BackgroundError: e.backgroundError,
		DiskSlow:        e.diskSlow,
		WALCreated: func(info pebble.WALCreateInfo) {
			if info.Err != nil {
				e.logFailed(fmt.Errorf("create log %s: %w", info.Path, info.Err))
			}
			e.backlog.rotated.Store(e.commitBytes.Load())
		},
		FlushBegin: func(pebble.FlushInfo) { e.backlog.flushing.Store(e.backlog.rotated.Load()) },
		FlushEnd:   func(pebble.FlushInfo) { e.backlog.flushed.Store(e.backlog.flushing.Load()) },
		WriteStallBegin: func(info pebble.WriteStallBeginInfo) {
			e.stalls.Add(1)
			e.log.Warn("writers wait", "reason", info.Reason)
		},
		WriteStallEnd: func() { e.log.Info("writers go on") },
	}
	l.EnsureDefaults(e)
	return l
}

// diskSlow is called each reportEvery while an operation lasts.
func (e *events) diskSlow(info pebble.DiskSlowInfo) {
	e.slowWrites.Add(1)
	e.hangs.report(info.Path, info.Duration, e.commits.Load())
	e.log.Warn("disk is slow", "file", info.Path, "operation", info.OpType.String(), "duration", info.Duration)
}

// dataCorruption is called on every read that meets damage; the read returns
// kv.ErrCorrupt by itself.
func (e *events) dataCorruption(info pebble.DataCorruptionInfo) {
	e.tableDamaged(info.Path, info.Bounds.String(), info.Details)
	e.flaws.add(flawOf(info))
}

// tableDamaged logs and counts a table once.
func (e *events) tableDamaged(path, keys string, err error) {
	if !e.first(e.corruptFiles, path) {
		return
	}
	e.corrupt.Add(1)
	e.log.Error("table is damaged, the rest is served", "file", path, "keys", keys, "error", err.Error())
}

// first reports whether file is not in known yet, and puts it there.
func (e *events) first(known map[string]struct{}, file string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if _, ok := known[file]; ok || len(known) == corruptFilesMax {
		return false
	}
	known[file] = struct{}{}
	return true
}

// backgroundError is told of what failed in the background. Damage makes the same work
// fail for good: it is logged once for each file.
func (e *events) backgroundError(err error) {
	if errors.Is(err, pebble.ErrCancelledCompaction) { // An ingest or excise came between, and the engine tries again.
		return
	}
	count := e.backgroundErrors.Add(1)
	info := pebble.ExtractDataCorruptionInfo(err)
	if info == nil && e.failures.noteFailure() || info != nil && e.first(e.failedWork, info.Path) {
		e.log.Error("background work failed", "error", err.Error(), "failures", count)
	}
	if collectsStatistics() {
		e.pauseStatistics(info, err)
	}
}

// failures tracks the background work that fails for another cause than damage.
type failures struct {
	now func() time.Time

	mu                 sync.Mutex
	failedAt, loggedAt time.Time
}

// noteFailure records a failure of background work, and reports whether to log it.
func (f *failures) noteFailure() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failedAt = f.now()
	if f.failedAt.Sub(f.loggedAt) < failingFor {
		return false
	}
	f.loggedAt = f.failedAt
	return true
}

// failing reports whether background work has failed within failingFor.
func (f *failures) failing() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !f.failedAt.IsZero() && f.now().Sub(f.failedAt) < failingFor
}

// pauseStatistics slows down the engine's collector of statistics, which goes through
// all tables again, without a pause, until it could read each. Only its goroutine comes
// here.
func (e *events) pauseStatistics(info *pebble.DataCorruptionInfo, err error) {
	name := ""
	if info != nil {
		name = info.Path
	} else {
		name = err.Error()
	}
	if _, again := e.uncounted[name]; !again && len(e.uncounted) < corruptFilesMax {
		e.uncounted[name] = struct{}{}
		return
	}
	clear(e.uncounted)
	e.uncounted[name] = struct{}{}
	e.statistics.Add(1)
	pause := time.NewTimer(statisticsPause)
	defer pause.Stop()
	select {
	case <-e.closing:
	case <-pause.C:
	}
}

// collectsStatistics reports whether the caller's caller is the engine's collector of
// statistics: it holds no lock, while others that report errors do.
func collectsStatistics() bool {
	var stack [8]uintptr
	frames := runtime.CallersFrames(stack[:runtime.Callers(3, stack[:])])
	for more := true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		if strings.HasSuffix(frame.Function, ".scanReadStateTableStats") {
			return true
		}
	}
	return false
}
