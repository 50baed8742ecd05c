package pebblekv

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// tableDir holds tables until they are ingested, by a link into the folder. What
// a crash leaves there is removed at the next start.
const tableDir = "tmp-ingest"

type tableNames struct{ next atomic.Uint64 }

// emptyTables creates the folder for tables, empty and durable, so that a later
// ingest needs no more than the table's own file.
func (s *Store) emptyTables() error {
	dir := s.files.PathJoin(s.dir, tableDir)
	if err := s.files.RemoveAll(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove unfinished tables: %w", err)
	}
	if err := makeDir(s.files, dir); err != nil {
		return fmt.Errorf("create folder for tables: %w", err)
	}
	return nil
}

// table is a kv.Table in a file of its own.
type table struct {
	store   *Store
	path    string
	file    *tableFile
	format  sstable.TableFormat
	writer  *sstable.Writer // nil before start and after Finish
	rows    int
	span    pebble.KeyRange // of the rows, when the table is finished
	size    uint64
	state   tableState
	removed bool // the file
	brief   bool // see ShortLived
}

type tableState uint8

const (
	tableOpen tableState = iota
	tableFinished
	tableGone // ingested, abandoned or failed
)

// tableFile lets a table be given up without the fsync of its end.
type tableFile struct {
	objstorage.Writable
	abandoned bool
}

func (f *tableFile) Finish() error {
	if f.abandoned {
		f.Abort()
		return nil
	}
	return f.Writable.Finish()
}

// NewTable starts a table. Below a quarter of the disk reserve it returns
// kv.ErrFull.
func (s *Store) NewTable() (kv.Table, error) {
	if err := s.enter("new table"); err != nil {
		return nil, err
	}
	defer s.leave()
	if s.options.ReadOnly {
		return nil, errors.New("new table: the store is open for reading only")
	}
	if err := s.space.admitTable(0); err != nil {
		return nil, fmt.Errorf("new table: %w", err)
	}
	path := s.files.PathJoin(s.dir, tableDir, fmt.Sprintf("%06d.sst", s.tables.next.Add(1)))
	file, err := s.files.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, fmt.Errorf("new table: %w", err)
	}
	// One fsync of a whole table would fill the disk's queue, and hold up the fsync of each write.
	const writeBackBytes = 512 << 10
	file = vfs.NewSyncingFile(file, vfs.SyncingFileOptions{BytesPerSync: writeBackBytes, NoSyncOnClose: true})
	return &table{store: s, path: path, format: s.db.TableFormat(), file: &tableFile{Writable: objstorageprovider.NewFileWritable(file)}}, nil
}

// ShortLived says, before the first row, that the rows will go within hours. They get a fast compression.
func (t *table) ShortLived() { t.brief = true }

// start creates the writer when the first key is known: only key-value tables get a filter.
func (t *table) start(first []byte) {
	if t.writer != nil {
		return
	}
	options := t.store.engineOptions.MakeWriterOptions(levels-1, t.format)
	if !keyValue(first) {
		options.FilterPolicy = pebble.NoFilterPolicy
	}
	if readByKey(first) {
		options.Compression = t.store.engineOptions.Levels[0].Compression() // as in family
	} else {
		useScanBlocks(&options)
	}
	// zstd would take several times the memory that an upload has, and much of a checkpoint's time.
	if t.brief || largeValue(first) || len(first) > 0 && first[0] == keyspace.Structures {
		options.Compression = t.store.engineOptions.Levels[0].Compression()
	}
	t.writer = sstable.NewWriter(t.file, options)
}

func (t *table) Set(key, value []byte) error {
	if t.state != tableOpen {
		return errors.New("set in table: the table is finished")
	}
	t.start(key)
	if err := t.writer.Set(key, value); err != nil {
		return fmt.Errorf("set in table: %w", err)
	}
	t.rows++
	return nil
}

func (t *table) Size() uint64 {
	if t.state == tableOpen && t.rows > 0 {
		return t.writer.Raw().EstimatedSize()
	}
	return t.size
}

