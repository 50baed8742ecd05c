package pebblekv

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/kv"
)

// Store is a kv.Store on disk, with all the capabilities that kv names.
type Store struct {
	dir           string
	options       Options
	log           *slog.Logger
	lock          *pebble.Lock
	files         vfs.FS // with the ballast behind it
	db            *pebble.DB
	engineOptions *pebble.Options
	cache         blockCache
	space         *space
	events        *events
	damage        damage
	gets          pointReads
	metrics       *metrics
	syncLoop      syncLoop
	reclaimer     reclaimer
	tables        tableNames
	format        formatState
	cutting
	// copying is held exclusively by Checkpoint, and shared by what changes tables past
	// the log: the log is copied last, and must not know of tables that the copy lacks.
	copying sync.RWMutex

	// mu is held shared by every call that uses db, and exclusively by Close.
	mu     sync.RWMutex
	closed bool
}

// cutting decides whether the engine may cut tables, or queue them.
type cutting struct {
	excising atomic.Int32 // calls
	uncut    atomic.Bool  // no table is cut or queued for one that is ingested: see readEdges

	border atomic.Pointer[func(key []byte) []byte] // see EndTablesAt
}

var (
	_ kv.Engine       = (*Store)(nil)
	_ kv.CacheLimiter = (*Store)(nil)
	_ kv.Rebounder    = (*iterator)(nil)
)

// Disk implements kv.Store.
func (s *Store) Disk() kv.Disk { return s }

// Doubt implements kv.Disk. A single node has no other replica, so its callers skip the row.
func (*Store) Doubt([]byte, error) error { return nil }

// enter begins a call that uses the engine; leave ends it.
func (s *Store) enter(what string) error {
	s.mu.RLock()
	if s.closed {
		s.mu.RUnlock()
		return fmt.Errorf("%s: %w", what, kv.ErrClosed)
	}
	return nil
}

func (s *Store) leave() { s.mu.RUnlock() }

// Get returns a copy of the value of key.
func (s *Store) Get(key []byte) ([]byte, error) {
	if err := s.enter("get"); err != nil {
		return nil, err
	}
	defer s.leave()
	for {
		replacements := s.damage.replaced.number.Load()
		value, err := s.get(s.db, key)
		if len(key) == 0 || !s.damage.replaced.await(replacements, int(key[0]), int(key[0])) {
			return value, err
		}
	}
}

// Scan returns an iterator over [lower, upper).
func (s *Store) Scan(lower, upper []byte) (kv.Iterator, error) {
	if err := s.enter("scan"); err != nil {
		return nil, err
	}
	defer s.leave()
	first, last := firstBytes(lower, upper)
	for {
		replacements := s.damage.replaced.number.Load()
		it, err := s.scan(s.db, lower, upper)
		if err != nil || !s.damage.replaced.await(replacements, first, last) {
			return it, err
		}
		_ = it.Close() // nothing was read
	}
}

// Snapshot pins the present state. What Excise removes disappears from it too.
// After Close its reads return kv.ErrClosed.
func (s *Store) Snapshot() kv.Snapshot {
	if s.enter("snapshot") != nil {
		return &snapshot{store: s}
	}
	defer s.leave()
	replacements := s.damage.replaced.number.Load()
	return &snapshot{store: s, pinned: s.db.NewSnapshot(), replacements: replacements}
}

// Close waits for calls under way and closes the store. It returns an error when
// iterators or snapshots are still open. After a failure that Options.Fatal was
// told of, it does nothing.
func (s *Store) Close() error { return s.close(false) }

func (s *Store) close(flush bool) error {
	if s.events.failed.Load() {
		return errors.New("close store: it failed before, and cannot be closed")
	}
	s.reclaimer.stop() // before mu is taken, which its work shares
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	s.syncLoop.stop()
	if flush && !s.options.ReadOnly {
		s.flushLastLocked()
	}
	s.events.close()
	s.closed = true
	if s.options.Registerer != nil {
		s.options.Registerer.Unregister(s.metrics)
	}
	var syncErr error
	if !s.options.ReadOnly {
		// Everything is durable before the last record is written: see logcheck.go.
		if syncErr = s.db.LogData(nil, pebble.Sync); syncErr == nil {
			syncErr = s.db.LogData([]byte(lastNote), pebble.NoSync)
		}
	}
	if err := errors.Join(syncErr, s.db.Close(), s.lock.Close()); err != nil {
		return fmt.Errorf("close store in %s: %w", s.dir, err)
	}
	return nil
}

type snapshot struct {
	store  *Store
	pinned *pebble.Snapshot // nil if the store was closed, or the snapshot is
	direct *directReader    // nil before AppendImmutable
	// replacements is how many had ended before it was taken.
	replacements uint64
}

func (n *snapshot) enter(what string) error {
	if err := n.store.enter(what); err != nil {
		return err
	}
	if n.pinned == nil {
		n.store.leave()
		return fmt.Errorf("%s: snapshot: %w", what, kv.ErrClosed)
	}
	return nil
}

func (n *snapshot) Get(key []byte) ([]byte, error) {
	if err := n.enter("get"); err != nil {
		return nil, err
	}
	defer n.store.leave()
	value, err := n.store.get(n.pinned, key)
	if n.outdated(key) {
		return nil, fmt.Errorf("get: %w", kv.ErrReplaced)
	}
	return value, err
}

func (n *snapshot) Scan(lower, upper []byte) (kv.Iterator, error) {
	if err := n.enter("scan"); err != nil {
		return nil, err
	}
	defer n.store.leave()
	it, err := n.store.scan(n.pinned, lower, upper)
	first, last := firstBytes(lower, upper)
	if err == nil && n.store.damage.replaced.since(n.replacements, first, last) {
		return nil, errors.Join(fmt.Errorf("scan: %w", kv.ErrReplaced), it.Close())
	}
	return it, err
}

func (n *snapshot) Close() error {
	if n.enter("close snapshot") != nil {
		return nil
	}
	defer n.store.leave()
	if n.direct != nil {
		n.direct.close()
	}
	pinned := n.pinned
	n.pinned = nil
	return wrap("close snapshot", pinned.Close())
}
