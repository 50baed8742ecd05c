package pebblekv

import (
	"fmt"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/kv"
)

// The store's capacity is the free space plus the size of its own files. So the capacity stays the
// same while the store fills the disk. On a small disk the automatic reserve is an eighth of it.
// What the reserve has to hold (memtables, logs, compactions) shrinks in proportion.
const (
	capacityPerReserve = 8
	reservePerMemtable = 32

	reserveBytesMin   = 4 << 20
	reserveBytesSmall = 16 << 20  // the least, unless that is over half of the capacity
	reserveBytesUsual = 512 << 20 // the least on a disk that is not small
	reserveShareMax   = 8 << 30

	// reserveEvery is how often the automatic reserve follows the disk.
	reserveEvery = time.Minute
)

// suitedReserve returns the reserve that suits the disk at present.
func (s *space) suitedReserve() int64 {
	usage, err := s.files.GetDiskUsage(s.dir)
	if err != nil || usage.TotalBytes == 0 {
		return reserveBytesUsual
	}
	most := max(3*memtableBytes+int64(min(usage.TotalBytes/20, reserveShareMax)), reserveBytesUsual)
	if usage.AvailBytes/capacityPerReserve >= uint64(most) {
		return most
	}
	capacity := int64(usage.AvailBytes) + s.ownBytes()
	suited := max(capacity/capacityPerReserve, min(capacity/2, reserveBytesSmall), reserveBytesMin)
	return min(suited>>20<<20, most)
}

// ownBytes returns the size of the files in the store's folder.
func (s *space) ownBytes() (sum int64) {
	names, _ := s.files.List(s.dir) // Opening the store tells what is wrong with its folder.
	for _, name := range names {
		if info, err := s.files.Stat(s.files.PathJoin(s.dir, name)); err == nil && !info.IsDir() {
			sum += info.Size()
		}
	}
	return sum
}

// followDisk moves an automatic reserve when the disk was enlarged, or when other files came or went.
// Memtables keep their size, so the reserve never falls below what they need. Only the reclaimer calls it.
func (s *space) followDisk() {
	now := s.now()
	if !s.automatic || now.Sub(s.suited).Abs() < reserveEvery {
		return
	}
	s.suited = now
	s.reserve.Store(max(s.suitedReserve(), reservePerMemtable*s.memtable))
}

// small reports whether the disk had too little capacity for the usual reserve when the store was opened.
func (s *space) small() bool { return s.suitedFirst < reserveBytesUsual }

// scaled returns a size that suits a large disk in proportion to this disk.
func (s *space) scaled(bytes int64) int64 { return bytes * s.memtable / memtableBytes }

// shrink scales the engine's memtables, tables and levels to the disk.
func (s *space) shrink(p *pebble.Options) {
	p.MemTableSize = uint64(s.memtable)
	p.LBaseMaxBytes = s.scaled(p.LBaseMaxBytes)
	for i, bytes := range p.TargetFileSizes {
		p.TargetFileSizes[i] = s.scaled(bytes)
	}
}

// BufferBytesMax returns how much a writer may collect in memory for its next tables, so that those
// tables fit into the reserve of a small disk. It returns 0 if the disk is not small.
func (s *Store) BufferBytesMax() int64 {
	if !s.space.small() {
		return 0
	}
	return s.space.suitedFirst / 2
}

// sparingFiles keeps the last free bytes of the disk for the log and the MANIFEST. The engine
// repeats a flush or a compaction that fails, but ends the process if it cannot write those two.
type sparingFiles struct {
	vfs.FS
	space *space
}

// Create creates a file.
func (f sparingFiles) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.Create(name, category)
	return f.spare(name, file, err)
}

// ReuseForWrite makes a new file of an old one.
func (f sparingFiles) ReuseForWrite(old, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.ReuseForWrite(old, name, category)
	return f.spare(name, file, err)
}

// Unwrap returns the file system below.
func (f sparingFiles) Unwrap() vfs.FS { return f.FS }

func (f sparingFiles) spare(name string, file vfs.File, err error) (vfs.File, error) {
	switch {
	case err != nil, f.space.reserve.Load() < 0:
		return file, err
	case strings.HasSuffix(name, ".log"):
		return sparingLog{file, f.space}, nil
	case strings.HasSuffix(name, ".sst"), strings.HasSuffix(name, ".blob"):
		return sparingTable{file, f.space}, nil
	}
	return file, nil
}

type sparingLog struct {
	vfs.File
	space *space
}

// Preallocate takes at most a memtable's size, and none of the last free bytes.
func (f sparingLog) Preallocate(offset, length int64) error {
	length = min(length, f.space.memtable)
	if free, known := f.space.left(0); known && free-length < f.space.relief() {
		return nil
	}
	return f.File.Preallocate(offset, length)
}

type sparingTable struct {
	vfs.File
	space *space
}

func (f sparingTable) Write(p []byte) (int, error) {
	fits := func() bool {
		free, known := f.space.left(int64(len(p)))
		return !known || free-f.space.flying.Load() >= f.space.last()
	}
	if !fits() {
		if f.space.diskFull(); !fits() {
			return 0, fmt.Errorf("the last %d bytes of the disk are kept for the log: %w", f.space.last(), kv.ErrFull)
		}
	}
	return f.File.Write(p)
}
