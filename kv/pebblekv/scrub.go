package pebblekv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"

	"github.com/varve-db/varve/internal/platform"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
)

// TableFiles lists the files of the tables in use, the oldest first.
func (s *Store) TableFiles() (files []kv.File, err error) {
	err = s.eachTable(func(t *pebble.SSTableInfo) {
		files = append(files, kv.File{Name: fileOf(t), Number: uint64(t.BackingSSTNum), Bytes: int64(t.Size)})
	})
	slices.SortFunc(files, func(a, b kv.File) int { return cmp.Compare(a.Number, b.Number) })
	return slices.CompactFunc(files, func(a, b kv.File) bool { return a.Number == b.Number }), err
}

// VerifyTable reads every block of a table's file past the cache, and returns the spans of keys
// that depend on it if it is damaged. It calls pace with the size of each block; an error of pace
// ends it. A file that has left the store is sound.
func (s *Store) VerifyTable(ctx context.Context, file string, pace func(bytes int) error) ([]kv.Flaw, error) {
	err := s.verifyBlocks(ctx, file, pace)
	lost := errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	if err == nil || !lost && !pebble.IsCorruptionError(err) && !platform.Is(err, syscall.EIO) {
		return nil, wrap("verify "+file, err)
	}
	flaws, listErr := s.RowsIn(file)
	for i := range flaws {
		flaws[i].Reason = firstLine(err)
	}
	if len(flaws) > 0 {
		s.events.tableDamaged(s.files.PathJoin(s.dir, file), "", err)
	}
	return flaws, listErr
}

// verifyBlocks relies on checkedTable, which checks each block that is read.
func (s *Store) verifyBlocks(ctx context.Context, name string, pace func(bytes int) error) error {
	table, err := s.openTable(ctx, name)
	if err != nil {
		return err
	}
	layout, err := table.Layout()
	if err = errors.Join(err, table.Close()); err != nil {
		return err
	}
	file, err := s.files.Open(s.files.PathJoin(s.dir, name))
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	var buffer []byte
	for _, b := range blocksOf(layout) {
		size := int(b.Length) + block.TrailerLen
		buffer = slices.Grow(buffer[:0], size)[:size]
		if _, err := file.ReadAt(buffer, int64(b.Offset)); err != nil {
			return err
		}
		if err := pace(size); err != nil {
			return err
		}
	}
	return nil
}

// blocksOf returns all blocks of a table in the order of its file.
func blocksOf(l *sstable.Layout) []block.Handle {
	all := slices.Concat(l.Index, l.ValueBlock,
		[]block.Handle{l.TopIndex, l.RangeDel, l.RangeKey, l.ValueIndex, l.Properties, l.MetaIndex, l.BlobReferenceIndex})
	for _, b := range l.Data {
		all = append(all, b.Handle)
	}
	for _, b := range l.Filter {
		all = append(all, b.Handle)
	}
	slices.SortFunc(all, func(a, b block.Handle) int { return cmp.Compare(a.Offset, b.Offset) })
	return slices.DeleteFunc(all, func(b block.Handle) bool { return b.Length == 0 })
}

// VerifyFiles looks after the files that only the next start reads, and returns the damage that
// would make it fail. It flushes the memtables, after which no start needs the present
// write-ahead log. It writes FORMAT again if that is damaged. It checks the MANIFEST. A start
// does without damaged OPTIONS, and the marker files are empty.
func (s *Store) VerifyFiles(ctx context.Context) ([]kv.Flaw, error) {
	if err := s.enter("verify files"); err != nil {
		return nil, err
	}
	defer s.leave()
	if _, err := checkFormat(s.files, s.dir); errors.Is(err, kv.ErrCorrupt) || errors.Is(err, kv.ErrNewerFormat) {
		s.log.Warn("a damaged file is written again", "file", formatFile, "error", err)
		if err := s.editFormat(func(*formatRecord) {}); err != nil {
			return nil, err
		}
	}
	if s.Room() == kv.Plenty {
		flushed, err := s.db.AsyncFlush()
		if err != nil {
			return nil, wrap("verify files", err)
		}
		if !sleep.On(ctx, flushed) {
			return nil, ctx.Err()
		}
	}
	return s.verifyManifest()
}

func (s *Store) verifyManifest() ([]kv.Flaw, error) {
	name, err := atomicfs.ReadMarker(s.files, s.dir, "manifest")
	if err != nil {
		return nil, fmt.Errorf("find the MANIFEST: %w", err)
	}
	// A record that is being written looks damaged once, but not twice.
	var bad [2]int64
	for i := range bad {
		err := readFile(s.files, s.files.PathJoin(s.dir, name), func(r io.Reader) (err error) {
			bad[i], err = logKind{manifest: true}.findDamage(r)
			return err
		})
		if err != nil || bad[i] < 0 || bad[i] != bad[0] {
			return nil, err
		}
	}
	return []kv.Flaw{{File: name, Reason: fmt.Sprintf("the record at %d has a wrong checksum, so the next start would fail", bad[0])}}, nil
}
