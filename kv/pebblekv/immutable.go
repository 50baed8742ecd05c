package pebblekv

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// The engine puts every block that it reads into its cache, so one download of a large value
// would fill the cache and push everything else out. A row that is written only once has the
// same value in every table that holds it. Such rows are read straight from the tables' files.

// AppendImmutable implements kv.Snapshot.
func (n *snapshot) AppendImmutable(dst, key, upper []byte) ([]byte, error) {
	if err := n.enter("get"); err != nil {
		return dst, err
	}
	defer n.store.leave()
	if n.direct == nil {
		n.direct = &directReader{store: n.store}
		n.direct.buffers.Init(4)
	}
	if result, ok := n.direct.read(dst, key, upper); ok {
		return result, nil
	}
	// The row is in a memtable, or it is damaged: the engine finds and reports that.
	value, closer, err := n.pinned.Get(key)
	if errors.Is(err, pebble.ErrNotFound) && n.outdated(key) {
		return dst, fmt.Errorf("get: %w", kv.ErrReplaced)
	}
	if errors.Is(err, pebble.ErrNotFound) {
		return dst, kv.ErrNotFound
	}
	if err != nil {
		return dst, wrap("get", err)
	}
	dst = append(dst, value...)
	return dst, wrap("get", closer.Close())
}

// directReader reads rows from tables, of which it keeps one open.
type directReader struct {
	store   *Store
	buffers block.BufferPool
	tables  []pebble.SSTableInfo // the lowest level first
	pause   int

	name  string
	table *sstable.Reader
	rows  sstable.Iterator
}

// listPause is how many rows are left to the engine after a new list did not help. A list
// costs time for each table of the store.
const listPause = 15

// read lists the tables again if key is in none of them: flushes and compactions move rows.
func (d *directReader) read(dst, key, upper []byte) (result []byte, found bool) {
	if result, found = d.appendValue(dst, key); found {
		return result, true
	}
	if d.pause > 0 {
		d.pause--
		return dst, false
	}
	d.list(key, upper)
	if result, found = d.appendValue(dst, key); !found {
		d.pause = listPause
	}
	return result, found
}

// list finds the tables that overlap [lower, upper).
func (d *directReader) list(lower, upper []byte) {
	found, err := d.store.db.SSTables(pebble.WithKeyRangeFilter(lower, upper))
	d.tables = d.tables[:0]
	for level := len(found) - 1; level >= 0 && err == nil; level-- {
		d.tables = append(d.tables, found[level]...)
	}
}

// appendValue looks for key in the listed tables. It skips those that are gone or damaged.
func (d *directReader) appendValue(dst, key []byte) ([]byte, bool) {
	for i := range d.tables {
		t := &d.tables[i]
		if bytes.Compare(key, t.Smallest.UserKey) < 0 || bytes.Compare(key, t.Largest.UserKey) > 0 {
			continue
		}
		if d.open(t.BackingSSTNum.String()+".sst") != nil {
			continue
		}
		if result, ok := d.seek(dst, key); ok {
			return result, true
		}
	}
	return dst, false
}

func (d *directReader) open(name string) (err error) {
	if d.table != nil && d.name == name {
		return nil
	}
	d.closeTable()
	table, err := d.store.openTable(context.Background(), name)
	if err != nil {
		return err
	}
	rows, err := table.NewPointIter(context.Background(), sstable.IterOptions{
		FilterBlockSizeLimit: sstable.NeverUseFilterBlock,
		Env:                  sstable.ReadEnv{Block: block.ReadEnv{BufferPool: &d.buffers}},
		ReaderProvider:       sstable.MakeTrivialReaderProvider(table),
		BlobContext:          sstable.AssertNoBlobHandles,
	})
	if err != nil {
		return errors.Join(err, table.Close())
	}
	d.name, d.table, d.rows = name, table, rows
	return nil
}

func (d *directReader) seek(dst, key []byte) (result []byte, found bool) {
	row := d.rows.SeekGE(key, 0)
	if row == nil || !bytes.Equal(row.K.UserKey, key) ||
		row.Kind() != pebble.InternalKeyKindSet && row.Kind() != pebble.InternalKeyKindSetWithDelete {
		return dst, false
	}
	value, _, err := row.Value(nil)
	return append(dst, value...), err == nil
}

func (d *directReader) closeTable() {
	if d.table != nil {
		_ = errors.Join(d.rows.Close(), d.table.Close()) // they were only read
		d.table, d.rows = nil, nil
	}
}

func (d *directReader) close() {
	d.closeTable()
	d.buffers.Release()
}

// markDeletedValues tells the reclaimer about the large values that batch has deleted. Nobody
// else could on a replica, which only applies what its leader decided.
func (s *Store) markDeletedValues(batch *kv.Batch) {
	for _, op := range batch.Ops() {
		if op.Kind == kv.OpDeleteRange {
			s.reclaimer.markLog(op.Key, op.Value)
		}
		if op.Kind != kv.OpDeleteRange || !largeValue(op.Key) || bytes.Compare(op.Key, op.Value) >= 0 {
			continue
		}
		// Chunks in memtables are not estimated; a large value has about a step's bytes or more.
		if size, err := s.db.EstimateDiskUsage(op.Key, op.Value); err == nil {
			s.reclaimer.mark(op.Key, max(int64(size), garbageStepBytes))
		}
	}
}

func largeValue(key []byte) bool { return len(key) > 0 && key[0] == keyspace.Blobs }
