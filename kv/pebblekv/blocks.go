package pebblekv

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	crdberrors "github.com/cockroachdb/errors"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/block/blockkind"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// damagedBlocksMax bounds the damaged blocks that are remembered. Others are read, and
// found damaged, each time.
const damagedBlocksMax = 4096

// tableFiles is a file system that checks the blocks of tables as they are read. The
// engine does so too, but tries every bit of a block whose checksum is wrong, to tell
// which one flipped: that takes seconds, each time that the block is asked for.
type tableFiles struct {
	vfs.FS
	damage *damage
}

// Open opens a file for reading.
func (f tableFiles) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, options...)
	if err != nil || !strings.HasSuffix(name, ".sst") {
		return file, err
	}
	return &checkedTable{File: file, name: name, damage: f.damage}, nil
}

// Remove removes a file, and what is known of it.
func (f tableFiles) Remove(name string) error {
	f.damage.forget(name)
	return f.FS.Remove(name)
}

// Unwrap returns the file system below.
func (f tableFiles) Unwrap() vfs.FS { return f.FS }

// checkedTable is the file of a table. The engine reads it block by block, and at its
// end the footer, which has no checksum.
type checkedTable struct {
	vfs.File
	name   string
	damage *damage
}

func (t *checkedTable) ReadAt(p []byte, offset int64) (int, error) {
	if known := t.damage.at(t.name, offset); known != nil {
		return 0, known
	}
	n, err := t.File.ReadAt(p, offset)
	if err != nil || soundBlock(p) {
		return n, err
	}
	if info, err := t.Stat(); err != nil || offset+int64(n) >= info.Size() {
		return n, err
	}
	return 0, t.damage.add(&damagedBlock{path: t.name, offset: offset, length: int64(n)})
}

// soundBlock reports whether p is a block with its trailer: a byte for the compression
// and the CRC-32C of all before, rotated and moved as in LevelDB.
func soundBlock(p []byte) bool {
	n := len(p) - 4
	if n < 1 {
		return true
	}
	sum := crc32.Checksum(p[:n], castagnoli)
	return binary.LittleEndian.Uint32(p[n:]) == (sum>>15|sum<<17)+0xa282ead8
}

// damage remembers the damaged blocks of tables, so that each is read once.
type damage struct {
	number atomic.Int32 // of blocks: mostly there are none
	found  atomic.Uint64
	mu     sync.Mutex
	blocks map[blockPlace]*damagedBlock

	replaced replacements
}

type blockPlace struct {
	path   string
	offset int64
}

// damagedBlock is the error of a read that meets one.
type damagedBlock struct {
	path           string
	offset, length int64
	marked         error // the block as damage, for the engine

	once  sync.Once
	last  []byte // no key of the block is above it
	whole bool   // the table cannot be read without the block
}

func (b *damagedBlock) Error() string {
	return fmt.Sprintf("block of %d bytes at %d: wrong checksum", b.length, b.offset)
}

func (d *damage) at(path string, offset int64) error {
	if d.number.Load() == 0 {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if b := d.blocks[blockPlace{path, offset}]; b != nil {
		return b.marked
	}
	return nil
}

// add remembers b, and returns the error of its read.
func (d *damage) add(b *damagedBlock) error {
	b.marked = crdberrors.Mark(b, pebble.ErrCorruption)
	d.found.Add(1)
	d.mu.Lock()
	defer d.mu.Unlock()
	place := blockPlace{b.path, b.offset}
	if known := d.blocks[place]; known != nil {
		return known.marked
	}
	if len(d.blocks) < damagedBlocksMax {
		if d.blocks == nil {
			d.blocks = map[blockPlace]*damagedBlock{}
		}
		d.blocks[place] = b
		d.number.Store(int32(len(d.blocks)))
	}
	return b.marked
}

// forget forgets the blocks of a table that is removed.
func (d *damage) forget(path string) {
	if d.number.Load() == 0 {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.blocks, func(place blockPlace, _ *damagedBlock) bool { return place.path == path })
	d.number.Store(int32(len(d.blocks)))
}

// DamagedBlock is a part of a table that cannot be read.
type DamagedBlock struct {
	File   string `json:"file"`
	Offset int64  `json:"offset"`
	Bytes  int64  `json:"bytes"`
}

// DamagedBlocks returns the damaged blocks that reads have met in the tables that there
// are, by file and offset.
func (s *Store) DamagedBlocks() []DamagedBlock {
	s.damage.mu.Lock()
	defer s.damage.mu.Unlock()
	list := make([]DamagedBlock, 0, len(s.damage.blocks))
	for _, b := range s.damage.blocks {
		list = append(list, DamagedBlock{File: b.path, Offset: b.offset, Bytes: b.length})
	}
	slices.SortFunc(list, func(a, b DamagedBlock) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Offset, b.Offset))
	})
	return list
}

