package spill

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/internal/metric"
)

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
	// BytesMax bounds all files together. Errors name its Setting.
	BytesMax int64
	Setting  string
	// Free returns how many more bytes the file system may take.
	Free func() int64
	// The names of the metrics begin with Prefix. Their help says that Users write the files.
	Registerer    prometheus.Registerer
	Prefix, Users string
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
	with := metric.In(o.Registerer, o.Prefix)
	d := &Disk{create: create, options: o}
	with.GaugeFunc("spill_bytes", "Bytes in the temporary files of "+o.Users+".", func() float64 { return float64(d.Bytes()) })
	d.written = with.Counter("spilled_bytes_total", "Bytes that "+o.Users+" wrote to temporary files.")
	d.refused = with.Counter("spill_failures_total", "Writes to temporary files that met a limit or failed.")
	return d
}

// Bytes returns the size of all files.
func (d *Disk) Bytes() int64 { return d.bytes.Load() }

// Files returns the files of a new query or job. A nil Disk gives nil, which allows none.
func (d *Disk) Files() *Files {
	if d == nil {
		return nil
	}
	return &Files{disk: d}
}

// Files is the open files of one query or job.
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
		err = fmt.Errorf("all of them together would exceed %d bytes (%s)", d.options.BytesMax, d.options.Setting)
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
		return err
	}
	d.written.Add(float64(size))
	return nil
}

func (f *Files) create(t *tape) error {
	if f.disk.files.Add(1) > filesMax {
		f.disk.files.Add(-1)
		return fmt.Errorf("there are %d open, which is the limit", filesMax)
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