func (t *table) Finish() error {
	if t.state != tableOpen {
		return errors.New("finish table: the table is finished")
	}
	t.size = t.Size()
	t.state = tableFinished
	t.start(nil)
	if err := t.writer.Close(); err != nil {
		t.Abandon()
		return fmt.Errorf("finish table: %w", err)
	}
	if t.rows > 0 {
		written, err := t.writer.Metadata()
		if err != nil {
			return fmt.Errorf("finish table: %w", err)
		}
		t.span = pebble.KeyRange{Start: bytes.Clone(written.SmallestPoint.UserKey), End: append(bytes.Clone(written.LargestPoint.UserKey), 0)}
	}
	t.writer = nil // A flush may hold thousands of finished tables.
	t.store.space.left(int64(t.size))
	return nil
}

func (t *table) Abandon() {
	if t.state == tableOpen {
		t.file.abandoned = true
		t.start(nil)
		if err := t.writer.Close(); err != nil {
			t.store.log.Debug("close abandoned table", "file", t.path, "error", err)
		}
	}
	t.state = tableGone
	t.remove()
}

func (t *table) remove() {
	if t.removed {
		return
	}
	t.removed = true
	if err := t.store.files.Remove(t.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.store.log.Warn("table file cannot be removed", "file", t.path, "error", err)
	}
}

// Ingest makes finished tables visible and durable. If their keys overlap rows
// that are still in memory, those are flushed first and writers wait.
func (s *Store) Ingest(ctx context.Context, tables []kv.Table) error {
	if err := s.enter("ingest"); err != nil {
		return err
	}
	defer s.leave()
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("ingest: %w", err)
	}
	paths, spans, err := s.finished(tables)
	if err != nil {
		return fmt.Errorf("ingest: %w", err)
	}
	if len(paths) > 0 {
		if err := s.space.admitTable(0); err != nil {
			return fmt.Errorf("ingest: %w", err)
		}
		if err := s.syncBefore(); err != nil {
			return wrap("ingest", err)
		}
		if !s.uncut.Load() {
			if err := s.readEdges(ctx, spans...); err != nil {
				s.log.Warn("tables are not cut for new ones any more, as rows at a cut cannot be read", "error", err)
				s.uncut.Store(true)
			}
		}
		s.copying.RLock()
		err := s.db.Ingest(ctx, paths)
		if pebble.IsCorruptionError(err) {
			err = s.ingestOnTop(ctx, paths, spans)
		}
		s.copying.RUnlock()
		if err != nil {
			return wrap("ingest", err)
		}
	}
	ingested(tables)
	return nil
}

// finished returns the files and the spans of those tables that have rows.
func (s *Store) finished(tables []kv.Table) (paths []string, spans []pebble.KeyRange, err error) {
	for _, one := range tables {
		t, ok := one.(*table)
		switch {
		case !ok || t.store != s:
			return nil, nil, errors.New("a table belongs to another store")
		case t.state != tableFinished:
			return nil, nil, errors.New("a table is not finished, or was used already")
		case t.rows > 0:
			paths, spans = append(paths, t.path), append(spans, t.span)
		}
	}
	return paths, spans, nil
}

// ingested ends the life of tables that the engine has taken.
func ingested(tables []kv.Table) {
	for _, one := range tables {
		t := one.(*table)
		t.state, t.removed = tableGone, t.rows > 0 // the engine removed the file
		t.remove()
	}
}

// ingestOnTop ingests tables whose places in the levels below cannot be read. The engine
// does not look there if the highest level has a row among theirs, be it a deleted one.
// A row that can be read is written again as it is, so it outlasts an ingest that fails.
func (s *Store) ingestOnTop(ctx context.Context, paths []string, spans []pebble.KeyRange) error {
	b := s.db.NewBatch()
	for _, span := range spans {
		value, row, err := s.db.Get(span.Start)
		if err == nil {
			err = errors.Join(b.Set(span.Start, value, nil), row.Close())
		} else {
			err = b.Delete(span.Start, nil)
		}
		if err != nil {
			return errors.Join(err, b.Close())
		}
	}
	if err := errors.Join(b.Commit(pebble.Sync), b.Close()); err != nil {
		return err
	}
	return s.db.Ingest(ctx, paths)
}