// behind returns the first key behind the damage that an iterator has met, or nil if it
// cannot be found.
func (s *Store) behind(err error) []byte {
	info := pebble.ExtractDataCorruptionInfo(err)
	var b *damagedBlock
	if info == nil || !errors.As(err, &b) {
		return nil
	}
	b.once.Do(func() {
		if err := s.findEnd(b); err != nil {
			s.log.Debug("end of damaged block not found", "file", b.path, "offset", b.offset, "error", err.Error())
		}
	})
	if !b.whole && b.last == nil {
		return nil
	}
	// The table may be one of several that share the file.
	next := flawOf(*info).Upper
	if !b.whole && bytes.Compare(b.last, next) < 0 {
		next = append(bytes.Clone(b.last), 0)
	}
	return next
}

// findEnd finds out from the index of the table where a damaged block ends.
func (s *Store) findEnd(b *damagedBlock) error {
	ctx := context.Background()
	file, err := s.files.Open(b.path)
	if err != nil {
		return err
	}
	readable, err := sstable.NewSimpleReadable(file)
	if err != nil {
		return errors.Join(err, file.Close())
	}
	table, err := sstable.NewReader(ctx, readable, s.engineOptions.MakeReaderOptions())
	if err != nil {
		b.whole = pebble.IsCorruptionError(err)
		return errors.Join(err, readable.Close())
	}
	defer table.Close()
	layout, err := table.Layout()
	if pebble.IsCorruptionError(err) && table.Attributes.Has(sstable.AttributeTwoLevelIndex) {
		b.last, err = lastOfIndexPart(ctx, table, readable, uint64(b.offset))
		b.whole = pebble.IsCorruptionError(err) || err == nil && b.last == nil
		return err
	}
	if err != nil {
		b.whole = pebble.IsCorruptionError(err)
		return err
	}
	if !layout.Format.BlockColumnar() {
		return fmt.Errorf("its table has format %s", layout.Format)
	}
	for _, part := range layout.Index {
		b.last, err = lastOfBlock(ctx, table, part, uint64(b.offset))
		if err != nil || b.last != nil {
			return err
		}
	}
	return errors.New("it holds no rows")
}

// lastOfIndexPart returns an upper bound of the keys in the part of a two-level index at offset, or nil if no part is there.
func lastOfIndexPart(ctx context.Context, table *sstable.Reader, file objstorage.Readable, offset uint64) ([]byte, error) {
	footer := make([]byte, footerBytes)
	if err := file.ReadAt(ctx, footer, file.Size()-footerBytes); err != nil {
		return nil, err
	}
	// A footer begins with the kind of its checksums, the place of the metaindex and that of the top index.
	_, metaindexBytes := block.DecodeHandle(footer[1:])
	top, _ := block.DecodeHandle(footer[1+metaindexBytes:])
	return lastOfBlock(ctx, table, top, offset)
}

// lastOfBlock returns an upper bound of the keys in the block at offset, or nil if
// another part of the index has it.
func lastOfBlock(ctx context.Context, table *sstable.Reader, part block.Handle, offset uint64) ([]byte, error) {
	read, err := table.BlockReader().Read(ctx, block.NoReadEnv, nil, part, blockkind.SSTableIndex,
		func(*block.Metadata, []byte) error { return nil })
	if err != nil {
		return nil, err
	}
	defer read.Release()
	var rows colblk.IndexIter
	if err := rows.Init(table.Comparer, read.BlockData(), sstable.NoTransforms); err != nil {
		return nil, err
	}
	for ok := rows.First(); ok; ok = rows.Next() {
		if at, err := rows.BlockHandleWithProperties(); err != nil || at.Offset == offset {
			return bytes.Clone(rows.Separator()), err
		}
	}
	return nil, nil
}
