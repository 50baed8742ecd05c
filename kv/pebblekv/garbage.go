package pebblekv

import (
	"bytes"
	"context"
	"slices"
	"sort"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// tableGarbage has the garbage of earlier rounds, so that scattered deletions add up until their table is worth a
// compaction. A sum goes with its table: the compaction that replaces a table drops most of its garbage.
type tableGarbage struct {
	mu    sync.Mutex
	bytes map[pebble.TableNum]int64
}

// markedTable is a table with the marks whose garbage it probably holds.
type markedTable struct {
	*pebble.SSTableInfo
	marks []garbageMark
}

// compactGarbage brings the deletions at marks, which ascend, down to what they delete.
// Where a mark before has done so already, there is nothing left above the last level,
// and the engine does nothing. It returns the marks where that is not worth it.
func (s *Store) compactGarbage(ctx context.Context, marks []garbageMark) (rest []garbageMark, err error) {
	if len(marks) == 0 {
		return nil, nil
	}
	due, rest, err := s.weighGarbage(marks)
	for i := 0; err == nil && i < len(due); i++ {
		err = s.compactAt(ctx, due[i].key)
	}
	return rest, err
}

// weighGarbage adds marks to the garbage of their tables, and divides them by whether their table is worth a compaction.
func (s *Store) weighGarbage(marks []garbageMark) (due, rest []garbageMark, err error) {
	garbage := &s.reclaimer.tables
	garbage.mu.Lock()
	defer garbage.mu.Unlock()
	tables, err := s.db.SSTables()
	if err != nil {
		return nil, nil, err
	}
	garbage.keepOnlyLocked(tables)
	for _, t := range markedTables(tables, marks) {
		for _, m := range t.marks {
			garbage.bytes[t.FileNum] += m.bytes
		}
		size, err := s.rowBytes(t.SSTableInfo)
		switch {
		case err != nil:
			s.log.Debug("garbage is left to the engine, as its place cannot be read", "error", err)
		case garbageShare*garbage.bytes[t.FileNum] >= size:
			due = append(due, t.marks...)
		default:
			rest = append(rest, t.marks...)
		}
	}
	return due, rest, nil
}

func (g *tableGarbage) keepOnlyLocked(tables [][]pebble.SSTableInfo) {
	kept := map[pebble.TableNum]int64{}
	for _, level := range tables {
		for i := range level {
			if sum, marked := g.bytes[level[i].FileNum]; marked {
				kept[level[i].FileNum] = sum
			}
		}
	}
	g.bytes = kept
}

// markedTables gives each of the ascending marks to the lowest table around its key, since most rows lie there.
func markedTables(tables [][]pebble.SSTableInfo, marks []garbageMark) (marked []markedTable) {
	marks = slices.Clone(marks)
	for _, level := range slices.Backward(tables) {
		for i := range level {
			t := &level[i]
			first := sort.Search(len(marks), func(n int) bool { return bytes.Compare(marks[n].key, t.Smallest.UserKey) >= 0 })
			end := sort.Search(len(marks), func(n int) bool { return bytes.Compare(marks[n].key, t.Largest.UserKey) > 0 })
			if first < end {
				marked = append(marked, markedTable{t, slices.Clone(marks[first:end])})
				marks = slices.Delete(marks, first, end)
			}
		}
	}
	return marked
}

// rowBytes returns the size of a table as its marks count: before compression, except for large values.
func (s *Store) rowBytes(t *pebble.SSTableInfo) (int64, error) {
	first := t.Smallest.UserKey
	around, err := s.db.SSTables(pebble.WithProperties(), pebble.WithKeyRangeFilter(first, after(first)))
	if err != nil {
		return 0, err
	}
	for _, other := range slices.Concat(around...) {
		if other.FileNum == t.FileNum && !largeValue(first) {
			// Keys are left out, as not all who report garbage count them.
			return int64(max(other.Properties.RawValueSize, t.Size)), nil
		}
	}
	return int64(t.Size), nil
}
