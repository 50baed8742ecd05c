package pebblekv

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/kv"
)

const (
	// BALLAST is a file that only takes space. When the disk is full although
	// writes stopped at the reserve, because something else fills it, the file
	// is removed: what is in memory can still be flushed, and the next start has
	// room for its recovery.
	ballastFile     = "BALLAST"
	ballastBytesMax = 64 << 20
	ballastBytesMin = 1 << 20

	freeFigureMaxAge  = time.Second
	figuresPerReserve = 16 // The disk is asked again once this fraction of the reserve was written.
	// A batch takes space in the log and again in a table, while the batches before it still wait
	// for their tables. So it needs a multiple of its size above the floor.
	spacePerBatch     = 4
	floorPerReserve   = 4 // the floor is this fraction of the reserve
	reliefBytesMin    = 16 << 20
	startBytesMin     = 2 << 20
	urgentBytesMax    = 4 << 10 // of a batch that is taken below all limits but the last
	preallocateChunks = 1 << 20

	// While the disk stays full, it is said each fullTellEvery, and each write that
	// meets it waits fullPause: the engine tries some again at once, without end.
	fullTellEvery = 10 * time.Second
	fullPause     = 250 * time.Millisecond
)

// space watches the free space of the disk. Its files are those below the
// ballast, so that removing it cannot wait for itself.
type space struct {
	dir   string
	files vfs.FS
	log   *slog.Logger
	now   func() time.Time
	ask   func() (uint64, error)

	reserve     atomic.Int64 // writes stop below this; negative: no check
	lent        atomic.Int32 // see LendReserve
	automatic   bool         // the reserve follows the disk
	suited      time.Time    // when it did so last
	suitedFirst int64        // the reserve that suited the disk at the start
	memtable    int64        // bytes
	flying      atomic.Int64 // bytes of the batches that are on their way into the log

	refused, fullEvents atomic.Uint64

	mu      sync.Mutex
	known   bool // the disk tells its free space
	free    int64
	asked   time.Time
	written int64     // since asked
	told    time.Time // that the disk is full
}

func newSpace(dir string, options Options) *space {
	s := &space{dir: dir, files: options.FS, log: options.Logger, now: options.Now, ask: options.FreeBytes}
	if s.ask == nil {
		s.ask = func() (uint64, error) { return freeBytes(s.files, dir) }
	}
	s.automatic = options.Reserve == 0
	s.suited = s.now()
	s.suitedFirst = reserveBytesUsual
	if options.Reserve >= 0 {
		s.suitedFirst = s.suitedReserve()
	}
	s.memtable = min(s.suitedFirst/reservePerMemtable, memtableBytes)
	s.reserve.Store(options.Reserve)
	if s.automatic {
		s.reserve.Store(s.suitedFirst)
	}
	return s
}

// floor is where tables stop.
func (s *space) floor() int64 { return s.reserve.Load() / floorPerReserve }

// limit is where writes stop.
func (s *space) limit() int64 {
	if s.lent.Load() > 0 {
		return s.floor() + s.floor()/4
	}
	return s.reserve.Load()
}

// LendReserve lets writes go on until shortly above the floor. It is for a job that frees the space of its tables again.
func (s *Store) LendReserve() (giveBack func()) {
	s.space.lent.Add(1)
	return func() { s.space.lent.Add(-1) }
}

// Measure asks the disk for its free space now. Otherwise a table counts up to a second late.
func (s *Store) Measure() {
	s.space.mu.Lock()
	defer s.space.mu.Unlock()
	s.space.askLocked(s.space.now())
}

// relief is where deletions stop. Under an automatic reserve it lies below the floor, so that
// tables leave room for deletions.
func (s *space) relief() int64 {
	if s.automatic {
		return min(s.floor()/2, reliefBytesMin)
	}
	return min(s.floor(), reliefBytesMin)
}

// last is where all batches, and the engine's flushes and compactions, stop.
func (s *space) last() int64 { return s.relief() / 4 }

// left returns the free bytes, at most a second old, less what was written
// since; ok is false when the disk does not tell.
func (s *space) left(writing int64) (free int64, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now()
	age, reserve := now.Sub(s.asked), s.reserve.Load()
	outdated := s.asked.IsZero() || age >= freeFigureMaxAge || age < 0
	muchWritten := writing > 0 && s.written > s.figureBytesMax()
	// Written bytes may have reused a log, or be freed again. So they alone must not make the disk count as full.
	reachesReserve := s.free-s.written >= reserve && s.free-s.written-writing < reserve
	if outdated || muchWritten || reachesReserve {
		s.askLocked(now)
	}
	s.written += writing
	return s.free - s.written, s.known
}

// figureBytesMax is how much may be written before the disk is asked again.
func (s *space) figureBytesMax() int64 {
	return max(s.reserve.Load(), reserveBytesMin) / figuresPerReserve
}

func (s *space) askLocked(now time.Time) {
	free, err := s.ask()
	if err != nil && (s.known || s.asked.IsZero()) {
		s.log.Warn("free disk space is not known, the reserve is not kept", "folder", s.dir, "error", err)
	}
	s.known = err == nil
	s.free, s.written, s.asked = int64(min(free, math.MaxInt64)), 0, now
}

// admit lets a batch of size bytes through, or returns kv.ErrFull. One that frees space
// goes through as long as the log can still be written: whoever else fills the disk must
// not keep it from being freed. So does one that uses the reserve.
func (s *space) admit(size int64, batch *kv.Batch) error {
	switch {
	case batch.UsesReserve() && size <= urgentBytesMax:
		return s.check(size, s.last())
	case batch.UsesReserve(), batch.Relieves():
		return s.check(size, s.relief())
	}
	return s.check(size, max(s.limit(), s.floor()+(spacePerBatch-1)*size+spacePerBatch*max(s.flying.Load()-size, 0)))
}

