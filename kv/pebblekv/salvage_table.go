package pebblekv

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/block/blockkind"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/kv/keyspace"
)

// A table's blocks are followed by a byte that says how they are compressed, and by a
// checksum of both. The table ends with a footer, whose checksum lies in its middle.
const (
	blockEndBytes   = 5
	footerBytes     = 61
	footerChecksum  = 45 // its offset
	footerAfterSums = footerChecksum + 4
)

// errDamagedBlock ends a read of a block whose checksum is wrong. The engine would try
// each of its bits to find the one that flipped, which may take minutes.
var errDamagedBlock = errors.New("checksum is wrong")

// guardedFile is a table's file, of which the engine reads whole blocks. One changed byte
// in a block is put right.
type guardedFile struct {
	vfs.File
	size   int64
	mended []int64 // offsets of such blocks
}

func (f *guardedFile) ReadAt(p []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(p, at)
	if err != nil || n <= blockEndBytes {
		return n, err
	}
	end := n - 4
	sum := binary.LittleEndian.Uint32(p[end:])
	isFooter := at+int64(n) == f.size
	block := p[:end]
	if isFooter {
		if n != footerBytes {
			return n, nil // the engine has the word
		}
		sum = binary.LittleEndian.Uint32(p[footerChecksum:])
		block = append(slices.Clone(p[:footerChecksum]), p[footerAfterSums:]...)
	}
	if masked(crc32.Checksum(block, castagnoli)) == sum {
		return n, nil
	}
	if !mend(block, sum) {
		return 0, errDamagedBlock
	}
	if !slices.Contains(f.mended, at) {
		f.mended = append(f.mended, at)
	}
	sum = masked(crc32.Checksum(block, castagnoli))
	if isFooter {
		copy(p, block[:footerChecksum])
		copy(p[footerAfterSums:], block[footerChecksum:])
		binary.LittleEndian.PutUint32(p[footerChecksum:], sum)
	} else {
		binary.LittleEndian.PutUint32(p[end:], sum)
	}
	return n, nil
}

// run is a stretch of neighbouring blocks that are whole: its rows are those above
// after, all if it is nil, up to until.
type run struct{ after, until []byte }

// oldTable is a table of a store that is being repaired.
type oldTable struct {
	name     string
	size     int64
	sequence uint64 // of all rows, if it is fixed
	fixed    bool
	parts    []shownTable // that are in use; none: all of it
	since    []byte       // the first key, if it is known
	until    []byte       // the last key, if it is known

	file        *guardedFile // these two while it is open
	reader      *sstable.Reader
	runs        []run
	first, last []byte // keys, if both can be read
	numbered    bool   // its rows tell how new they are
	crippled    bool   // a block is damaged
	// kept is set if the table can be part of the new store as it is.
	kept bool
}

// examine reads a whole table, and finds out what of it is damaged.
func (s *Salvage) examine(ctx context.Context, t *oldTable) (err error) {
	defer func() {
		if r := recover(); r != nil { // bytes that pass their checksums and make no sense
			err = fmt.Errorf("table makes no sense: %v", r)
		}
		if t.file != nil && len(t.file.mended) > 0 {
			t.kept = false // the engine would find it damaged
			for _, at := range t.file.mended {
				s.lose(Lost{File: t.name, Offset: at, Reason: mendedReason})
			}
		}
		err = errors.Join(err, t.close())
	}()
	if err := s.openTable(ctx, t); err != nil {
		return err
	}
	if err := s.readBlocks(ctx, t); err != nil {
		return err
	}
	return t.judge(ctx)
}

// openTable opens a table.
func (s *Salvage) openTable(ctx context.Context, t *oldTable) error {
	file, err := s.files.Open(s.files.PathJoin(s.dir, t.name))
	if err != nil {
		return err
	}
	t.file = &guardedFile{File: file, size: t.size}
	readable, err := sstable.NewSimpleReadable(t.file)
	if err != nil {
		return err
	}
	reader, err := sstable.NewReader(ctx, readable, s.engine.MakeReaderOptions())
	if err != nil {
		return err
	}
	t.reader = reader
	return nil
}

