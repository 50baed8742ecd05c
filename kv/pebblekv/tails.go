package pebblekv

import (
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// tailReads is how many reads follow that of the footer when the engine opens a table: the
	// metaindex, the properties and the index. Later reads go to the disk, and so meet its damage.
	tailReads = 3
	// A tail has tailBytesMin, and for the index one part in tailShare of the file.
	tailBytesMin = 4 << 10
	tailBytesMax = 128 << 10
	tailShare    = 512
	// footerBytesMax is above the size of any footer.
	footerBytesMax = 128
	// tailsMax bounds the tails that wait for their reads. A new tail replaces the oldest.
	tailsMax = 32
)

// tailFiles is a file system that opens a table with one read of its end, in place of four.
type tailFiles struct {
	vfs.FS
	opened atomic.Uint32
	tails  [tailsMax]atomic.Pointer[tableTail]
}

// tableTail is the end of a table's file.
type tableTail struct {
	table  *tailedTable
	offset int64
	bytes  []byte
}

// Open opens a file for reading.
func (f *tailFiles) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, options...)
	if err != nil || !strings.HasSuffix(name, ".sst") {
		return file, err
	}
	return &tailedTable{File: file, slot: &f.tails[f.opened.Add(1)%tailsMax]}, nil
}

// Unwrap returns the file system below.
func (f *tailFiles) Unwrap() vfs.FS { return f.FS }

// tailedTable is the file of a table.
type tailedTable struct {
	vfs.File
	slot  *atomic.Pointer[tableTail] // other tables use it too
	reads atomic.Int64
}

func (t *tailedTable) ReadAt(p []byte, offset int64) (int, error) {
	before, end := t.reads.Add(1)-1, offset+int64(len(p))
	if before == 0 && len(p) <= footerBytesMax {
		t.readTail(end)
	}
	tail := t.slot.Load()
	if tail == nil || tail.table != t {
		return t.File.ReadAt(p, offset)
	}
	if before >= tailReads {
		t.slot.CompareAndSwap(tail, nil)
	}
	if offset < tail.offset || end > tail.offset+int64(len(tail.bytes)) {
		return t.File.ReadAt(p, offset)
	}
	return copy(p, tail.bytes[offset-tail.offset:]), nil
}

// readTail keeps the bytes before end. It ignores an error, which may concern a block that nobody wants.
func (t *tailedTable) readTail(end int64) {
	size := max(min(tailBytesMin+end/tailShare, tailBytesMax, end), 0)
	tail := &tableTail{table: t, offset: end - size, bytes: make([]byte, size)}
	if _, err := t.File.ReadAt(tail.bytes, tail.offset); err == nil {
		t.slot.Store(tail)
	}
}
