package pebblekv

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// asideDir is the folder, in that of the store, for damaged tables whose rows went.
	// The store neither reads nor removes what is in it.
	asideDir = "damaged"
	// asideBytesMax bounds the folder.
	asideBytesMax = 4 << 30
)

// SetAside keeps the damaged tables that have rows in [lower, upper), and those that such a
// table hides rows of, in the folder "damaged". It returns their paths.
func (s *Store) SetAside(lower, upper []byte) (kept []string, err error) {
	if err := s.enter("set aside"); err != nil {
		return nil, err
	}
	defer s.leave()
	tables, err := s.damagedTables(lower, upper)
	if err != nil {
		return nil, wrap("set aside", err)
	}
	if len(tables) == 0 {
		return nil, errors.New("set aside: no table of the rows is known to be damaged")
	}
	dir := s.files.PathJoin(s.dir, asideDir)
	if err := makeDir(s.files, dir); err != nil {
		return nil, fmt.Errorf("set aside: %w", err)
	}
	size, err := s.asideBytes()
	if err != nil {
		return nil, fmt.Errorf("set aside: %w", err)
	}
	for _, name := range tables {
		from, to := s.files.PathJoin(s.dir, name), s.files.PathJoin(dir, name)
		if _, err := s.files.Stat(to); err == nil {
			kept = append(kept, to)
			continue
		}
		info, err := s.files.Stat(from)
		if err != nil {
			return kept, fmt.Errorf("set aside: %w", err)
		}
		if size += info.Size(); size > asideBytesMax {
			return kept, fmt.Errorf("set aside: folder %s would hold more than %d bytes: remove what is in it, or move it away", dir, int64(asideBytesMax))
		}
		if err := vfs.LinkOrCopy(s.files, from, to); err != nil {
			return kept, fmt.Errorf("set aside: %w", err)
		}
		kept = append(kept, to)
	}
	return kept, s.syncDir(dir)
}

func (s *Store) syncDir(dir string) error {
	if err := syncDir(s.files, dir); err != nil {
		return fmt.Errorf("set aside: %w", err)
	}
	return nil
}

// SetAsideBytes returns the size of the tables that SetAside has kept, as far as they are
// still in their folder.
func (s *Store) SetAsideBytes() int64 {
	size, err := s.asideBytes()
	if err != nil {
		s.log.Debug("folder of damaged tables cannot be listed", "error", err)
	}
	return size
}

// asideBytes returns the size of the tables set aside.
func (s *Store) asideBytes() (size int64, err error) {
	dir := s.files.PathJoin(s.dir, asideDir)
	names, err := s.files.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	for _, name := range names {
		if info, err := s.files.Stat(s.files.PathJoin(dir, name)); err == nil {
			size += info.Size()
		}
	}
	return size, err
}

// damagedTables returns the names of the damaged tables that overlap [lower, upper), and of
// all that overlap one of them there: an iterator reads neither.
func (s *Store) damagedTables(lower, upper []byte) (names []string, err error) {
	levels, err := s.db.SSTables(pebble.WithKeyRangeFilter(lower, upper))
	if err != nil {
		return nil, err
	}
	var bad []pebble.SSTableInfo
	for _, level := range levels {
		for _, t := range level {
			if s.isDamaged(s.files.PathJoin(s.dir, t.BackingSSTNum.String()+".sst")) {
				bad = append(bad, t)
			}
		}
	}
	known := map[string]bool{}
	for _, level := range levels {
		for _, t := range level {
			name := t.BackingSSTNum.String() + ".sst"
			for _, b := range bad {
				apart := bytes.Compare(t.Largest.UserKey, b.Smallest.UserKey) < 0 || bytes.Compare(b.Largest.UserKey, t.Smallest.UserKey) < 0
				if !apart && !known[name] {
					known[name] = true
					names = append(names, name)
				}
			}
		}
	}
	return names, nil
}

// isDamaged reports whether a read has met damage in the table at path.
func (s *Store) isDamaged(path string) bool {
	s.events.mu.Lock()
	_, known := s.events.corruptFiles[path]
	s.events.mu.Unlock()
	if known {
		return true
	}
	s.damage.mu.Lock()
	defer s.damage.mu.Unlock()
	for place := range s.damage.blocks {
		if place.path == path {
			return true
		}
	}
	return false
}