func (t *oldTable) close() error {
	reader, file := t.reader, t.file
	t.reader, t.file = nil, nil
	switch {
	case reader != nil:
		return reader.Close()
	case file != nil:
		return file.Close()
	}
	return nil
}

// readBlocks finds the stretches of rows between damaged blocks.
func (s *Salvage) readBlocks(ctx context.Context, t *oldTable) error {
	layout, err := t.reader.Layout()
	if err != nil {
		return err
	}
	if !layout.Format.BlockColumnar() {
		return fmt.Errorf("format %s of tables is not one that Varve writes", layout.Format)
	}
	t.readOthers(s, layout)
	current, open := run{}, true
	var before []byte // the last key that may lie in the blocks so far
	var scratch []byte
	for _, handle := range layout.Index {
		part, err := t.reader.BlockReader().Read(ctx, block.NoReadEnv, nil, handle, blockkind.Metadata, func(*block.Metadata, []byte) error { return nil })
		if err != nil {
			return err
		}
		var index colblk.IndexIter
		if err := index.Init(t.reader.Comparer, part.BlockData(), sstable.NoTransforms); err != nil {
			part.Release()
			return err
		}
		for ok := index.First(); ok; ok = index.Next() {
			data, err := index.BlockHandleWithProperties()
			if err != nil {
				part.Release()
				return err
			}
			until := slices.Clone(index.Separator())
			var damage error
			if scratch, damage = t.readBlock(data.Handle, scratch); damage != nil {
				if open {
					t.end(current, before)
				}
				open, t.crippled = false, true
				from := slices.MaxFunc([][]byte{before, t.since}, slices.Compare)
				s.lose(Lost{File: t.name, Offset: int64(data.Offset), Reason: damage.Error(), Acknowledged: true, From: from, To: t.bound(until)})
			} else if !open {
				current, open = run{after: before}, true
			}
			before = until
		}
		part.Release()
	}
	if open {
		t.end(current, before)
	}
	return nil
}

// readOthers looks at the blocks that hold no rows of their own. Without one of them the
// table cannot be kept: the engine may read none of its rows then.
func (t *oldTable) readOthers(s *Salvage, layout *sstable.Layout) {
	others := map[string]block.Handle{"the ranges of keys that it deletes": layout.RangeDel}
	for _, filter := range layout.Filter {
		others["its filter"] = filter.Handle
	}
	for what, handle := range others {
		if handle.Length == 0 {
			continue
		}
		if _, err := t.readBlock(handle, nil); err != nil {
			t.crippled = true
			lost := Lost{File: t.name, Offset: int64(handle.Offset), Reason: what + " cannot be read"}
			samples := len(t.since) > 0 && len(t.until) > 0 && t.since[0] == keyspace.Partitions && t.until[0] == keyspace.Partitions
			if handle == layout.RangeDel && !samples { // The rows that it has deleted come back.
				lost.Acknowledged, lost.From, lost.To = true, t.since, t.until
			}
			s.lose(lost)
		}
	}
}

// bound returns the last key that a block may have. The index may name one behind the
// table's last, be it of another family.
func (t *oldTable) bound(until []byte) []byte {
	switch {
	case t.until != nil && slices.Compare(until, t.until) > 0:
		return t.until
	case t.until == nil && len(until) == 1:
		return nil
	}
	return until
}

// end adds a run that ends with a key, unless nothing is in it.
func (t *oldTable) end(r run, until []byte) {
	if until != nil && !slices.Equal(r.after, until) {
		r.until = until
		t.runs = append(t.runs, r)
	}
}

// readBlock compares a block with its checksum.
func (t *oldTable) readBlock(b block.Handle, scratch []byte) ([]byte, error) {
	n := int(b.Length) + blockEndBytes
	scratch = slices.Grow(scratch[:0], n)[:n]
	_, err := t.file.ReadAt(scratch, int64(b.Offset))
	return scratch, err
}

