package pebblekv

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Open opens the store in dir. Unless options say ReadOnly, it creates the store or gives it the current Format. The
// error wraps kv.ErrInUse, kv.ErrNewerFormat or kv.ErrCorrupt where one applies,
// and says what to do.
func Open(dir string, options Options) (*Store, error) {
	options = options.withDefaults()
	if err := interrupted(options.FS, dir); err != nil {
		return nil, fmt.Errorf("open store in %s: %w", dir, err)
	}
	if !options.ReadOnly {
		if err := makeDir(options.FS, dir); err != nil {
			return nil, fmt.Errorf("open store in %s: create folder: %w", dir, err)
		}
	}
	lock, err := lockFolder(options.FS, dir)
	if err != nil {
		return nil, err
	}
	s, err := openLocked(dir, options, lock)
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	if !options.ReadOnly {
		s.raiseFormat()
	}
	return s, nil
}

// openLocked opens the folder that lock holds; the store closes the lock.
func openLocked(dir string, options Options, lock *pebble.Lock) (*Store, error) {
	formatted, err := checkFormat(options.FS, dir)
	empty := false
	if err == nil {
		empty, err = checkLogs(options.FS, dir)
	}
	if err != nil {
		return nil, fmt.Errorf("open store in %s: %w", dir, err)
	}
	s := &Store{dir: dir, options: options, lock: lock, log: options.Logger}
	s.gets.prepare(options.cacheBytes())
	s.space = newSpace(dir, options)
	s.events = newEvents(options)
	s.space.ask = s.events.reportingSlow(s.space.ask)
	sparing := sparingFiles{vfs.OnDiskFull(options.FS, s.space.diskFull), s.space}
	s.files = tableFiles{logFiles{&tailFiles{FS: bufferedFiles{sparing}}, dir, s.events.logFailed}, &s.damage}
	if !options.ReadOnly {
		if err := s.prepare(formatted); err != nil {
			return nil, fmt.Errorf("open store in %s: %w", dir, err)
		}
	}
	s.format.record = readFormat(options.FS, dir)
	if err := s.openEngine(); err != nil {
		return nil, err
	}
	if err := s.finishOpen(empty); err != nil {
		return nil, errors.Join(fmt.Errorf("open store in %s: %w", dir, err), s.db.Close())
	}
	return s, nil
}

// prepare writes what the folder needs before the engine opens it.
func (s *Store) prepare(formatted bool) error {
	if err := s.space.makeRoom(); err != nil {
		return err
	}
	if !formatted {
		if err := writeFormat(s.files, s.dir, formatRecord{Format: Format, NoArchive: true}); err != nil {
			return err
		}
	}
	if err := s.emptyTables(); err != nil {
		return err
	}
	s.space.ensureBallast()
	return nil
}

// openEngine opens Pebble. A panic there comes from bytes that pass their
// checksums and still make no sense.
func (s *Store) openEngine() (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("open store in %s: %w", s.dir, damaged(s.dir, fmt.Sprint(r)))
		}
	}()
	p := s.options.pebbleOptions()
	s.space.shrink(p)
	if !s.space.small() {
		compactLater(p)
	}
	logs := &keptLogs{FS: s.files}
	p.FS, p.Lock = logs, s.lock
	p.Logger, p.EventListener = s.events, s.events.listener()
	s.cache.Cache = pebble.NewCache(s.options.cacheBytes())
	defer s.cache.Unref() // the engine has its own reference
	p.Cache = s.cache.Cache
	// Excises would queue up, a new memtable behind each. Without cgo, the engine has
	// references to flushed ones until the queue's memory is replaced. And a table in the
	// queue whose place cannot be read would hold up all that is behind it, for good.
	p.Experimental.DisableIngestAsFlushable = func() bool { return s.excising.Load() > 0 || s.uncut.Load() }
	p.Experimental.IngestSplit = func() bool { return !s.uncut.Load() }
	p.Experimental.SpanPolicyFunc = s.spanOf
	p.WithFSDefaults()
	p.EnsureDefaults() // tables are written with the same options
	p.FS = withoutDamagedOptions(p, s.dir, s.log)
	s.engineOptions = p
	s.db, err = pebble.Open(s.dir, p)
	if err != nil {
		return openError(s.dir, err)
	}
	logs.release()
	return nil
}

func (s *Store) finishOpen(empty bool) error {
	if empty {
		// The first log of a new store is begun before the engine raises its
		// format, and lacks the promises by which damage is told from a torn end.
		if err := s.db.Flush(); err != nil {
			return fmt.Errorf("begin log: %w", err)
		}
	}
	s.metrics = newMetrics(s)
	if s.options.Registerer != nil {
		if err := s.options.Registerer.Register(s.metrics); err != nil {
			return fmt.Errorf("register metrics: %w", err)
		}
	}
	s.events.opened.Store(true)
	if s.options.ReadOnly {
		return nil
	}
	if s.options.SyncInterval > 0 {
		s.syncLoop.start(s)
	}
	s.reclaimer.start(s)
	return nil
}