// admitTable lets a table through down to the floor: tables carry what the log
// already holds, and let the log be dropped.
func (s *space) admitTable(size int64) error { return s.check(size, s.floor()) }

func (s *space) check(size, limit int64) error {
	if s.reserve.Load() < 0 {
		return nil
	}
	free, known := s.left(size)
	if !known || free >= limit {
		return nil
	}
	s.refused.Add(1)
	return fmt.Errorf("%d bytes free, %d needed (see storage.disk-reserve): %w", max(free+size, 0), limit+size, kv.ErrFull)
}

// Room implements kv.Disk.
func (s *Store) Room() kv.Room { return s.space.room() }

// Reserve returns the free bytes below which writes are refused; 0 if there is no such bound.
func (s *Store) Reserve() int64 { return max(s.space.reserve.Load(), 0) }

// Spare implements kv.Disk.
func (s *Store) Spare() (bytes int64, known bool) {
	free, known := s.space.left(0)
	if !known {
		return 0, false
	}
	return max(free, 0) - s.Reserve(), true
}

// Needs returns the free bytes, and how many the store needs to have a given room or more.
// It is for a disk whose Room is not Plenty: the free bytes of such a disk are known.
func (s *Store) Needs(room kv.Room) (free, needed int64) {
	free, _ = s.space.left(0)
	limits := [...]int64{kv.Plenty: s.Reserve(), kv.Reserved: s.space.floor(), kv.Low: s.space.relief(), kv.Stuck: 0}
	return max(free, 0), limits[room]
}

func (s *space) room() kv.Room {
	if s.reserve.Load() < 0 {
		return kv.Plenty
	}
	switch free, known := s.left(0); {
	case !known || free >= s.limit():
		return kv.Plenty
	case free >= s.floor():
		return kv.Reserved
	case free >= s.relief():
		return kv.Low
	}
	return kv.Stuck
}

// diskFull is called when a write met a full disk. Writes wait for it, and the
// one that failed is tried again after it.
func (s *space) diskFull() {
	s.fullEvents.Add(1)
	freed := s.dropBallast()
	s.mu.Lock()
	tell := freed || time.Since(s.told) >= fullTellEvery
	if tell {
		s.told = time.Now()
	}
	s.mu.Unlock()
	if !tell {
		time.Sleep(fullPause)
		return
	}
	s.log.Error("disk is full", "folder", s.dir, "ballast_removed", freed)
}

// dropBallast removes the ballast, and reports whether there was one.
func (s *space) dropBallast() bool {
	err := s.files.Remove(s.files.PathJoin(s.dir, ballastFile))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked = time.Time{}
	return err == nil
}

// makeRoom takes the ballast for a start that may need it. It returns kv.ErrFull if there
// is not even room for a MANIFEST: the engine ends the process when that cannot be written.
func (s *space) makeRoom() error {
	free, known := s.left(0)
	if (s.room() == kv.Stuck || known && free < startBytesMin) && s.dropBallast() {
		s.log.Warn("disk is full, the space set aside is used for the start", "folder", s.dir)
		free, known = s.left(0)
	}
	if !known || free >= startBytesMin {
		return nil
	}
	return fmt.Errorf("%d bytes free, a start needs %d: %w", free, startBytesMin, kv.ErrFull)
}

// ensureBallast creates the ballast if there is plenty of space. It is a
// precaution: if it cannot be created, the store opens without it.
func (s *space) ensureBallast() {
	path := s.files.PathJoin(s.dir, ballastFile)
	if _, err := s.files.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return
	}
	free, known := s.left(0)
	size := min(free/100, ballastBytesMax)
	if s.automatic {
		size = max(size, startBytesMin)
	}
	if !known || size < ballastBytesMin || free < max(s.reserve.Load(), 0)+2*size {
		return
	}
	if err := s.createBallast(path, size); err != nil {
		s.log.Warn("ballast file cannot be created", "file", path, "error", err)
		if err := s.files.Remove(path); err != nil {
			s.log.Warn("ballast file cannot be removed", "file", path, "error", err)
		}
	}
}

// createBallast asks the file system for the space, and writes zeros where it
// cannot give space without.
func (s *space) createBallast(path string, size int64) error {
	file, err := s.files.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if err = file.Preallocate(0, size); err != nil {
		zeros := make([]byte, preallocateChunks)
		err = nil
		for written := int64(0); written < size && err == nil; written += int64(len(zeros)) {
			_, err = file.Write(zeros)
		}
	}
	if err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

// DiskBytes returns the used bytes and the size of the disk on which dir lies. As in the percentage
// of df, reserved blocks count for neither.
func DiskBytes(dir string) (used, total uint64, err error) {
	usage, err := vfs.Default.GetDiskUsage(dir)
	return usage.UsedBytes, usage.UsedBytes + usage.AvailBytes, err
}

// FreeBytes returns the free bytes of the disk on which dir lies.
func FreeBytes(dir string) (uint64, error) { return freeBytes(vfs.Default, dir) }

func freeBytes(files vfs.FS, dir string) (uint64, error) {
	usage, err := files.GetDiskUsage(dir)
	if err == nil && usage.TotalBytes == 0 && usage.AvailBytes == 0 { // as tmpfs with size=0
		err = errors.New("the file system states no size")
	}
	return usage.AvailBytes, err
}