// judge finds out whether the table can be kept. Rows of partitions are written once, so
// that no other version of them matters, nor their place among others. A damaged block
// must not stay: it would hide the rows of other tables that lie between its own, and fail
// compactions and backups.
func (t *oldTable) judge(ctx context.Context) error {
	rows, err := t.reader.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return err
	}
	defer rows.Close()
	if kv := rows.First(); kv != nil {
		t.first, t.numbered = slices.Clone(kv.K.UserKey), kv.K.SeqNum() != 0
	}
	if kv := rows.Last(); kv != nil {
		t.last, t.numbered = slices.Clone(kv.K.UserKey), t.numbered || kv.K.SeqNum() != 0
	}
	properties, err := t.reader.ReadPropertiesBlock(ctx, nil)
	if err != nil {
		return err
	}
	whole := t.first != nil && t.last != nil && t.first[0] == keyspace.Partitions && t.last[0] == keyspace.Partitions
	t.kept = whole && !t.numbered && !t.crippled && t.parts == nil && properties.NumDeletions == 0 && properties.NumRangeKeys() == 0
	return nil
}

// deleted returns the ranges that the table deletes.
func (t *oldTable) deleted(ctx context.Context) (spans []deletedSpan, err error) {
	it, err := t.reader.NewRawRangeDelIter(ctx, sstable.NoFragmentTransforms, sstable.NoReadEnv)
	if err != nil || it == nil {
		return nil, err
	}
	defer it.Close()
	span, err := it.First()
	for ; span != nil && err == nil; span, err = it.Next() {
		for _, key := range span.Keys {
			whole := deletedSpan{slices.Clone(span.Start), slices.Clone(span.End), uint64(key.SeqNum())}
			if t.parts == nil {
				spans = append(spans, whole)
			}
			for _, p := range t.parts { // What was cut out must not delete the rows that took its place.
				from := slices.MaxFunc([][]byte{whole.from, p.from}, slices.Compare)
				if to := slices.MinFunc([][]byte{whole.to, p.end}, slices.Compare); slices.Compare(from, to) < 0 {
					spans = append(spans, deletedSpan{from, to, whole.sequence})
				}
			}
		}
	}
	return spans, err
}

// shows reports whether the row of a key is in use.
func (t *oldTable) shows(key []byte) bool {
	return t.parts == nil || slices.ContainsFunc(t.parts, func(p shownTable) bool {
		return slices.Compare(p.from, key) <= 0 && slices.Compare(key, p.end) < 0
	})
}

// tableRows are the readable rows of a table, in order.
type tableRows struct {
	table *oldTable
	rows  sstable.Iterator
	run   int // that the iterator is in; -1: none yet
	at    row
	err   error
}

func (t *oldTable) scan() (*tableRows, error) {
	rows, err := t.reader.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	return &tableRows{table: t, rows: rows, run: -1}, err
}

func (r *tableRows) current() *row { return &r.at }

func (r *tableRows) close() error {
	// The error of a damaged block is known.
	if err := errors.Join(r.err, r.rows.Close()); !errors.Is(err, errDamagedBlock) {
		return err
	}
	return nil
}

func (r *tableRows) next() bool {
	for r.err == nil {
		if r.run >= 0 {
			if kv := r.rows.Next(); kv != nil && slices.Compare(kv.K.UserKey, r.table.runs[r.run].until) <= 0 {
				value, _, err := kv.Value(nil)
				if r.take(kv.K, value, err) {
					return true
				}
				continue
			}
		}
		r.run++
		if r.run >= len(r.table.runs) {
			return false
		}
		from := []byte{}
		if after := r.table.runs[r.run].after; after != nil {
			from = append(slices.Clone(after), 0)
		}
		if kv := r.rows.SeekGE(from, 0); kv != nil && slices.Compare(kv.K.UserKey, r.table.runs[r.run].until) <= 0 {
			value, _, err := kv.Value(nil)
			if r.take(kv.K, value, err) {
				return true
			}
		}
	}
	return false
}

// take makes a version of a key the current row.
func (r *tableRows) take(key sstable.InternalKey, value []byte, err error) bool {
	kind, ok := kindOf(key.Kind())
	if !ok || err != nil || !r.table.shows(key.UserKey) {
		r.err = err
		return false
	}
	r.at.key, r.at.value = append(r.at.key[:0], key.UserKey...), append(r.at.value[:0], value...)
	r.at.kind, r.at.sequence = kind, uint64(key.SeqNum())
	if r.table.fixed {
		r.at.sequence = r.table.sequence
	}
	return true
}
