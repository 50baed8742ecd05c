package forward

import (
	"fmt"
	"io"
	"slices"
	"unsafe"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/series"
)

// A table has all series of an epoch, and a destination that lags keeps it beyond the epoch's flush.
// So the tables bound their own memory:
//
//  1. They keep labels in memory while they hold less than the pinned holders have left.
//  2. The labels of the epoch's later series go into a temporary file.
//  3. A round loads those of its items into the table, and ends once they take loadedPercent of the node's limit.
//  4. The end of the round cuts the table back.
const (
	loadedPercent = 2
	// unwrittenBytesMax is how many labels gather for one write.
	unwrittenBytesMax = 256 << 10
	pageBytes         = int64(unsafe.Sizeof([index.PageRefs]known{}))
	// These are about what a symbol and a metric take in slices and maps, without their texts.
	symbolBytes, metricBytes = 68, 36
)

// File is a temporary file. Close removes it.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
}

// overflow is the memory of a table, and the labels that exceed it.
type overflow struct {
	pool    *memory.Pool
	holder  *memory.Holder
	create  func() (File, error)
	charged int64

	file      File // nil during step 1
	written   int64
	unwritten []byte
	read      []byte
	err       error // of the file. It ends with the table's reset.

	loaded  []loadedSeries
	metrics []metric // that only loaded series have
	// before is the size of the table without the loaded series.
	before struct {
		chunks, symbols int
		bytes           int64
	}
	redescribe bool // is due in step 4
}

// loadedSeries says where a series's labels are in the file.
type loadedSeries struct {
	series          *known
	chunk, at, size uint32
}

// reset removes the file, and gives all memory back.
func (o *overflow) reset() {
	if o.file != nil {
		_ = o.file.Close() // Nothing in it is needed any more.
	}
	o.holder.Add(-o.charged)
	*o = overflow{pool: o.pool, holder: o.holder, create: o.create}
}

// growForEpoch counts memory that step 4 leaves.
func (t *table) growForEpoch(n int64) {
	t.bytes += n
	t.overflow.before.bytes += n
}

// charge tells the pool the table's size.
func (t *table) charge() {
	o := &t.overflow
	bytes := t.bytes + int64(cap(o.unwritten)) + int64(cap(o.loaded))*int64(unsafe.Sizeof(loadedSeries{}))
	o.holder.Add(bytes - o.charged)
	o.charged = bytes
}

// keep takes step 1 or 2 for a new series.
func (t *table) keep(s *known, ls series.Labels) {
	o := &t.overflow
	full := t.bytes > chunkBytes && o.holder.Bytes()+t.bytes-o.charged > o.pool.PinnedFree()
	switch {
	case o.err != nil:
	case o.file != nil || full && o.create != nil:
		if err := o.write(s, ls); err != nil {
			o.err = fmt.Errorf("write labels that exceed the memory to a temporary file: %w", err)
		}
	default:
		t.encode(s, ls)
	}
}

func (o *overflow) write(s *known, ls series.Labels) error {
	if o.file == nil {
		file, err := o.create()
		if err != nil {
			return err
		}
		o.file = file
	}
	if len(o.unwritten)+len(ls) > unwrittenBytesMax {
		if _, err := o.file.WriteAt(o.unwritten, o.written); err != nil {
			return err
		}
		o.written += int64(len(o.unwritten))
		o.unwritten = o.unwritten[:0]
	}
	at := o.written + int64(len(o.unwritten))
	s.chunk = uint32(at / chunkBytes)
	s.at = uint32(at % chunkBytes)
	s.size = uint32(len(ls))
	s.inFile = true
	o.unwritten = append(o.unwritten, ls...)
	return nil
}

// load takes step 3 for the series of a record that is registered.
func (t *table) load(refs []index.Ref) error {
	o := &t.overflow
	defer t.charge()
	for i := 0; o.file != nil && o.err == nil && i < len(refs); i++ {
		if s := t.find(refs[i]); s != nil && s.inFile {
			o.err = t.loadSeries(s)
		}
	}
	return o.err
}

func (t *table) loadSeries(s *known) error {
	o := &t.overflow
	o.read = slices.Grow(o.read[:0], int(s.size))[:s.size]
	if at := int64(s.chunk)*chunkBytes + int64(s.at); at >= o.written {
		copy(o.read, o.unwritten[at-o.written:])
	} else if _, err := o.file.ReadAt(o.read, at); err != nil {
		return fmt.Errorf("read labels from a temporary file: %w", err)
	}
	if len(o.loaded) == 0 {
		o.before.chunks = len(t.chunks)
		o.before.symbols = len(t.symbols)
		o.before.bytes = t.bytes
		t.chunks = append(t.chunks, nil)
	}
	o.loaded = append(o.loaded, loadedSeries{s, s.chunk, s.at, s.size})
	s.inFile = false
	t.encode(s, o.read)
	return nil
}

// loadedMuch reports whether the round has to end.
func (t *table) loadedMuch() bool {
	o := &t.overflow
	return len(o.loaded) > 0 && t.bytes-o.before.bytes > o.pool.Part(loadedPercent)
}

// unload takes step 4. The round has no items.
func (t *table) unload() {
	o := &t.overflow
	if len(o.loaded) == 0 {
		return
	}
	for _, l := range o.loaded {
		l.series.chunk = l.chunk
		l.series.at = l.at
		l.series.size = l.size
		l.series.inFile = true
	}
	for _, m := range o.metrics {
		delete(t.described, m)
	}
	for _, text := range t.symbols[o.before.symbols:] {
		delete(t.numbers, text)
	}
	t.descriptions = t.descriptions[:len(t.described)]
	t.symbols = slices.Delete(t.symbols, o.before.symbols, len(t.symbols))
	t.chunks = slices.Delete(t.chunks, o.before.chunks, len(t.chunks))
	t.bytes = o.before.bytes
	o.loaded = o.loaded[:0]
	o.metrics = o.metrics[:0]
	if o.redescribe {
		t.redescribe()
	}
	t.charge()
}
