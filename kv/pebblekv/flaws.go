package pebblekv

import (
	"bytes"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/varve-db/varve/kv"
)

// flaws passes on the damaged tables that the engine meets.
type flaws struct {
	mu    sync.Mutex
	tell  func(kv.Flaw)
	known map[string]kv.Flaw // by file and first key
}

// Watch has tell called once for each damaged table that a read or a compaction meets, before
// that read returns, and at once for those that were met before. Tell must not use the store.
func (s *Store) Watch(tell func(kv.Flaw)) {
	f := &s.events.flaws
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tell = tell
	for _, flaw := range f.known {
		tell(flaw)
	}
}

func (f *flaws) add(flaw kv.Flaw) {
	f.mu.Lock()
	defer f.mu.Unlock()
	name := flaw.File + string(flaw.Lower)
	if _, known := f.known[name]; known {
		return
	}
	if f.known == nil || len(f.known) == corruptFilesMax {
		f.known = map[string]kv.Flaw{}
	}
	f.known[name] = flaw
	if f.tell != nil {
		f.tell(flaw)
	}
}

// flawOf describes what the engine has met.
func flawOf(info pebble.DataCorruptionInfo) kv.Flaw {
	end := info.Bounds.End
	upper := bytes.Clone(end.Key)
	if end.IsUpperBoundFor(bytes.Compare, end.Key) {
		upper = append(upper, 0)
	}
	name := info.Path[strings.LastIndexAny(info.Path, `/\`)+1:]
	return kv.Flaw{File: name, Lower: bytes.Clone(info.Bounds.Start), Upper: upper, Reason: firstLine(info.Details)}
}

// flawIn describes the rows that a table has of its file.
func flawIn(t *pebble.SSTableInfo, reason string) kv.Flaw {
	upper := bytes.Clone(t.Largest.UserKey)
	if !t.Largest.IsExclusiveSentinel() {
		upper = append(upper, 0)
	}
	return kv.Flaw{File: fileOf(t), Lower: bytes.Clone(t.Smallest.UserKey), Upper: upper, Reason: reason}
}

func fileOf(t *pebble.SSTableInfo) string { return t.BackingSSTNum.String() + ".sst" }

// RowsIn returns the spans of keys that the store still reads from a table's file: none once the
// file has left it, several if it was cut.
func (s *Store) RowsIn(file string) (spans []kv.Flaw, err error) {
	err = s.eachTable(func(t *pebble.SSTableInfo) {
		if fileOf(t) == file {
			spans = append(spans, flawIn(t, ""))
		}
	})
	return spans, err
}

func (s *Store) eachTable(visit func(t *pebble.SSTableInfo)) error {
	if err := s.enter("list tables"); err != nil {
		return err
	}
	defer s.leave()
	levels, err := s.db.SSTables()
	for _, level := range levels {
		for i := range level {
			visit(&level[i])
		}
	}
	return wrap("list tables", err)
}
