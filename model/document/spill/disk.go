package spill

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/internal/metric"
	"github.com/varve-db/varve/model/document/value"
)

// OutOfDiskSpace is MongoDB's code for a query that cannot write its temporary files.
const OutOfDiskSpace = 14031

// filesMax bounds the open files of a Disk.
const filesMax = 256

// ErrNoRoom is in the errors that say that records fit neither into memory nor on the disk.
var ErrNoRoom = errors.New("the records have no room")

// File is a temporary file. Close removes it.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
}

// DiskOptions tunes a Disk; the zero value bounds no bytes.
type DiskOptions struct {
	// BytesMax bounds all files together.
	BytesMax int64
	// Free returns how many more bytes the file system may take.
	Free       func() int64
	Registerer prometheus.Registerer
}

// Disk holds the temporary files of a node.
type Disk struct {
	create           func() (File, error)
	options          DiskOptions
	bytes, files     atomic.Int64
	written, refused prometheus.Counter
}

// NewDisk returns a Disk that gets its files from create.
func NewDisk(create func() (File, error), o DiskOptions) *Disk {
	with := metric.In(o.Registerer, "varve_document_")
	d := &Disk{create: create, options: o}
	with.GaugeFunc("spill_bytes", "Bytes in the temporary files of sorts, groups and joins.", func() float64 { return float64(d.Bytes()) })
	d.written = with.Counter("spilled_bytes_total", "Bytes that sorts, groups and joins wrote to temporary files.")
	d.refused = with.Counter("spill_failures_total", "Writes to temporary files that met a limit or failed.")
	return d
}

// Bytes returns the size of all files.
func (d *Disk) Bytes() int64 { return d.bytes.Load() }

// Files returns the files of a new query. A nil Disk gives nil, which allows none.
func (d *Disk) Files() *Files {
	if d == nil {
		return nil
	}
	return &Files{disk: d}
}

// Files is the open files of one query.
type Files struct {
	disk *Disk
	open map[*tape]struct{}
}

// Close removes all files. It may be called twice.
func (f *Files) Close() {
	if f != nil {
		for t := range f.open {
			t.close()
		}
	}
}

// write appends the buffer of a tape to its file.
func (f *Files) write(t *tape) (err error) {
	d, size := f.disk, int64(len(t.buffer))
	switch total := d.bytes.Add(size); {
	case d.options.BytesMax > 0 && total > d.options.BytesMax:
		err = fmt.Errorf("those of all queries would exceed %d bytes (documents.max-spill-bytes)", d.options.BytesMax)
	case d.options.Free != nil && d.options.Free() < size:
		err = errors.New("the disk is near its reserve (storage.disk-reserve)")
	case t.file == nil:
		err = f.create(t)
	}
	if err == nil {
		_, err = t.file.WriteAt(t.buffer, t.written)
	}
	if err != nil {
		d.bytes.Add(-size)
		d.refused.Inc()
		return noRoom(OutOfDiskSpace, "the query cannot write a temporary file: %v", err)
	}
	d.written.Add(float64(size))
	return nil
}

func (f *Files) create(t *tape) error {
	if f.disk.files.Add(1) > filesMax {
		f.disk.files.Add(-1)
		return fmt.Errorf("queries have %d open, which is the limit", filesMax)
	}
	file, err := f.disk.create()
	if err != nil {
		f.disk.files.Add(-1)
		return err
	}
	if f.open == nil {
		f.open = map[*tape]struct{}{}
	}
	t.file = file
	f.open[t] = struct{}{}
	return nil
}

func (f *Files) remove(t *tape) {
	_ = t.file.Close() // nobody needs its content
	f.disk.files.Add(-1)
	f.disk.bytes.Add(-t.written)
	delete(f.open, t)
}

type noRoomError struct{ error }

func (e noRoomError) Unwrap() []error { return []error{e.error, ErrNoRoom} }

func noRoom(code int32, format string, args ...any) error {
	return noRoomError{value.Errorf(code, "", "%s; add an index, a limit or a narrower filter", fmt.Sprintf(format, args...))}
}
