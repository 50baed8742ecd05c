package pebblekv

import (
	"bufio"
	"errors"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const tableBufferBytes = 64 << 10

// bufferedFiles is a file system that saves flushes, compactions and long scans a system call for each small block.
type bufferedFiles struct{ vfs.FS }

// Unwrap returns the file system below.
func (f bufferedFiles) Unwrap() vfs.FS { return f.FS }

// Create makes a new file. Only the engine's own writes have a category.
func (f bufferedFiles) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.Create(name, category)
	if err != nil || category == vfs.WriteCategoryUnspecified || !strings.HasSuffix(name, ".sst") {
		return file, err
	}
	return bufferedTable{file, bufio.NewWriterSize(file, tableBufferBytes)}, nil
}

// Open opens a file for reading.
func (f bufferedFiles) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, options...)
	if err != nil || !slices.Contains(options, vfs.SequentialReadsOption) || !strings.HasSuffix(name, ".sst") {
		return file, err
	}
	return &sequentialTable{File: file}, nil
}

// bufferedTable is a table that is being written. Each kind of sync empties the buffer first.
type bufferedTable struct {
	vfs.File
	buffer *bufio.Writer
}

func (t bufferedTable) Write(p []byte) (int, error) { return t.buffer.Write(p) }

func (t bufferedTable) Sync() error {
	if err := t.buffer.Flush(); err != nil {
		return err
	}
	return t.File.Sync()
}

func (t bufferedTable) SyncData() error {
	if err := t.buffer.Flush(); err != nil {
		return err
	}
	return t.File.SyncData()
}

func (t bufferedTable) SyncTo(length int64) (fullSync bool, err error) {
	if err := t.buffer.Flush(); err != nil {
		return false, err
	}
	return t.File.SyncTo(length)
}

func (t bufferedTable) Close() error { return errors.Join(t.buffer.Flush(), t.File.Close()) }

// sequentialTable reads ahead when small blocks are read in a row. The engine opens such a file for one
// iterator, so it needs no lock.
type sequentialTable struct {
	vfs.File
	next   int64 // the end of the last read
	offset int64 // of ahead
	ahead  []byte
}

func (t *sequentialTable) ReadAt(p []byte, offset int64) (int, error) {
	follows := offset == t.next
	t.next = offset + int64(len(p))
	if follows && len(p) <= 2*smallBlockBytes && !t.holds(offset, t.next) {
		t.readAhead(offset)
	}
	if !t.holds(offset, t.next) {
		return t.File.ReadAt(p, offset)
	}
	return copy(p, t.ahead[offset-t.offset:]), nil
}

func (t *sequentialTable) holds(offset, end int64) bool {
	return offset >= t.offset && end <= t.offset+int64(len(t.ahead))
}

// readAhead keeps what it could read. An error is the file's end, or may concern a block that nobody wants.
func (t *sequentialTable) readAhead(offset int64) {
	if t.ahead == nil {
		t.ahead = make([]byte, tableBufferBytes)
	}
	n, _ := t.File.ReadAt(t.ahead[:tableBufferBytes], offset)
	t.offset, t.ahead = offset, t.ahead[:n]
}