// Excise removes the keys in [lower, upper), from snapshots too. Tables inside
// the span are dropped, those at its ends are cut without being rewritten. Where they
// cannot be read at the cut, the keys are deleted, and the space is free later.
func (s *Store) Excise(ctx context.Context, lower, upper []byte) error {
	if err := s.enter("excise"); err != nil {
		return err
	}
	defer s.leave()
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("excise: %w", err)
	}
	if len(upper) == 0 {
		return errors.New("excise: no upper bound")
	}
	if bytes.Compare(lower, upper) >= 0 {
		return nil
	}
	if err := s.syncBefore(); err != nil {
		return wrap("excise", err)
	}
	span := pebble.KeyRange{Start: lower, End: upper}
	if err := s.readEdges(ctx, span); err != nil {
		s.log.Warn("rows deleted, not cut out, as those beside them cannot be read", "error", err)
		return wrap("excise", s.db.DeleteRange(lower, upper, pebble.Sync))
	}
	s.copying.RLock()
	defer s.copying.RUnlock()
	s.excising.Add(1)
	defer s.excising.Add(-1)
	return wrap("excise", s.db.Excise(ctx, span))
}

// Usage estimates the bytes on disk of the keys in [lower, upper); a nil upper
// is the end of the keyspace. Rows that are only in the log do not count.
func (s *Store) Usage(lower, upper []byte) (uint64, error) {
	if err := s.enter("usage"); err != nil {
		return 0, err
	}
	defer s.leave()
	if upper == nil {
		upper = lastKey
	}
	if bytes.Compare(lower, upper) >= 0 {
		return 0, nil
	}
	n, err := s.db.EstimateDiskUsage(lower, upper)
	return n, wrap("usage", err)
}

// FileBytes returns the exact size of the files that hold live rows, without the log.
func (s *Store) FileBytes() (uint64, error) {
	if err := s.enter("file bytes"); err != nil {
		return 0, err
	}
	defer s.leave()
	m := s.db.Metrics()
	return m.Table.Local.LiveSize + m.BlobFiles.Local.LiveSize, nil
}

// lastKey is above every key that is in use: no family begins with 0xFF.
var lastKey = []byte("\xff\xff\xff\xff\xff\xff\xff\xff")

// Checkpoint writes a store with the present content into dir, by links where
// the file system has them. The folder can be opened once Checkpoint returned. Ingest
// and Excise wait for it.
func (s *Store) Checkpoint(dir string) error { return s.CheckpointWithout(dir, nil) }

// CheckpointWithout is Checkpoint without the tables that lie inside one of the spans. Those ascend, and each has a
// lower and an upper bound. The copy has arbitrary rows there, also deleted ones, so its user must delete the spans.
func (s *Store) CheckpointWithout(dir string, spans [][2][]byte) error {
	if err := s.enter("checkpoint"); err != nil {
		return err
	}
	defer s.leave()
	if err := s.checkpoint(dir, around(spans)); err != nil {
		return wrap(fmt.Sprintf("checkpoint into %s", dir), err)
	}
	if err := writeFormat(s.files, dir, s.statedFormat()); err != nil {
		return fmt.Errorf("checkpoint into %s: %w", dir, err)
	}
	return nil
}

// checkpoint makes an error of the panic with which the engine meets a folder that
// cannot be synced: it is not the store's.
func (s *Store) checkpoint(dir string, kept []pebble.CheckpointSpan) (err error) {
	defer func() {
		if r := recover(); r != nil {
			failed, ok := r.(error)
			if !ok {
				panic(r)
			}
			err = fmt.Errorf("sync folder: %w", failed)
		}
	}()
	s.copying.Lock()
	defer s.copying.Unlock()
	return s.db.Checkpoint(dir, pebble.WithFlushedWAL(), pebble.WithRestrictToSpans(kept))
}

// around returns the rest of the keyspace. Without spans it returns nil, which restricts nothing.
func around(spans [][2][]byte) (rest []pebble.CheckpointSpan) {
	if len(spans) == 0 {
		return nil
	}
	from := []byte{0}
	for _, span := range spans {
		rest = append(rest, pebble.CheckpointSpan{Start: from, End: span[0]})
		from = span[1]
	}
	return append(rest, pebble.CheckpointSpan{Start: from, End: lastKey})
}
